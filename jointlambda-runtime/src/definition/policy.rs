//! Applies the timeouts and retries that the macros cannot read: those from constants, and those from the settings.
//!
//! None of them is in the hash, so open runs take new values at their next attempt. `runtime/effective.rs` keeps the result for a
//! workflow and its descendants.

use std::time::Duration;

pub use jointlambda_providers::deployed::{Called, Policy};
use jointlambda_providers::{
    bounds::{ATTEMPTS, LONGEST_PAUSE_MS},
    span,
};

use super::{Definition, FunctionDef, NodeDef, NodeKind, RetryDef, placement::Misplaced};

impl Definition {
    /// Its functions, as the settings name them.
    #[doc(hidden)]
    pub fn called(&self) -> Vec<Called> {
        let called = |function: &FunctionDef| Called {
            name: function.name.replace("r#", ""),
            path: function.path.to_owned(),
            has_retry: function.retry.is_declared,
        };
        self.functions.iter().map(called).collect()
    }

    /// The same definition with these policies, one for each function. Like [`placed`](Self::placed), it stays in memory until
    /// the process ends.
    ///
    /// # Errors
    /// A value does not fit the function's other keys, or one of its clouds.
    pub(crate) fn with_policies(
        &'static self,
        policies: &[Option<Policy>],
    ) -> Result<&'static Definition, Misplaced> {
        if policies.iter().all(Option::is_none) {
            return Ok(self);
        }

        let mut functions = Vec::new();
        for (function, policy) in self.functions.iter().zip(policies) {
            let changed = apply(function, &policy.unwrap_or(Policy::NONE));
            functions
                .push(changed.map_err(|why| Misplaced::Policy { function: function.name.to_owned(), why })?);
        }
        give_time_to_lines(&mut functions, self.nodes);

        functions.iter().try_for_each(|function| self.check_time(function))?;
        Ok(Box::leak(Box::new(Definition { functions: Vec::leak(functions), ..*self })))
    }

    fn check_time(&self, function: &FunctionDef) -> Result<(), Misplaced> {
        let clouds = function.placements().chain(function.choices.iter().copied());
        let mut clouds = clouds.map(|cloud| &self.clouds[usize::from(cloud)]);
        let limit_ms = |def: &super::CloudDef| u64::from(def.cloud.provider.limits().timeout_s) * 1_000;
        let Some(def) = clouds.find(|def| function.working_ms() > limit_ms(def)) else { return Ok(()) };

        let with = match (function.line, function.batch) {
            _ if function.timeout_ms > limit_ms(def) => "",
            (_, Some(_)) => " with the wait of its batch",
            _ => " with the `pure` calls after it",
        };
        let why = format!(
            "may take {}{with}, and jointlambda limits a function on {} (`{}`) to {}",
            span::text(function.working_ms()),
            def.cloud.provider.row().function_service,
            def.name,
            span::text(limit_ms(def)),
        );
        Err(Misplaced::Policy { function: function.name.to_owned(), why })
    }
}

fn apply(function: &FunctionDef, policy: &Policy) -> Result<FunctionDef, String> {
    let written = function.retry;
    if !written.is_declared && policy.sets_retries() {
        return Err("has no `retry(…)` in the source, so only its `timeout` can be set".to_owned());
    }

    let timeout_ms = policy.timeout_ms.unwrap_or(function.timeout_ms);
    let backoff_ms = policy.backoff_ms.unwrap_or(written.backoff_ms);
    let longest_ms = if written.has_longest { written.longest_ms } else { LONGEST_PAUSE_MS.max(backoff_ms) };
    let retry = RetryDef {
        attempts: policy.attempts.unwrap_or(written.attempts),
        backoff_ms,
        longest_ms: policy.longest_ms.unwrap_or(longest_ms),
        has_longest: written.has_longest || policy.longest_ms.is_some(),
        per_attempt_ms: policy.per_attempt_ms.or(written.per_attempt_ms),
        ..written
    };

    if !(1..=ATTEMPTS).contains(&retry.attempts) {
        return Err(format!("can have 1 to {ATTEMPTS} `attempts`, not {}", retry.attempts));
    }
    if function.at_most_once && retry.attempts > 1 {
        return Err("is `at_most_once`, so it has one attempt".to_owned());
    }
    if retry.longest_ms < retry.backoff_ms {
        return Err(format!(
            "has a `longest` that is shorter than its `backoff` of {}",
            span::text(backoff_ms)
        ));
    }
    if retry.per_attempt_ms.is_some_and(|each_ms| each_ms > timeout_ms) {
        return Err(format!(
            "has a `per_attempt` that is longer than its `timeout` of {}",
            span::text(timeout_ms)
        ));
    }
    Ok(FunctionDef { timeout_ms, retry, ..*function })
}

/// Gives each function that begins a line the time of its longest line.
fn give_time_to_lines(functions: &mut [FunctionDef], nodes: &[NodeDef]) {
    let mut of_node = vec![0; nodes.len()];
    let mut of_function = vec![0; functions.len()];

    // A line only leads to later nodes.
    for (at, node) in nodes.iter().enumerate().rev() {
        let NodeKind::Call { function, .. } = node.kind else { continue };
        let function = usize::from(function);
        let after_ms = node.line.iter().map(|next| of_node[usize::from(*next)]).max().unwrap_or(0);
        of_node[at] = functions[function].timeout_ms.saturating_add(after_ms);
        of_function[function] = of_function[function].max(of_node[at]);
    }

    for (function, timeout_ms) in functions.iter_mut().zip(of_function) {
        if let Some(line) = &mut function.line {
            line.timeout_ms = timeout_ms;
        }
    }
}

/// A constant pause in milliseconds. A time that no run lasts is cut, so that sums do not overflow.
pub const fn pause_ms(pause: Duration) -> u64 {
    const LONGEST_MS: u128 = 1 << 48;
    (if pause.as_millis() < LONGEST_MS { pause.as_millis() } else { LONGEST_MS }) as u64
}
