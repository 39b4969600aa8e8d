//! Deployments without fusion: each call is an invocation. Most tests are about what happens between two
//! calls, or count it. Tests of fusion are in `fused.rs`, and each workflow is tested both ways.

use std::cell::Cell;

use jointlambda::{Embedded, Fusion, Options, Workflow};

thread_local! {
    /// Whether trials use fusion, unless their parts say so themselves.
    static FUSION: Cell<Fusion> = const { Cell::new(Fusion::Off) };
}

/// Does trials with fusion.
pub fn with_fusion<T>(trials: impl FnOnce() -> T) {
    FUSION.set(Fusion::On);
    trials();
    FUSION.set(Fusion::Off);
}

/// Whether this trial uses fusion.
pub fn fusion() -> Fusion {
    FUSION.get()
}

/// Options without fusion.
pub fn options() -> Options {
    Options::default().fusion(Fusion::Off)
}

/// A deployment without fusion, in memory and without latencies.
pub fn in_memory<W: Workflow>() -> Embedded<W> {
    Embedded::new(Embedded::<W>::config(), options()).expect("the clouds of a definition have distinct names")
}
