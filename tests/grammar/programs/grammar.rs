//! The grammar. It writes random programs with a workflow function that is valid as plain Rust.
//!
//! The grammar is a list of *forms*: pieces of Rust with holes, which other forms fill. To add one, write a
//! line in `numbers.rs` or one of the files beside it. A form can have these holes:
//!
//! - `#n`, `#m`, `#o`, `#l`, `#t` and `#c` are expressions: a `u64`, an `Option<u64>`, an `Option` of that, a
//!   `Vec`, a `String`, a condition. The capital letters are the same without calls.
//! - `#s` are statements, and `#b` are statements with a `u64` at their end.
//! - `#d` is a digit, `#v` a visible variable, `#w` a list that is moved here.
//! - `#r` leaves the function or branch, `#q` is a `?`, `#j` a `break` or `continue`.
//! - `@a` is a variable with one of the program's few names, so it may shadow another. `~an` declares that it
//!   is a `u64` from here on (`~al` a list, and so on; `~an+` a mutable one). `@z` is a number that no other
//!   form has. `#k` is a value of the type `#y`, and `@k` is the number of that type.
//! - `mod part { … }` and `async fn part…` are moved into the workflow's module.
//! - `‹loop …›` is inside a construct, with its own scope.

mod guest;
mod inlined;
mod mistakes;
mod module;
mod numbers;
mod shapes;
mod statements;
mod values;
mod write;

use std::collections::BTreeSet;

pub(crate) use module::{module, module_in};

/// Rust that the grammar does not write.
pub(crate) const LEFT_OUT: &str = "\
not written: trait objects, `unsafe`, threads, clocks, files, `cfg`;
races whose winner depends on faults; batches, `retry`, `#[init]`, `call()` and other attributes;
values that cannot travel, but for those in the list of mistakes; workflows of
several parameters; variables that a macro declares in another syntax than `name = value`";

/// A piece of Rust with holes: its weight in a random choice, its name, and its text.
type Form = (usize, &'static str, &'static str);

/// A generated workflow function, and the forms in it.
#[derive(Clone, Debug)]
pub(crate) struct Written {
    pub(crate) name: String,
    /// Its body, with the braces.
    pub(crate) body: String,
    pub(crate) returns: Returns,
    /// Whether it contains code that must be refused.
    pub(crate) is_mistaken: bool,
    pub(crate) setting: Setting,
    /// The forms in it, each with the construct around it.
    pub(crate) uses: BTreeSet<(&'static str, &'static str)>,
}

/// The kind of crate that a program is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Setting {
    Usual,
    /// A `macro_rules!` writes the program, beside items with the names of constructs. The crate renames jointlambda and forbids lints.
    Guest,
}

/// What a workflow function returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Returns {
    Text,
    Result,
}

/// The types of variables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Type {
    Number,
    Maybe,
    /// `Option<Option<u64>>`
    Nested,
    List,
    Text,
    /// The variable was moved, and has no value.
    Moved,
}

#[derive(Clone, Debug)]
struct Variable {
    name: &'static str,
    of: Type,
    is_mutable: bool,
    /// The branch that declares the variable.
    branch: usize,
}

/// Where a `return` or `?` leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Exit {
    /// Out of the function.
    Function(Returns),
    /// Out of a branch that returns a `u64`.
    Branch,
    /// Out of a branch that returns a `Result<u64, _>`.
    FallibleBranch,
    /// There is no way out, because this is a closure.
    None,
}

/// The place where code is written.
#[derive(Clone, Copy, Debug)]
struct Place {
    construct: &'static str,
    depth: usize,
    branch: usize,
    exit: Exit,
    /// Whether there is a loop for `break` and `continue`.
    is_loop: bool,
    /// Whether functions can be called here.
    calls: bool,
    /// Whether variables can be changed here.
    assigns: bool,
}

struct Writer {
    random: fastrand::Rng,
    scopes: Vec<Vec<Variable>>,
    place: Place,
    branches: usize,
    /// How many more forms the program may get.
    left: usize,
    /// Whether the program still needs a mistake that must be refused.
    errs: bool,
    /// The last number that an item got.
    items: usize,
    uses: BTreeSet<(&'static str, &'static str)>,
}

/// The names of variables. Some are also names of functions.
const NAMES: [&str; 7] = ["a", "b", "x", "total", "n", "list", "add"];
/// How many percent of the programs contain code that must be refused.
const MISTAKEN: u32 = 20;

impl Written {
    /// Generates a program with about `forms` forms.
    pub(crate) fn new(seed: u64, forms: usize) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let returns = [Returns::Text, Returns::Result, Returns::Result][random.usize(..3)];
        let place = Place {
            construct: "function",
            depth: 0,
            branch: 0,
            exit: Exit::Function(returns),
            is_loop: false,
            calls: true,
            assigns: true,
        };
        let input = Variable { name: "x", of: Type::Number, is_mutable: false, branch: 0 };
        let is_mistaken = random.u32(..100) < MISTAKEN;
        let mut writer = Writer {
            random,
            scopes: vec![vec![input]],
            place,
            branches: 0,
            left: forms,
            errs: is_mistaken,
            items: 0,
            uses: BTreeSet::new(),
        };
        let body = writer.body();
        Written {
            name: format!("p{seed}"),
            body,
            returns,
            is_mistaken,
            setting: Setting::Usual,
            uses: writer.uses,
        }
    }
}
