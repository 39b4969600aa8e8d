//! Runs the programs of one executable in several ways: as plain Rust, distributed, with late and duplicate
//! events, and with two random faults.

use std::{
    collections::{BTreeMap, HashMap},
    fmt::Debug,
    hint::black_box,
    marker::PhantomData,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        RwLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use futures_util::{TryStreamExt as _, future::LocalBoxFuture, stream::FuturesUnordered};
use jointlambda::{
    RunError, Topic, Workflow,
    private::{Args, Code, Copies, Definition, Encoded, Fault, Machine, Shapes, Travel, Var, var},
};
use jointlambda_lock::{File, Input, Move, Recipe};
use jointlambda_runtime::untyped::{AnyOutput, AnyWorkflow};
use jointlambda_testing::{Attempt, Conditions};
use jointlambda_testkit::fault::{Action, Operation, Schedule};

use crate::{
    given::{Range, Ticket, take_calls},
    repairs,
};

/// The inputs that each workflow runs on.
const INPUTS: [u64; 4] = [0, 1, 4, 7];

type Plain<T> = fn(u64) -> LocalBoxFuture<'static, T>;

/// A workflow, split into its parts, so that the code that runs it is compiled once and not for each
/// workflow.
pub struct Program {
    name: &'static str,
    definition: fn() -> &'static Definition,
    code: fn() -> &'static Code,
    shapes: fn(&mut Shapes),
    plain: Either,
    /// The same source, compiled without the macros.
    oracle: Option<Either>,
}

/// The plain function, by what it returns.
#[derive(Clone, Copy)]
enum Either {
    Text(Plain<String>),
    Result(Plain<Result<String, String>>),
}

impl Program {
    /// A workflow that returns a text.
    pub const fn of_text<W: Workflow<Input = u64, Output = String>>(name: &'static str) -> Self {
        Self::new::<W>(name, Either::Text(W::plain))
    }

    /// A workflow that may return an `Err`.
    pub const fn of_result<W>(name: &'static str) -> Self
    where
        W: Workflow<Input = u64, Output = Result<String, String>>,
    {
        Self::new::<W>(name, Either::Result(W::plain))
    }

    /// Compares the workflow with another function than its own direct call.
    #[must_use]
    pub const fn meaning(self, meant: Plain<Result<String, String>>) -> Self {
        Program { plain: Either::Result(meant), ..self }
    }

    /// Also compares the direct call with a function that returns a text.
    #[must_use]
    pub const fn with_text_oracle(self, oracle: Plain<String>) -> Self {
        Program { oracle: Some(Either::Text(oracle)), ..self }
    }

    /// The same for one that may return an `Err`.
    #[must_use]
    pub const fn with_result_oracle(self, oracle: Plain<Result<String, String>>) -> Self {
        Program { oracle: Some(Either::Result(oracle)), ..self }
    }

    const fn new<W: Workflow>(name: &'static str, plain: Either) -> Self {
        Program { name, definition: W::definition, code: W::code, shapes: W::shapes, plain, oracle: None }
    }
}

/// The running program. There is only one at a time.
static CURRENT: RwLock<Option<&'static Program>> = RwLock::new(None);

fn current() -> &'static Program {
    CURRENT.read().ok().and_then(|program| *program).expect("a program runs")
}

/// Whether the oracle stands in for the direct call.
static ASKS_ORACLE: AtomicBool = AtomicBool::new(false);

fn plain_function() -> Either {
    current().oracle.filter(|_| ASKS_ORACLE.load(Relaxed)).unwrap_or(current().plain)
}

/// The workflow of the running program.
struct Current<T>(PhantomData<fn() -> T>);

/// The return types of workflows.
trait Returned: Travel + Debug {
    fn plain(input: u64) -> LocalBoxFuture<'static, Self>;
}

impl Returned for String {
    fn plain(input: u64) -> LocalBoxFuture<'static, Self> {
        let Either::Text(plain) = plain_function() else { unreachable!("it returns a text") };
        plain(input)
    }
}

impl Returned for Result<String, String> {
    fn plain(input: u64) -> LocalBoxFuture<'static, Self> {
        let Either::Result(plain) = plain_function() else { unreachable!("it returns a `Result`") };
        plain(input)
    }
}

impl<T: Returned> Workflow for Current<T> {
    type Input = u64;
    type Output = T;
    fn definition() -> &'static Definition {
        (current().definition)()
    }
    fn shapes(shapes: &mut Shapes) {
        (current().shapes)(shapes);
    }
    fn code() -> &'static Code {
        (current().code)()
    }
    fn plain(input: u64) -> LocalBoxFuture<'static, T> {
        T::plain(input)
    }
}

/// The result of a run. `None` if it panics or fails.
type Outcome = Option<String>;

/// Runs all programs, beginning with the number in the first argument. Prints the number of each before it
/// runs. Prints a line for each program that differs: its number, the input, how it was run, and the results
/// of the direct call and of the distributed one.
pub fn main(programs: &'static [Program]) {
    // Some programs panic on purpose, also in the direct call.
    std::panic::set_hook(Box::new(|_| ()));
    let first = std::env::args().nth(1).and_then(|number| number.parse().ok()).unwrap_or(0);
    for (number, program) in programs.iter().enumerate().skip(first) {
        println!("{number}");
        *CURRENT.write().expect("no program panics while it is held") = Some(program);
        let mut random = fastrand::Rng::with_seed(program.name.bytes().map(u64::from).sum());
        let difference = INPUTS.iter().find_map(|&input| {
            let differs = match program.plain {
                Either::Text(_) => differs::<String>(input, &mut random),
                Either::Result(_) => differs::<Result<String, String>>(input, &mut random),
            };
            differs.err().map(|how| format!("{number}\t{input}\t{how}"))
        });
        if let Some(difference) = difference {
            println!("{}", difference.replace('\n', " "));
        }
    }
}

/// Records a program that has a lock file twice, under two hashes. Each site and variable must find itself again.
fn check_lock(workflow: AnyWorkflow) -> Result<(), Box<dyn std::error::Error>> {
    let (Some(described), mut file) = (workflow.described(), File::default()) else { return Ok(()) };
    described.record(&mut file, false)?;
    (file.current, file.versions[0].hash) = Default::default();
    described.record(&mut file, true)?;
    let file: File = file.to_string().parse()?;
    for (at, site) in file.versions[0].sites.iter().enumerate() {
        let plan = Move::new(&file, &[], 0)
            .ok_or("the file is empty")?
            .plan(at)
            .map_err(|refusal| refusal.to_string())?;
        let is_copied = |(recipe, (_, index)): (&Recipe, &(String, u16))| matches!(recipe, Recipe::Same(Input::Variable(old)) if old == index);
        if plan.to != at || !plan.variables.iter().zip(&site.keeps).all(is_copied) {
            return Err(format!("{site:?} moves by {plan:?}").into());
        }
    }
    Ok(())
}

/// Compares distributed runs with the plain one. Fails with a description of the first run that differs.
fn differs<T: Returned>(input: u64, random: &mut fastrand::Rng) -> Result<(), String> {
    check_lock(AnyWorkflow::of::<Current<T>>()).map_err(|why| format!("lock\t{why}\t"))?;
    take_calls();
    // Tickets for texts are never answered.
    let still = Conditions::default().answer("1s", 7_u64).answer("5h", true).deadline("9000 days");
    let topics = [Topic::named("inbox"), Topic::named("notes")];
    let topics = topics.iter().take((current().code)().links.topics.len());
    let messages = topics.flat_map(|topic| (1..=5_u64).map(move |message| (topic, message)));
    let still = messages.fold(still, |still, (topic, message)| still.send("0s", topic, message));
    // Tests each program in one of two ways: as it is deployed, or with an event for each call.
    let still = if random.bool() { still } else { still.without_fusion() };
    let call = |asks_oracle| {
        ASKS_ORACLE.store(asks_oracle, Relaxed);
        let output = catch_unwind(AssertUnwindSafe(|| still.plain::<Current<T>>(input))).ok();
        (output.map(|output| format!("{output:?}")), take_calls())
    };
    let (of_oracle, direct) = (call(true), call(false));
    if of_oracle != direct {
        return Err(format!("without the macros, and the direct call\t{of_oracle:?}\t{direct:?}"));
    }

    let (plain, mut called) = direct;
    let mut compare = |how: &str, schedule: &Schedule, conditions: &Conditions| {
        let attempt = catch_unwind(AssertUnwindSafe(|| attempt::<T>(input, schedule, conditions)));
        match attempt.unwrap_or_else(|_| Err("the runtime panicked".to_owned())) {
            Ok((outcome, operations)) if outcome == plain => {
                let mut calls = take_calls();
                if how != CALM {
                    // A call may run again if its event is delivered twice.
                    called.dedup();
                    calls.dedup();
                }
                // If a panic ends the run, the calls beside it may have begun or not.
                match plain.is_none() || calls == called {
                    true => Ok(operations),
                    false => Err(format!("{how}\tcalls {called:?}\t{calls:?}")),
                }
            }
            Ok((outcome, _)) => Err(format!("{how}\t{plain:?}\t{outcome:?}")),
            Err(why) => Err(format!("{how}\t{plain:?}\t{why}")),
        }
    };
    let fault_free = compare(CALM, &Schedule::default(), &still)?;
    let restless = still.clone().latencies().duplicates(30);
    compare("late and twice", &Schedule::default(), &restless)?;
    // A failing run uses up all deliveries of an event, and a fault would take one more.
    for _ in 0..if plain.is_some() { 2 } else { 0 } {
        let mut faults = [0; 2].map(|_| {
            let number = random.usize(..fault_free.len());
            let actions = Action::at(fault_free[number]);
            (number as u64, actions[random.usize(..actions.len())])
        });
        faults.sort_by_key(|(number, _)| *number);
        let schedule = Schedule(faults.to_vec());
        compare(&schedule.to_string(), &schedule, &still)?;
    }
    let shown = |output: AnyOutput| format!("{:?}", output.decode::<T>());
    if input == INPUTS[2] { repairs::check(AnyWorkflow::of::<Current<T>>(), input, &shown) } else { Ok(()) }
}

/// What the guide says of `try_join_all`, written without jointlambda.
pub async fn until_first_err<T, E>(
    futures: impl IntoIterator<Item: Future<Output = Result<T, E>>>,
) -> Result<Vec<T>, E> {
    let numbered = futures.into_iter().enumerate().map(|(at, future)| async move { Ok((at, future.await?)) });
    let values: BTreeMap<usize, T> = FuturesUnordered::from_iter(numbered).try_collect().await?;
    Ok(values.into_values().collect())
}

/// The name of a run without faults.
const CALM: &str = "in order";

/// Runs the current program once.
fn attempt<T: Returned>(
    input: u64,
    schedule: &Schedule,
    conditions: &Conditions,
) -> Result<(Outcome, Vec<Operation>), String> {
    let Attempt { ended, operations, .. } = conditions.attempt::<Current<T>>(input, schedule)?;
    match ended {
        Ok(output) => Ok((Some(format!("{output:?}")), operations)),
        Err(RunError::Failed(_)) => Ok((None, operations)),
        Err(error) => Err(error.to_string()),
    }
}

/// Makes rustc compile the code for common types here, once. All programs link to it.
pub fn instances() {
    fn of<T: Travel>() {
        type Kept<T> = fn(&mut Machine, &Var<'_, T>, &T) -> Result<(), Fault>;
        type Taken<T> = fn(&mut Machine, &Var<'_, T>) -> Result<T, Fault>;
        type Passed<T> = fn(&mut Machine, &Var<'_, T>, T);
        type Had<T> = fn(&mut Machine) -> Result<T, Fault>;
        black_box(var::<T, _>(&Copies::default(), 0));
        black_box((Machine::keep::<T> as Kept<T>, Machine::take::<T> as Taken<T>));
        black_box((Machine::pass::<T> as Passed<T>, Machine::outcome::<T> as Had<T>));
    }
    fn arguments<T: Travel>() {
        black_box(Args::<T>::encoded as fn(&Args<T>) -> _);
        black_box(Encoded::<'static, T>::decoded as fn(&Encoded<'static, T>) -> _);
    }
    arguments::<(u64,)>();
    arguments::<(u64, u64)>();
    arguments::<(String,)>();
    arguments::<(Vec<Ticket>,)>();
    arguments::<(Option<Option<u64>>,)>();
    of::<u64>();
    of::<Result<String, String>>();
    of::<Range<u64>>();
    of::<usize>();
    of::<bool>();
    of::<String>();
    of::<(u64, u64)>();
    of::<Option<u64>>();
    of::<Option<Option<u64>>>();
    of::<Vec<u64>>();
    of::<Vec<Option<()>>>();
    of::<Result<u64, String>>();
    of::<Result<(), String>>();
    of::<Result<Option<u64>, String>>();
    of::<BTreeMap<String, u64>>();
    of::<HashMap<u64, i8>>();
}
