//! A mutant that fails a run because of an error that is not the call's fault.

use std::sync::Arc;

use jointlambda_runtime::{Cause, Fault, backend::Handler};
use jointlambda_testkit::layer::{self, Received, Route};

use crate::{
    given_up::give_up,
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
    for (shape, mutant, sound) in [
        (
            "a chain",
            give_up::<Chain>(mutant, &3, Cause::Surroundings),
            give_up::<Chain>(|sound| sound, &3, Cause::Surroundings),
        ),
        (
            "a map",
            give_up::<Fan>(mutant, &vec![2, 3], Cause::Surroundings),
            give_up::<Fan>(|sound| sound, &vec![2, 3], Cause::Surroundings),
        ),
    ] {
        assert!(sound.failures.is_empty(), "{shape}: {:?}", sound.failures);
        println!("{shape}: {:?}", mutant.failures.first());
        assert!(mutant.failures.iter().any(|why| why.contains("the run failed")), "{shape}: not noticed");
    }
}
