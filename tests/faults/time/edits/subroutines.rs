//! `lock` compares what a run will do. So it judges an edit in the same way whether or not the steps are in a subroutine.

use jointlambda_lock::{File, Recorded};
use jointlambda_runtime::untyped::AnyWorkflow;

/// Two approvals and a payment: written out, with a subroutine, with a nested one, and with one that derives its argument.
macro_rules! approvals {
    ($name:ident: $first:literal, $second:literal) => {
        mod $name {
            use jointlambda_runtime::untyped::AnyWorkflow;

            module!(written_out {
                #[workflow(lock = "empty.lock")]
                pub(super) async fn expense() {
                    ask($first).await;
                    sleep("1 day").await;
                    ask($second).await;
                    sleep("1 day").await;
                    pay().await;
                }
            });
            module!(extracted {
                #[workflow(lock = "empty.lock")]
                pub(super) async fn expense() {
                    approve($first).await;
                    approve($second).await;
                    pay().await;
                }

                async fn approve(role: u8) {
                    ask(role).await;
                    sleep("1 day").await;
                }
            });
            module!(nested {
                #[workflow(lock = "empty.lock")]
                pub(super) async fn expense() {
                    approve_by_both($first, $second).await;
                    pay().await;
                }

                async fn approve_by_both(one: u8, other: u8) {
                    approve(one).await;
                    approve(other).await;
                }

                async fn approve(role: u8) {
                    ask(role).await;
                    sleep("1 day").await;
                }
            });
            module!(derived {
                #[workflow(lock = "empty.lock")]
                pub(super) async fn expense() {
                    approve($first).await;
                    approve($second).await;
                    pay().await;
                }

                async fn approve(role: u8) {
                    let mailbox = role + 10;
                    ask(mailbox).await;
                    sleep("1 day").await;
                }
            });

            pub(super) fn forms() -> [AnyWorkflow; 4] {
                [
                    AnyWorkflow::of::<written_out::Expense>(),
                    AnyWorkflow::of::<extracted::Expense>(),
                    AnyWorkflow::of::<nested::Expense>(),
                    AnyWorkflow::of::<derived::Expense>(),
                ]
            }
        }
    };
}

macro_rules! module {
    ($name:ident { $($item:tt)* }) => {
        #[jointlambda::workflow_mod]
        mod $name {
            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::server("home");

            $($item)*

            #[function]
            async fn ask(_role: u8) {}

            #[function]
            async fn pay() {}
        }
    };
}

approvals!(first: 1, 2);
approvals!(shifted: 2, 3);
approvals!(swapped: 2, 1);
approvals!(last_replaced: 1, 3);

const DERIVED: usize = 3;

fn recorded(workflow: AnyWorkflow) -> File {
    let mut file = File::default();
    workflow.described().unwrap().record(&mut file, false).unwrap();
    file
}

/// Whether `lock` lets the runs of `old` continue on `new` without any decision of the user.
fn accepts(old: AnyWorkflow, new: AnyWorkflow) -> bool {
    let (mut file, new) = (recorded(old), new.described().unwrap());

    new.record(&mut file, false).unwrap();
    new.review(&file).iter().all(|review| review.error().is_none())
}

#[test]
fn a_subroutine_changes_no_verdict_on_an_edit() {
    let versions = [first::forms(), shifted::forms(), swapped::forms(), last_replaced::forms()];
    assert!(!accepts(first::forms()[0], shifted::forms()[0]), "a run could pay without the second approval");

    for (from, old) in versions.iter().enumerate() {
        for (to, new) in versions.iter().enumerate() {
            let verdict = accepts(old[0], new[0]);

            for form in 0..old.len() {
                assert_eq!(accepts(old[form], new[form]), verdict, "{from} to {to} in form {form}");
            }

            // An edit that also extracts or inlines a subroutine may be refused for its new variables.
            for (before, after) in (0..DERIVED).flat_map(|old| (0..DERIVED).map(move |new| (old, new))) {
                assert!(
                    verdict || !accepts(old[before], new[after]),
                    "{from} in form {before} to {to} in form {after}"
                );
            }
        }
    }
}

/// The file as the release 419de30 has written it.
fn without_routes(mut file: File) -> File {
    for site in file.versions.iter_mut().flat_map(|version| &mut version.sites) {
        (site.via, site.inlined) = Default::default();
    }

    // `record` computes the checksums.
    let own = file.versions[file.position(file.current).unwrap()].clone();
    file.record("expense", &own, &[], false).unwrap();
    file
}

#[test]
fn a_file_without_routes_refuses_an_edit_until_the_old_source_is_recorded_again() {
    for (form, old) in first::forms().into_iter().enumerate().skip(1) {
        // The edit may also inline the subroutine.
        for new in [shifted::forms()[form], shifted::forms()[0]] {
            let mut file = without_routes(recorded(old));
            let refusal = new.described().unwrap().record(&mut file, false).unwrap_err().to_string();
            assert!(refusal.contains(&format!("restore the source of {}", file.current)), "{refusal}");

            let check = new.with_lock(&file.to_string()).described().unwrap().check();
            assert_eq!(check.unwrap_err().to_string(), refusal);

            old.described().unwrap().record(&mut file, false).unwrap();
            assert_eq!(file, recorded(old));
        }
        assert!(!accepts(old, shifted::forms()[form]), "in form {form}");
    }
}

#[test]
fn a_file_without_routes_takes_an_edit_of_steps_that_are_written_out() {
    let mut file = without_routes(recorded(first::forms()[0]));
    let edited = last_replaced::forms()[0].described().unwrap();

    edited.record(&mut file, false).unwrap();
    assert!(edited.review(&file).iter().all(|review| review.error().is_none()));
}

#[test]
fn a_subroutine_can_be_extracted_once_the_old_source_is_recorded_again() {
    let [old, new] = [0, 1].map(|form| first::forms()[form].described().unwrap());
    let mut file = without_routes(recorded(first::forms()[0]));

    old.record(&mut file, false).unwrap();
    new.record(&mut file, false).unwrap();
    assert!(new.review(&file).iter().all(|review| review.error().is_none()));
}

#[test]
fn a_file_of_an_earlier_release_stays_fresh_and_lock_completes_it() {
    let workflow = first::forms()[1];
    let complete = recorded(workflow);

    let mut earlier = without_routes(complete.clone());
    workflow.with_lock(&earlier.to_string()).described().unwrap().check().unwrap();

    assert_eq!(workflow.described().unwrap().record(&mut earlier, false).unwrap(), Recorded::Known);
    assert_eq!(earlier, complete);
}

#[rustfmt::skip]
module!(unformatted {
    #[workflow(lock = "empty.lock")]
    pub(super) async fn expense(level: u8) {
        match level { | 1 | 2 => { ask(level).await; ask(level).await; } _ => {} }
        pay().await;
    }
});

module!(formatted_and_edited {
    #[workflow(lock = "empty.lock")]
    pub(super) async fn expense(level: u8) {
        assert!(level < 9);
        match level { 1 | 2 => { ask(level).await; ask(level).await; } _ => {} }
        pay().await;
    }
});

#[test]
fn an_edit_together_with_rustfmt_is_still_in_place() {
    let mut file = recorded(AnyWorkflow::of::<unformatted::Expense>());
    let edited = AnyWorkflow::of::<formatted_and_edited::Expense>().described().unwrap();
    assert_eq!(edited.record(&mut file, false).unwrap(), Recorded::InPlace(Vec::new()));
}
