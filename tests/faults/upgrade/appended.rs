//! A step is appended that needs a variable which runs have stored only as an argument. And each hint of `lock` works.

use jointlambda::runs::Upgraded;
use jointlambda_runtime::untyped::AnyWorkflow;

use crate::upgrade::{
    released, version,
    world::{World, check, effects, lock_of},
};

/// A version whose calls take an hour. So a run that has just started is at its first call.
macro_rules! onboarding {
    ($name:ident, |$case:ident| { $($body:tt)* } $($item:item)*) => {
        version!($name {
            #[workflow(lock = "empty.lock")]
            pub(crate) async fn run($case: String) -> String {
                $($body)*
                "done".to_owned()
            }

            #[function(timeout = "2h")]
            async fn issue_card(holder: &str, _limits: (u8, u8)) {
                tokio::time::sleep(std::time::Duration::from_hours(1)).await;
                // The old version finishes its call too, with the same id. So this is recorded by its text.
                $crate::upgrade::world::attempt(format!("card for {holder}"));
            }

            #[function(pure)]
            async fn measure(_text: String) {}

            $($item)*
        });
    };
}

onboarding!(first, |case| {
    issue_card(&case, (1, 2)).await;
});
onboarding!(welcomes, |case| {
    issue_card(&case, (1, 2)).await;
    note(&case).await;
});

onboarding!(in_subroutine, |case| {
    open(&case).await;
} async fn open(customer: &str) {
    issue_card(customer, (1, 2)).await;
});
onboarding!(in_subroutine_and_welcomes, |case| {
    open(&case).await;
    note(&case).await;
} async fn open(customer: &str) {
    issue_card(customer, (1, 2)).await;
});

onboarding!(shadowed, |case| {
    {
        let case = case.to_uppercase();
        issue_card(&case, (1, 2)).await;
    }
});
onboarding!(shadowed_and_welcomes, |case| {
    {
        let case = case.to_uppercase();
        issue_card(&case, (1, 2)).await;
    }
    note(&case).await;
});

onboarding!(for_another, |case| {
    issue_card(&case[1..], (1, 2)).await;
});

onboarding!(counts, |case| {
    let letters = case.len();
    issue_card(&case, (1, 2)).await;
    note(&letters.to_string()).await;
} #[upgrade(from = "d3d8c5ef", var = letters)]
fn letters(case: String) -> usize {
    case.len()
});

onboarding!(in_capitals, |case| {
    issue_card(&case, (1, 2)).await;
    note(&case).await;
} #[upgrade(from = "d3d8c5ef", var = case)]
fn to_capitals(case: String) -> String {
    case.to_uppercase()
});

/// Moves a run that is at its first call, and returns its effects.
fn effects_after_a_move(releases: &[AnyWorkflow; 2]) -> Vec<String> {
    assert_eq!(check(releases[1]), "");

    World::run(releases, async |world| {
        world.start(0, "ada".to_owned()).await;
        assert_eq!(world.upgrade(1).await, Upgraded::Moved);
        assert_eq!(world.result().await, "done");
        effects()
    })
}

/// A release whose lock file has an entry in `moves` of the version at `from`.
fn with_move(release: AnyWorkflow, from: usize, site: &str, to: &str) -> AnyWorkflow {
    let mut file = lock_of(release);
    file.versions[from].moves.insert(site.to_owned(), to.to_owned());

    release.described().unwrap().record(&mut file, false).unwrap();
    release.with_lock(&file.to_string())
}

#[test]
fn a_variable_is_recovered_from_the_argument_of_the_open_call() {
    for releases in [released!(first, welcomes), released!(in_subroutine, in_subroutine_and_welcomes)] {
        assert_eq!(effects_after_a_move(&releases), ["card for ada", "ada"]);
    }
}

#[test]
fn a_function_can_take_a_variable_that_is_only_an_argument() {
    assert_eq!(effects_after_a_move(&released!(first, counts)), ["card for ada", "3"]);
}

#[test]
fn the_function_of_a_variable_also_converts_the_argument_that_is_this_variable() {
    let mut effects = effects_after_a_move(&released!(first, in_capitals));
    effects.retain(|effect| effect != "card for ada");
    assert_eq!(effects, ["card for ADA", "ADA"]);
}

#[test]
fn another_value_is_not_taken_for_the_variable_and_the_runs_can_stay() {
    for [_, new] in [released!(shadowed, shadowed_and_welcomes), released!(for_another, welcomes)] {
        let refusal = check(new);
        assert!(refusal.contains("have not kept it"), "{refusal}");
        assert!(refusal.contains(r#"set "issue_card" in `moves`"#) && refusal.contains("stays"), "{refusal}");

        assert_eq!(check(with_move(new, 0, "issue_card", "stays")), "");
    }
}

#[test]
fn each_choice_for_the_rollback_works() {
    let [.., back] = released!(first, welcomes, first);
    assert!(check(back).contains(r#"to "after issue_card" or "stays""#), "{}", check(back));

    for choice in ["after issue_card", "stays"] {
        assert_eq!(check(with_move(back, 1, "note", choice)), "");
    }
}

#[test]
fn a_step_that_is_restored_recovers_its_variable_too() {
    let [_, without, restored] = released!(welcomes, first, welcomes);
    assert_eq!(effects_after_a_move(&[without, restored]), ["card for ada", "ada"]);
}

onboarding!(waits, |case| {
    sleep("1h").await;
});
onboarding!(waits_in_a_loop, |case| {
    for _ in 0..2 {
        sleep("2h").await;
    }
});
onboarding!(measures, |case| {
    measure(case).await;
    note("measured").await;
    note("ended").await;
});
onboarding!(measures_silently, |case| {
    measure(case).await;
    note("ended").await;
});

#[test]
fn no_choice_is_offered_that_would_be_refused() {
    for [_, new] in [released!(waits, waits_in_a_loop), released!(measures, measures_silently)] {
        let refusal = check(new);
        let (site, choices) = refusal.split_once("set \"").unwrap().1.split_once('"').unwrap();

        for choice in choices.split('"').skip(1).step_by(2) {
            let next = check(with_move(new, 0, site, choice));
            assert!(next.is_empty() || next.contains("write a function with"), "{choice}: {next}");
        }
    }
}
