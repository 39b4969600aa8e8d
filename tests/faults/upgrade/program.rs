//! Random workflows, in families. Each member leaves out other statements of its family's master, and has other constants.
//! So any two members are an edit of each other. The build script writes them as Rust, and the test interprets them.

use fastrand::Rng;

pub(crate) const FAMILIES: u64 = 2;
pub(crate) const MEMBERS: u64 = 23;
pub(crate) const VARIABLES: usize = 3;

#[derive(Clone, Debug)]
pub(crate) enum Statement {
    /// `to = mix(to, from + constant)`: by a call with this number, or in glue.
    Mix {
        call: Option<u64>,
        to: usize,
        from: usize,
        constant: u64,
    },
    /// A wait that adds 7 to a variable. Its number decides its kind.
    Wait {
        number: u64,
        to: usize,
    },
    Twice(Vec<Statement>),
    IfEven(usize, Vec<Statement>),
    /// A subroutine that borrows all variables.
    Subroutine(Vec<Statement>),
}

pub(crate) fn member(family: u64, member: u64) -> Vec<Statement> {
    block(&mut Rng::with_seed(family), &mut Rng::with_seed(1_000 * (family + 1) + member), &mut 0, 0)
}

/// `master` draws the same for all members.
fn block(master: &mut Rng, own: &mut Rng, number: &mut u64, depth: usize) -> Vec<Statement> {
    let mut all = Vec::new();
    for at in 0..if depth == 0 { 9 } else { 3 } {
        *number += 1;
        let (to, from, is_call) = (master.usize(..VARIABLES), master.usize(..VARIABLES), master.u8(..4) > 0);
        let (statement, percent) = match (depth, at) {
            (0, 3) => (Statement::Twice(block(master, own, number, 1)), 100),
            (0, 5) => (Statement::IfEven(from, block(master, own, number, 1)), 90),
            (_, 1 | 7) => (Statement::Wait { number: *number * 4 + master.u64(..4), to }, 90),
            _ => (Statement::Mix { call: is_call.then_some(*number), to, from, constant: own.u64(1..3) }, 60),
        };
        let is_extracted =
            matches!(statement, Statement::Wait { number, .. } if number % 4 < 2) && own.u8(..4) == 0;
        all.extend(
            (own.u8(..100) < percent)
                .then(|| if is_extracted { Statement::Subroutine(vec![statement]) } else { statement }),
        );
    }
    all
}
