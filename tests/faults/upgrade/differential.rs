//! A run that moves at a wait must do what the old code does up to there, and what the new code does after it.

use std::time::Duration;

use jointlambda::runs::Upgraded;
use jointlambda_runtime::untyped::AnyWorkflow;

use crate::upgrade::{
    program::{FAMILIES, MEMBERS, Statement, VARIABLES, member},
    world::{World, effect, effects, lock_of, releases},
};

include!(concat!(env!("OUT_DIR"), "/members.rs"));

fn mix(x: u64, y: u64) -> u64 {
    (x * 31 + y) % 1_009
}

fn called(number: u64, x: u64, y: u64) -> u64 {
    effect(format!("{number}({x}, {y})"));
    mix(x, y)
}

/// A wait, and the iteration that it is in.
type Place = (u64, u64);

#[derive(Clone, Default)]
struct Interpreter {
    variables: [u64; VARIABLES],
    calls: Vec<String>,
    /// While this is set, statements are skipped.
    seeks: Option<Place>,
}

impl Interpreter {
    /// Collects its state at each wait.
    fn run(&mut self, block: &[Statement], turn: u64, waits: &mut Vec<Interpreter>) {
        for statement in block {
            match *statement {
                Statement::Mix { call, to, from, constant } if self.seeks.is_none() => {
                    let (x, y) = (self.variables[to], self.variables[from] + constant);
                    self.calls.extend(call.map(|number| format!("{number}({x}, {y})")));
                    self.variables[to] = mix(x, y);
                }
                Statement::Wait { number, to } if self.seeks.is_none_or(|place| place == (number, turn)) => {
                    waits.push(Interpreter { seeks: Some((number, turn)), ..self.clone() });
                    self.seeks = None;
                    self.variables[to] += 7;
                }
                Statement::Twice(ref body) => (0..2).for_each(|turn| self.run(body, turn, waits)),
                Statement::IfEven(of, ref body)
                    if self.seeks.is_some() || self.variables[of].is_multiple_of(2) =>
                {
                    self.run(body, turn, waits)
                }
                Statement::Subroutine(ref body) => self.run(body, turn, waits),
                _ => {}
            }
        }
    }
}

#[test]
fn a_moved_run_is_the_old_code_up_to_its_wait_and_the_new_code_after_it() {
    let (all, mut edits, mut moves, mut gone, mut guessed) = (members(), 0, 0, 0, 0);
    let pairs =
        (0..MEMBERS).flat_map(|old| (0..MEMBERS).map(move |new| (old, new))).filter(|(old, new)| old != new);
    for (family, (old, new)) in (0..FAMILIES).flat_map(|family| pairs.clone().map(move |pair| (family, pair)))
    {
        let (mut stays, mut waits) =
            (Interpreter { variables: [0, 1, 2], ..Interpreter::default() }, Vec::new());
        stays.run(&member(family, old), 0, &mut waits);
        let versions = releases([old, new].map(|number| all[(family * MEMBERS + number) as usize]));
        let reviews = lock_of(versions[1]).review(&[]);
        edits += 1;
        for (passed, mut moved) in (0..).zip(waits) {
            let time = format!("{}s", 3_600 + moved.seeks.unwrap().0);
            moved.run(&member(family, new), 0, &mut Vec::new());
            let is_gone = moved.seeks.is_some();
            // One wait was removed and another added. `lock` takes that for another timeout, and says so.
            if is_gone
                && reviews.iter().any(|review| {
                    review.text.contains(&time)
                        && review.notes.iter().any(|note| note.starts_with("continues at"))
                })
            {
                guessed += 1;
                continue;
            }
            let (outcome, result) = World::run(&versions, async |world| {
                world.start(0, ()).await;
                for _ in 0..passed {
                    world.after(Duration::from_secs(3_700)).await;
                }
                (world.upgrade(1).await, world.result_by(Duration::from_secs(3_700)).await)
            });
            let (what, expected) = (
                format!("family {family}, from {old} to {new}, after {passed} waits: {outcome:?}"),
                if is_gone { &stays } else { &moved },
            );
            assert_eq!(matches!(outcome, Upgraded::Refused { .. }), is_gone, "{what}");
            assert_eq!(
                (result, effects()),
                (format!("{:?}", expected.variables), expected.calls.clone()),
                "{what}"
            );
            *(if is_gone { &mut gone } else { &mut moves }) += 1;
        }
    }
    println!("{edits} edits: {moves} moves, {gone} refused at a removed wait, {guessed} left out");
    assert!(edits >= 1_000 && moves > 2 * edits);
}
