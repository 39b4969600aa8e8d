//! The conversation under every fault.

use jointlambda::testing::{Conditions, run};

use crate::{Chat, USER};

#[test]
fn the_agent_hears_each_message_once() {
    let said = [("1m", "We are 4"), ("36h", "Friday"), ("36h", "Make that 5"), ("37h", "yes")];
    let user = said
        .into_iter()
        .fold(Conditions::default(), |user, (after, text)| user.send(after, &USER, text.to_owned()));
    user.same_calls()
        .every_fault::<Chat>((), |booked| assert_eq!(booked.unwrap().unwrap(), "a table for 5 on Friday"));
}

#[test]
fn the_agent_gives_up_on_a_silent_user() {
    assert_eq!(run::<Chat>(()).unwrap(), None);
}
