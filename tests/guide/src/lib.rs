//! The Rust blocks of the guide: see `build.rs`.

include!(concat!(env!("OUT_DIR"), "/tutorial.rs"));

/// The workflow of the page about repairs.
#[expect(missing_docs, reason = "the page explains it")]
pub mod repair {
    include!(concat!(env!("OUT_DIR"), "/repair.rs"));
}

#[cfg(test)]
#[expect(dead_code, reason = "samples that need a database are only compiled")]
mod samples {
    include!(concat!(env!("OUT_DIR"), "/samples.rs"));
}
