//! What one table would respond, and whether a history fits that.

/// A request of the table's contract. Each caller writes its own number as the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Request {
    /// Reads the row.
    Read,
    /// Creates the body.
    Create,
    /// Fills this slot.
    Arrive(u8),
    /// Fills this slot, unless the row has a body.
    ArriveIfOpen(u8),
    /// Creates a run row, or replaces an expired one.
    Start,
    /// Fills this slot in the run row of caller 0.
    Mark(u8),
    /// Empties the run row of caller 0.
    Purge,
}

/// A filled slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Slot {
    pub(super) value: u8,
    pub(super) if_open: bool,
}

/// A logical row. It does not exist if `expires` is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Row {
    pub(super) body: Option<u8>,
    pub(super) slots: [Option<Slot>; 2],
    /// When its run started.
    pub(super) since: u8,
    pub(super) expires: u8,
}

/// The row after a request, and whether the caller is told that it made the change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Response {
    pub(super) row: Row,
    pub(super) fresh: bool,
}

/// A request in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Call {
    pub(super) request: Request,
    pub(super) id: u8,
    pub(super) began: u8,
    /// A bit for each call that had ended before.
    after: u8,
    /// The response, and its time.
    ended: Option<(Response, u8)>,
}

impl Request {
    pub(super) fn slot(self) -> Option<usize> {
        match self {
            Request::Arrive(slot) | Request::ArriveIfOpen(slot) | Request::Mark(slot) => Some(slot.into()),
            _ => None,
        }
    }

    /// The row after caller `id` has made this request at `now`.
    pub(super) fn apply(self, id: u8, now: u8, row: Row) -> Row {
        let filled = |slot: u8, if_open, expires| {
            let mut slots = row.slots;
            slots[usize::from(slot)].get_or_insert(Slot { value: id, if_open });
            Row { slots, expires, ..row }
        };
        match self {
            Request::Create if row.body.is_none() => Row { body: Some(id), expires: u8::MAX, ..row },
            Request::Arrive(slot) => filled(slot, false, u8::MAX),
            Request::ArriveIfOpen(slot) if row.body.is_none() => filled(slot, true, u8::MAX),
            Request::Start if row.body.is_none() => {
                Row { body: Some(id), slots: [None; 2], since: now, expires: now + 1 }
            }
            Request::Mark(slot) if row.body == Some(0) => filled(slot, false, row.expires),
            Request::Purge if row.body == Some(0) => Row { body: None, slots: [None; 2], ..row },
            _ => row,
        }
    }
}

impl Call {
    pub(super) fn after(calls: &[Option<Call>], request: Request, id: usize, began: u8) -> Self {
        let after = calls.iter().flatten().filter(|call| call.is_final()).map(|call| 1 << call.id).sum();
        Call { request, id: id as u8, began, after, ended: None }
    }

    pub(super) fn end(&mut self, response: Response, now: u8) {
        self.ended = Some((response, now));
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    pub(super) fn saw_body(&self) -> bool {
        self.ended.is_some_and(|(response, _)| response.row.body.is_some())
    }

    /// A start that is rejected while the earlier run expires may still take effect, like one without a response.
    fn is_final(&self) -> bool {
        self.ended.is_some_and(|(response, at)| {
            self.request != Request::Start || response.fresh || at == self.began
        })
    }

    fn apply(&self, row: Row) -> Row {
        let is_replaced = self.request == Request::Start && row.expires < self.began;
        self.request.apply(self.id, self.began, if is_replaced { Row::default() } else { row })
    }

    /// Whether one table that changes from `before` to `after` gives this response.
    fn fits(&self, before: Row, after: Row) -> bool {
        let Some((Response { row, fresh }, at)) = self.ended.filter(|_| self.is_final()) else { return true };
        // Nothing is promised about an expired row.
        let is_gone = |row: Row| row.expires < at || (row.body, row.slots) == (None, [None; 2]);
        let is_same = match self.request {
            Request::Purge => true,
            Request::Create | Request::Start if fresh => true,
            Request::Arrive(_) if fresh => row.slots == after.slots,
            _ => (row.body, row.slots) == (after.body, after.slots),
        };
        is_gone(row) && is_gone(after) || is_same && (!fresh || before != after)
    }
}

/// Whether one table could have given all responses. A request may be repeated once, as after a lost response.
pub(super) fn is_linearizable(calls: &[Option<Call>], last: Call) -> bool {
    let calls: Vec<_> = calls.iter().flatten().copied().chain([last]).collect();
    continues(&calls, Row::default(), 0, 0)
}

fn continues(calls: &[Call], row: Row, done: u8, tried: u8) -> bool {
    let left = || calls.iter().filter(|call| done & 1 << call.id == 0);
    let may_expire = row.expires > 0 && left().all(|call| call.ended.is_none_or(|(_, at)| row.expires < at));
    left().all(|call| !call.is_final())
        || may_expire && continues(calls, Row::default(), done, tried)
        || left().filter(|call| call.after & !done == 0).any(|call| {
            let (after, bit) = (call.apply(row), 1 << call.id);
            call.fits(row, after) && continues(calls, after, done | bit, tried)
                || after != row && tried & bit == 0 && continues(calls, after, done, tried | bit)
        })
}
