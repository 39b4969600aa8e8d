//! A mutant that fails a run because of an error that is not the call's fault.

use std::sync::Arc;

use jointlambda_runtime::{Cause, Fault, backend::Handler};
use jointlambda_testkit::layer::{self, Received, Route};
use jointlambda_trials::{plain::Plain, search::Search, trial::sound};

use crate::{
    given_up::{any_event, any_event_of},
    many_faults::{chain::Chain, fan::Fan},
};

/// Every event that is given up counts as the fault of its call.
async fn always_the_call(mut event: Received, sound: Arc<dyn Handler>) -> Result<(), Fault> {
    if let Route::GivenUp(given_up) = &mut event.route {
        given_up.cause = Cause::Call;
    }
    event.pass_to(sound).await
}

#[test]
fn a_mutant_that_fails_a_call_for_its_surroundings_is_killed() {
    let mutant = |sound| layer::before(sound, always_the_call);
    for scenario in [|| Plain::of::<Chain>(3), || Plain::of::<Fan>(vec![2, 3])] {
        Search::new(scenario()).incidents(any_event(Cause::Surroundings)).run();

        let search = Search::new(scenario()).incidents(any_event_of(mutant, Cause::Surroundings));
        let why = search.first_failure(&sound).expect("it is noticed");
        assert!(why.contains("the run failed"), "{why}");
    }
}
