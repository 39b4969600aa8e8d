//! The table of edits: `lock --check` passes only if a run can follow at every write.

mod subroutines;
mod versions;

use jointlambda::Workflow;
use jointlambda_trials::story::{
    Request::{self, Ask, Start},
    Story,
};

use self::versions::*;

fn story<Old: Workflow, New: Workflow>() -> Story {
    let input = r#"{"cents": 5, "coupon": "spring", "shop": 1}"#;
    Story::with_edit::<Old, New>(input, &[Start, Ask("tips", "2"), Request::Result])
}

fn refused(story: Story, text: &str) -> Story {
    assert!(story.check().contains(text), "`lock --check` says: {}", story.check());
    story
}

/// Adds a key to `accepts`, or `SITE -> SITE` to `moves`.
fn decided(story: Story, decision: &str) -> Story {
    story.decide(|file| match decision.split_once(" -> ") {
        Some((from, to)) => _ = file.versions[0].moves.insert(from.to_owned(), to.to_owned()),
        None => _ = file.versions[0].accepts.insert(decision.to_owned()),
    })
}

fn follows(story: Story) {
    assert_eq!(story.check(), "");
    story.releases().run();
}

/// Each row passes its story through some of the functions above.
macro_rules! edits {
    ($($name:ident: $old:ident => $new:ident $(, $step:ident($($argument:expr)?))*;)*) => {$(
        #[test]
        fn $name() {
            let _story = story::<$old::Run, $new::Run>();
            $(let _story = $step(_story $(, $argument)?);)*
        }
    )*};
}

edits! {
    a_new_step: first => audited, follows();
    a_subroutine_and_a_renamed_variable: first => tidied, follows();
    a_new_limit: first => limited, follows();
    a_removed_limit: limited => first, follows();
    a_new_topic: first => with_topic, follows();
    a_removed_topic: with_topic => first, refused("the topic `notes` is gone");

    a_new_optional_field: first => with_coupon, follows();
    a_removed_field: with_coupon => first, refused("would lose the field `coupon`");
    a_new_required_field: first => with_shop, refused("missing field `shop`");
    a_new_required_field_with_a_function: first => with_default_shop, follows();

    a_new_parameter: first => with_currency, refused("arg = credit::currency");
    a_new_parameter_with_a_function: first => with_default_currency, follows();
    a_variable_that_a_call_has_not_kept: first => with_receipt, refused("var = cart");
    a_lower_bound: first => bounded, refused("max_turns"), decided("max_turns"), follows();

    a_removed_call_continues_at_the_next: audited => first, refused("is gone"), decided("audit -> credit"), follows();
    a_removed_call_continues_after_a_sleep: audited => first, decided("audit -> after sleep"), follows();
    a_removed_call_repeats_no_other: audited => first, decided("audit -> debit"), refused("would repeat");
    a_removed_call_skips_no_other: audited => first, decided("audit -> after credit"), refused("would skip");
    a_removed_fan_in_continues_after_a_call: checked => first, decided("within -> after debit"), follows();
    a_removed_call_needs_a_result: thanked => first, decided("audit -> after credit"), refused("step = audit");
    a_removed_call_gets_a_result: thanked => no_longer_thanked, decided("audit -> after credit"), follows();
    a_function_for_a_detour_leaves_other_runs_their_value: with_audited_sum => with_sum, decided("audit -> after debit"), follows();
    a_renamed_function_keeps_its_ids: first => renamed, refused("is gone"), decided("credit -> pay_out"), follows();

    a_new_compensation: first => with_fee, refused("would not undo"), decided("add_compensation#2"), follows();
    a_removed_compensation: with_fee => first, refused("is gone"), decided("add_compensation#2 -> credit"), follows();
    a_field_in_a_compensation: first => in_euros, refused("compensation = undo");
    a_field_in_a_compensation_with_a_function: first => in_converted_euros, follows();
    a_new_hook: without_hook => with_hook, follows();
    a_removed_hook: with_hook => without_hook, refused("has a cleanup"), decided("cleanup"), follows();
}
