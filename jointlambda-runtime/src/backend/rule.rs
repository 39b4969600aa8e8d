//! Gates: rows with slots that something waits for, and the rule that says when such a row is due.
//!
//! Each arrival fills a slot in one atomic step. The step also returns how many slots are filled then. From
//! these numbers alone, [`Rule::step`] says whether this arrival made the gate due. So at most one arrival
//! does.
//!
//! The row of a call has a single slot, the row itself. The table tells a copy that it created the row, so
//! there is nothing to count.

/// When a gate is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rule {
    /// The gate is due when all slots are filled: the branches of a fan-in, or the members of a batch.
    All {
        /// How many slots there are.
        of: u32,
    },
    /// The gate is due when enough arrivals are `Ok`, or when so many are not that this is impossible.
    Ok {
        /// How many `Ok` arrivals are needed.
        wanted: u32,
        /// How many slots there are.
        of: u32,
    },
}

/// How many slots of a gate are filled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// By any arrival.
    pub filled: u32,
    /// By `Ok` arrivals.
    pub ok: u32,
}

/// What an arrival means for the copy that made it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The gate still waits for other arrivals.
    Waits,
    /// This arrival made the gate due. The copy that made it continues.
    Due,
    /// The gate was already due.
    Late,
    /// The slot was filled before, and the gate is due. If this repeats the arrival that made the gate due,
    /// the repeating copy continues, because the first one may have crashed.
    Repeated,
}

impl Rule {
    /// The rule of a gate with `of` slots that waits for the `first` arrivals that are `Ok`, or else for all.
    pub(crate) fn new(first: Option<u32>, of: u32) -> Self {
        match first {
            Some(wanted) => Rule::Ok { wanted, of },
            None => Rule::All { of },
        }
    }

    /// Whether a gate with these counters is due.
    pub fn is_due(self, Counters { filled, ok }: Counters) -> bool {
        match self {
            Rule::All { of } => filled >= of,
            Rule::Ok { wanted, of } => {
                let still_ok = of.saturating_sub(filled.saturating_sub(ok));
                filled >= of || ok >= wanted || still_ok < wanted
            }
        }
    }

    /// What an arrival means, if the gate has these counters after it. `is_ok` says whether the arrival is
    /// `Ok`, and `fresh` whether it filled its slot.
    pub fn step(self, after: Counters, is_ok: bool, fresh: bool) -> Verdict {
        if !self.is_due(after) {
            return Verdict::Waits;
        }
        if !fresh {
            return Verdict::Repeated;
        }
        let before = Counters {
            filled: after.filled.saturating_sub(1),
            ok: after.ok.saturating_sub(u32::from(is_ok)),
        };
        if self.is_due(before) { Verdict::Late } else { Verdict::Due }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The meaning of a rule, without counters: a gate is due when the open slots can no longer change the
    /// result.
    fn is_due(rule: Rule, slots: &[Option<bool>]) -> bool {
        let open = slots.iter().filter(|slot| slot.is_none()).count();
        let ok = slots.iter().filter(|slot| **slot == Some(true)).count();
        match rule {
            Rule::All { .. } => open == 0,
            Rule::Ok { wanted, .. } => {
                // Whether enough slots are `Ok` in the end, for each possible number of further `Ok`
                // arrivals.
                let ends: Vec<_> = (0..=open).map(|more| ok + more >= wanted as usize).collect();
                ends.iter().all(|end| *end == ends[0])
            }
        }
    }

    proptest! {
        #[test]
        fn one_arrival_makes_a_gate_due_in_any_order_and_each_is_told_the_truth(
            ends in prop::collection::vec(any::<bool>(), 1..12),
            order in prop::collection::vec(any::<prop::sample::Index>(), 1..40),
            wanted in prop::option::of(0..14_u32),
        ) {
            let of = ends.len() as u32;
            let rule = wanted.map_or(Rule::All { of }, |wanted| Rule::Ok { wanted: wanted.min(of), of });
            let mut slots = vec![None; ends.len()];
            let mut made_due = 0;
            // Some arrivals are repeated, and in the end each has come.
            let all = order.iter().map(|index| index.index(ends.len())).chain(0..ends.len());
            for slot in all {
                let was_due = is_due(rule, &slots);
                let fresh = slots[slot].is_none();
                slots[slot] = Some(ends[slot]);
                let filled = slots.iter().flatten().count() as u32;
                let ok = slots.iter().flatten().filter(|ok| **ok).count() as u32;
                let expected = match (was_due, is_due(rule, &slots), fresh) {
                    (_, false, _) => Verdict::Waits,
                    (_, true, false) => Verdict::Repeated,
                    (true, true, true) => Verdict::Late,
                    (false, true, true) => Verdict::Due,
                };
                let verdict = rule.step(Counters { filled, ok }, ends[slot], fresh);
                prop_assert_eq!(verdict, expected, "{:?}: {:?}", rule, slots);
                made_due += u32::from(verdict == Verdict::Due);
            }
            // A gate that waits for no arrival is due at once.
            let is_due_at_once = is_due(rule, &vec![None; ends.len()]);
            prop_assert_eq!(made_due, u32::from(!is_due_at_once));
        }
    }
}
