//! The programs that the tests run. They are one binary, which links once. The name by which it is started, such as
//! that of a symbolic link, says which program it is.

pub mod answer;
pub mod asking;
pub mod asking_earlier;
pub mod family;
pub mod greeter;
pub mod mailer;
pub mod office;
pub mod orders;
pub mod readme;
pub mod scanner;
pub mod tally;
pub mod ticker;
pub mod transfer;
pub mod trip;
pub mod word_count;
pub mod word_count_2;

use std::{env, path::PathBuf, process::ExitCode};

/// The `main` of a program. `jointlambda::main!` makes it private, so each module exports it as `MAIN`.
type Main = fn() -> ExitCode;

fn main() -> ExitCode {
    let path = PathBuf::from(env::args_os().next().unwrap_or_default());
    let main: Main = match &*path.file_name().unwrap_or_default().to_string_lossy() {
        "answer" => answer::MAIN,
        "asking" => asking::MAIN,
        "family" => family::MAIN,
        "greeter" => greeter::MAIN,
        "mailer" => mailer::MAIN,
        "monte-carlo" => readme::MAIN,
        "office" => office::MAIN,
        "orders" => orders::MAIN,
        "scanner" => scanner::MAIN,
        "tally" => tally::MAIN,
        "ticker" => ticker::MAIN,
        "transfer" => transfer::MAIN,
        "trip" => trip::MAIN,
        "word_count" => word_count::MAIN,
        "word_count_2" => word_count_2::MAIN,
        "asking_earlier" => asking_earlier::main,
        other => panic!("there is no program `{other}`"),
    };
    main()
}
