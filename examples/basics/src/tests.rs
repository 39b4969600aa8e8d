//! The tests of all programs, and one that holds the programs to what they say about themselves.

use jointlambda::{Workflow, testing::Conditions};
use serde_json::Value;

/// The programs, each as a module, and a test that what their first lines say is true.
macro_rules! programs {
    ($($file:literal $program:ident: $workflow:ty;)*) => {
        $(#[path = $file] mod $program;)*

        #[test]
        fn each_program_prints_what_it_says() {
            $(check::<$workflow>(stringify!($program), include_str!($file));)*
        }
    };
}

programs! {
    "bin/batch.rs" batch: batch::reviews::Count;
    "bin/callback.rs" callback: callback::orders::Order;
    "bin/choice.rs" choice: choice::post::Ship;
    "bin/fan_out.rs" fan_out: fan_out::primes::Largest;
    "bin/first_ok.rs" first_ok: first_ok::files::Compare;
    "bin/join.rs" join: join::numbers::Describe;
    "bin/pure.rs" pure: pure::lists::Tidy;
    "bin/repeat.rs" repeat: repeat::pages::Total;
    "bin/sequence.rs" sequence: sequence::bills::Bill;
    "bin/wait.rs" wait: wait::reminders::Remind;
}

/// Holds a program to the command and the output that its first lines name.
fn check<W: Workflow>(name: &str, source: &str) {
    let line =
        source.lines().find(|line| line.starts_with("//! `cargo run ")).expect("it says how to run it");
    let quoted: Vec<_> = line.split('`').collect();
    let [_, command, " prints ", output, "."] = quoted[..] else { panic!("{name}: {line}") };
    let flags = command.strip_prefix(&format!("cargo run -p basics --bin {name} -- run"));
    let flags = flags.unwrap_or_else(|| panic!("{name} names another program: {command}"));
    let input = flags.trim_end_matches(" --skip-time").strip_prefix(" --input ");
    let input = serde_json::from_str(input.map_or("null", |input| input.trim_matches('\''))).unwrap();
    let returned = serde_json::to_value(Conditions::default().plain::<W>(input)).unwrap();
    // The command prints what is in an `Ok`.
    let printed = returned.get("Ok").unwrap_or(&returned);
    assert_eq!(*printed, serde_json::from_str::<Value>(output).unwrap(), "{name}");
}
