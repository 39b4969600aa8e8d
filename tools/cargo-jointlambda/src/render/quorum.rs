//! What is checked and said about a quorum. Its tables, buckets and permissions are those of any store.

use crate::{
    deployment::Form,
    package::program::Part,
    trouble::{Trouble, quoted},
};

/// Checks that a binary can reach the spare. Returns notes for the user.
pub(super) fn check(
    Part { described, settings }: Part<'_>,
    bin: &str,
    form: Form,
) -> Result<Vec<String>, Trouble> {
    let Some(spare) = settings.stores().pop() else { return Ok(Vec::new()) };
    let (name, provider) = (&spare.name, spare.provider);
    if !described.backends.contains(&provider) {
        return Err(Trouble::new(format!(
            "`{bin}` is built without the backend for {provider}, where the spare `{name}` is"
        ))
        .hint(format!(
            "pass `--features` with the package's feature that turns on `jointlambda/{provider}`"
        )));
    }
    let init =
        "a new quorum starts no run before the workflow's `quorum init`: run it when all three stores exist";
    let mut notes = Vec::from_iter((form != Form::Managed).then(|| init.to_owned()));

    let alone = described.functions.iter().filter(|function| function.clouds.len() < 2);
    let alone: Vec<_> = alone.map(|function| function.function.as_str()).collect();
    if !alone.is_empty() {
        notes.push(format!(
            "despite the quorum, a run waits at {} while that cloud is down: add `failover`",
            quoted(alone)
        ));
    }
    Ok(notes)
}
