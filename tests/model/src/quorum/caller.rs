//! One attempt of a caller, message by message: `clouds/quorum/src/{walk,epoch}.rs`.

use super::{
    Mutation, Quorum,
    history::{Call, Request, Response, Row, Slot},
    store::{ALL_EPOCHS, Body, Command, Message, Replica, pair},
};

const HEAD: usize = 0;
const TAIL: usize = 1;

/// Why a caller sends its next message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// The request's own write in a running epoch.
    Write,
    /// The read of an epoch whose other store is suspected.
    Pass,
    /// The reads of both copies, with the first response.
    Read(Option<Replica>),
    /// A write that only the head had.
    Complete,
    Seal,
    Renew,
    Propose(Response),
    /// After a purge: the read, and then the replacement, of each earlier copy.
    Erase,
}

/// The copy at which a caller passed an epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Passed {
    side: u8,
    is_sealed: bool,
    row: Row,
    expires: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Caller {
    request: Request,
    id: u8,
    pub(super) began: u8,
    suspected: Option<u8>,
    /// Copies that expire before this time are of an earlier run.
    since: u8,
    passed: [Passed; ALL_EPOCHS],
    epoch: usize,
    /// Whether the tail had something that the head lacked, at the last read.
    has_diverged: bool,
    phase: Phase,
    message: Message,
}

impl Caller {
    pub(super) fn new(
        model: &Quorum,
        &Call { request, id, began, .. }: &Call,
        suspected: Option<u8>,
    ) -> Self {
        let mut caller = Caller {
            request,
            id,
            began,
            suspected,
            since: 0,
            passed: Default::default(),
            epoch: 0,
            has_diverged: false,
            phase: Phase::Pass,
            message: Message { epoch: 0, side: HEAD, command: Command::Get },
        };
        caller.learn(model, caller.apply(Row::default()));
        if matches!(request, Request::Read | Request::Purge) || caller.other_side().is_some() {
            caller.look();
        } else {
            caller.write(model, matches!(request, Request::Mark(_)));
        }
        caller
    }

    pub(super) fn message(&self) -> Message {
        self.message
    }

    pub(super) fn reads_both(&self) -> bool {
        self.phase == Phase::Read(None)
    }

    pub(super) fn read_tail_first(&mut self) {
        self.message.side = TAIL;
    }

    /// Takes the store's response to [`message`](Self::message). Returns the response to the request, if it has ended.
    pub(super) fn receive(&mut self, model: &Quorum, (changed, copy): (bool, Replica)) -> Option<Response> {
        let Message { epoch, side, command } = self.message;
        match self.phase {
            Phase::Write => self.written(model, changed, copy),
            Phase::Pass => self.pass(model, side, copy),
            Phase::Read(None) => self.send(Phase::Read(Some(copy)), epoch, 1 - side, Command::Get),
            Phase::Read(Some(head)) if side == TAIL => self.compare(model, head, copy),
            Phase::Read(Some(tail)) => self.compare(model, copy, tail),
            Phase::Complete => self.look(),
            Phase::Seal if !copy.is_sealed => {
                self.send(Phase::Seal, epoch, side, Command::Seal { expires: copy.expires })
            }
            Phase::Seal if epoch == self.epoch => self.pass(model, side, copy),
            Phase::Seal => {
                let row = if model.has(Mutation::ReadBeforeSeal) { self.passed[epoch].row } else { copy.row };
                self.note(model, epoch, side, Replica { row, ..copy });
                self.begin(model)
            }
            Phase::Renew if changed => {
                self.passed[epoch].expires = copy.expires;
                self.begin(model)
            }
            Phase::Renew => {
                (self.epoch, self.passed) = Default::default();
                self.look()
            }
            Phase::Propose(_) if side == HEAD && changed => self.send(self.phase, epoch, TAIL, command),
            Phase::Propose(response) => {
                let counts = copy.body == Some(Body::Row(response.row));
                if side == TAIL && (counts || model.has(Mutation::CountBaseAtSealedTail)) {
                    self.end(response)
                } else {
                    self.look()
                }
            }
            Phase::Erase if command == Command::Get && copy.row.body == Some(0) => {
                let erase =
                    Command::Create { body: Body::Erased, expires: copy.expires, replaces: copy.expires + 1 };
                self.send(Phase::Erase, epoch, side, erase)
            }
            Phase::Erase if command == Command::Delete && side == HEAD => {
                self.send(Phase::Erase, 0, TAIL, command)
            }
            Phase::Erase if epoch + side >= self.epoch => {
                Some(Response { row: Row::default(), fresh: false })
            }
            Phase::Erase => self.send(Phase::Erase, epoch + side, 1 - side, Command::Get),
        }
    }

    fn send(&mut self, phase: Phase, epoch: usize, side: usize, command: Command) -> Option<Response> {
        (self.phase, self.message) = (phase, Message { epoch, side, command });
        None
    }

    fn end(&mut self, response: Response) -> Option<Response> {
        if self.request == Request::Purge && self.epoch > 0 {
            self.passed = Default::default();
            return self.send(Phase::Erase, 0, HEAD, Command::Get);
        }
        Some(response)
    }

    fn apply(&self, row: Row) -> Row {
        self.request.apply(self.id, self.began, row)
    }

    /// The side to use, if the store of the other one is suspected.
    fn other_side(&self) -> Option<usize> {
        pair(self.epoch).iter().position(|store| Some(*store) == self.suspected).map(|side| 1 - side)
    }

    fn look(&mut self) -> Option<Response> {
        match self.other_side() {
            Some(side) if self.epoch < 2 && matches!(self.request, Request::Create | Request::Start) => {
                self.seal(self.epoch, side, self.apply(Row::default()).expires)
            }
            Some(side) => self.send(Phase::Pass, self.epoch, side, Command::Get),
            None => self.send(Phase::Read(None), self.epoch, HEAD, Command::Get),
        }
    }

    fn pass(&mut self, model: &Quorum, side: usize, copy: Replica) -> Option<Response> {
        self.note(model, self.epoch, side, copy);
        (self.epoch, self.has_diverged) = (self.epoch + 1, false);
        self.look()
    }

    fn note(
        &mut self,
        model: &Quorum,
        epoch: usize,
        side: usize,
        Replica { is_sealed, row, expires, .. }: Replica,
    ) {
        self.passed[epoch] = Passed { side: side as u8, is_sealed, row, expires };
        self.learn(model, row);
    }

    /// Forgets the copies that had expired when the run of `row` started.
    fn learn(&mut self, model: &Quorum, row: Row) {
        if !model.has(Mutation::CountEarlierRun) {
            self.since = self.since.max(row.since);
        }
        for passed in self.passed.iter_mut().filter(|passed| passed.expires < self.since) {
            *passed = Passed { side: passed.side, ..Passed::default() };
        }
    }

    fn create(&self, body: Body, expires: u8) -> Command {
        Command::Create { body, expires, replaces: self.since }
    }

    /// Sends the request to the head. Without a stored body, the store itself refuses an arrival after the seal.
    fn write(&mut self, model: &Quorum, has_body: bool) -> Option<Response> {
        let (row, if_open) = (self.apply(Row::default()), matches!(self.request, Request::ArriveIfOpen(_)));
        let command =
            self.request.slot().map_or(self.create(Body::Row(row), row.expires), |slot| Command::Fill {
                slot: slot as u8,
                content: Slot { value: self.id, if_open },
                fenced: !has_body && !model.has(Mutation::ArriveUnfenced),
                run: matches!(self.request, Request::Mark(_)).then_some(0),
            });
        self.send(Phase::Write, self.epoch, HEAD, command)
    }

    fn written(&mut self, model: &Quorum, changed: bool, copy: Replica) -> Option<Response> {
        let Message { epoch, side, command } = self.message;
        let is_helped =
            side == TAIL && matches!(command, Command::Create { body, .. } if copy.body == Some(body));
        let misses_seal = model.has(Mutation::ArriveUnfenced) && copy.body == Some(Body::Seal)
            || model.has(Mutation::CopyFromSealedHead) && side == HEAD;
        if !is_helped && (!changed || copy.is_sealed && !misses_seal) {
            self.look()
        } else if side == HEAD {
            self.send(Phase::Write, epoch, TAIL, command)
        } else {
            Some(Response { row: copy.row, fresh: true })
        }
    }

    fn compare(&mut self, model: &Quorum, head: Replica, tail: Replica) -> Option<Response> {
        self.learn(model, head.row);
        self.learn(model, tail.row);
        let [head, tail] =
            [head, tail].map(|copy| if copy.expires < self.since { Replica::default() } else { copy });
        if tail.is_sealed {
            return self.pass(model, TAIL, tail);
        }
        if head.is_sealed && !model.has(Mutation::IgnoreSealAtHead) {
            return self.pass(model, HEAD, head);
        }
        if tail.body.is_some() && tail.body != head.body {
            self.has_diverged = !self.has_diverged;
            return if self.has_diverged { self.look() } else { self.seal(self.epoch, TAIL, tail.expires) };
        }
        if self.epoch > 0 && head.body.is_none() {
            return self.begin(model);
        }
        if let Some(command) = self.missing(model, head, tail) {
            return self.send(Phase::Complete, self.epoch, TAIL, command);
        }
        if self.apply(tail.row) == tail.row {
            self.end(Response { row: tail.row, fresh: false })
        } else if self.request.slot().is_some() || tail.body.is_none() {
            self.write(model, tail.body.is_some())
        } else if self.epoch == 0 && model.has(Mutation::PurgeDeletes) {
            self.send(Phase::Erase, 0, HEAD, Command::Delete)
        } else {
            self.seal(self.epoch, TAIL, tail.expires)
        }
    }

    /// A write that only the head has, if the response depends on one.
    fn missing(&self, model: &Quorum, head: Replica, tail: Replica) -> Option<Command> {
        if let (Some(body), None) = (head.body, tail.body) {
            return (self.epoch > 0 || self.request != Request::Read)
                .then(|| self.create(body, head.expires));
        }
        let missing = || {
            (0..2)
                .filter(|&slot| tail.row.slots[slot].is_none())
                .filter_map(|slot| Some((slot, head.row.slots[slot]?)))
        };
        let is_closed = tail.row.body.is_some() && !model.has(Mutation::ReadPastOpenSlot);
        missing()
            .find(|(slot, content)| self.request.slot() == Some(*slot) || is_closed && content.if_open)?;
        let run = head.row.body.filter(|_| head.row.since > 0);
        missing().next().map(|(slot, content)| Command::Fill {
            slot: slot as u8,
            content,
            fenced: false,
            run,
        })
    }

    fn seal(&mut self, epoch: usize, side: usize, expires: u8) -> Option<Response> {
        self.send(Phase::Seal, epoch, side, self.create(Body::Seal, expires))
    }

    /// Seals the passed epochs, and then proposes their last state with the request done.
    fn begin(&mut self, model: &Quorum) -> Option<Response> {
        let last = (0..self.epoch).rfind(|&epoch| self.passed[epoch].row.expires > 0);
        let last = last.filter(|_| !model.has(Mutation::DropLaterState)).unwrap_or(0);
        let carried = self.passed[last].row;
        let next = self.apply(carried);
        let response = Response { row: next, fresh: next != carried };
        if next.expires == 0 {
            return Some(response);
        }
        // The caller that began the last epoch has sealed those before it, for as long as its row lives.
        let epochs = if next.expires > carried.expires { 0 } else { last }..self.epoch;
        let open = epochs.clone().find(|&epoch| !self.passed[epoch].is_sealed);
        if let Some(epoch) = open.filter(|_| !model.has(Mutation::BeginUnsealed)) {
            return self.seal(epoch, self.passed[epoch].side.into(), next.expires);
        }
        let short = epochs.clone().find(|&epoch| self.since > 0 && self.passed[epoch].expires < next.expires);
        if let Some(epoch) = short.filter(|_| !model.has(Mutation::LeaveSealsUnrenewed)) {
            let Passed { side, row, expires, .. } = self.passed[epoch];
            let body = if row.expires > 0 { Body::Erased } else { Body::Seal };
            let renew = Command::Create { body, expires: next.expires, replaces: expires + 1 };
            return self.send(Phase::Renew, epoch, side.into(), renew);
        }
        self.send(Phase::Propose(response), self.epoch, HEAD, self.create(Body::Row(next), next.expires))
    }
}
