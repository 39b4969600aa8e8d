//! Configures the cargo that trybuild runs. Cargo also sets these variables when it runs the tests, and trybuild passes them on.

/// The flags that trybuild gives to the cases. It leaves out the last one at first, and so would check all dependencies twice.
const FLAGS: [&str; 6] = ["--cfg", "trybuild", "--verbose", "-A", "dead_code", "--diagnostic-width=140"];

fn main() {
    // trybuild turns incremental compilation off. Then rustc drops some repeated errors, so the cases would show fewer
    // errors than users see.
    let incremental =
        format!("-Cincremental={}/incremental", std::env::var("OUT_DIR").expect("cargo sets it"));
    println!("cargo::rustc-env=CARGO_ENCODED_RUSTFLAGS={}\x1f{incremental}", FLAGS.join("\x1f"));
    println!("cargo::rustc-env=CARGO_PROFILE_DEV_DEBUG=false");
    println!("cargo::rerun-if-changed=build.rs");
}
