//! The properties of every state, and examples that some states show.

use stateright::Property;

use super::{
    BRANCHES, Tree, WIDTH,
    state::{Call, State},
};

/// The fan-in continues only with all branches.
pub const FIRES_WHEN_FULL: &str = "a tree fires when all is full";
/// A call begins once, once more for each repeated delivery of any event, and once more each time that its
/// open time has doubled.
pub const EXECUTIONS: &str = "executions grow with the logarithm";
/// A lost call is invoked again before its open time has doubled, however often it was lost before.
pub const REPAIRED: &str = "what is lost is found";
/// The properties that must hold in every state.
pub(super) const SAFE: [&str; 3] = [FIRES_WHEN_FULL, EXECUTIONS, REPAIRED];

/// The run has ended.
pub const ENDED: &str = "the run ended";
/// A sweep invoked a branch again.
pub const SENT_AGAIN: &str = "a branch was invoked again";
/// A sweep continued from a tree from which a copy also continued.
pub const FIRED_AGAIN: &str = "a sweep fired a full tree";
/// A look came more than a tick after the previous one.
pub const LOOKED_LATE: &str = "a look came late";

pub(super) fn all() -> Vec<Property<Tree>> {
    // Without repeated deliveries, only a sweep makes a call begin again.
    fn again(state: &State, mut begun: impl Iterator<Item = u8>) -> bool {
        state.redelivered == 0 && begun.any(|begun| begun > 1)
    }
    vec![
        Property::always(FIRES_WHEN_FULL, |_, state: &State| !state.early),
        Property::always(EXECUTIONS, |_, state: &State| {
            let doublings = state.now.checked_ilog2().map_or(0, |log| log as u8 + 1);
            state.begun.iter().all(|begun| *begun <= 1 + state.redelivered + doublings)
        }),
        Property::always(REPAIRED, is_repaired),
        Property::sometimes(ENDED, |_, state: &State| state.ended),
        Property::sometimes(SENT_AGAIN, |_, state: &State| {
            again(state, state.begun[..BRANCHES].iter().copied())
        }),
        Property::sometimes(FIRED_AGAIN, |_, state: &State| {
            again(state, state.begun[BRANCHES..].iter().copied())
        }),
        Property::sometimes(LOOKED_LATE, |_, state: &State| state.now > state.looked_at + 1),
    ]
}

/// Whether no call stays lost for too long. A call does if, since some tick, no event and no copy is left, a
/// later look has ended, and the call's open time had doubled by then.
fn is_repaired(_: &Tree, state: &State) -> bool {
    let Some(lost) = state.still_since.filter(|_| !state.ended && !state.is_swept_now()) else { return true };
    // If a leaf cannot be read, a sweep cannot know whether the tree is full.
    let last = (!state.dark).then_some(Call::Last);
    let readable = if state.dark { WIDTH } else { BRANCHES };
    let calls = (0..readable as u8).map(Call::Branch).chain(last);
    calls.filter_map(|call| state.open_since(call)).all(|since| {
        let doubled = 2 * lost.saturating_sub(since).max(1);
        state.looked_at <= lost || state.looked_at - since < doubled
    })
}
