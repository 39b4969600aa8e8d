//! Replays a single schedule, in the form in which a failing test printed it.

use std::{fmt, str::FromStr, time::Duration};

use jointlambda::Workflow;
use jointlambda_runtime::error::Cause;
use jointlambda_testkit::fault::{Operation, Schedule};

/// The variable that names the schedule.
const VARIABLE: &str = "JOINTLAMBDA_SCHEDULE";

/// When a run is cancelled or redriven.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The run is cancelled once it has begun this operation.
    Begun(u64),
    /// The run is redriven this long after its failure, by `times` clients at once.
    Failed {
        /// In whole milliseconds.
        after: Duration,
        /// How many clients redrive it.
        times: usize,
    },
}

/// A schedule and its workflow. It may also say when the run is cancelled or redriven, and on which event the
/// platform gives up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replay {
    /// The name of the workflow.
    pub workflow: String,
    /// When the run is cancelled or redriven.
    pub moment: Option<Moment>,
    /// The event on which the platform gives up.
    pub given_up: Option<GivenUp>,
    /// The faults.
    pub schedule: Schedule,
}

impl Replay {
    /// A schedule of `W`.
    pub fn of<W: Workflow>(moment: Option<Moment>, schedule: &Schedule) -> Self {
        Replay::named(W::definition().name, moment, schedule)
    }

    pub(crate) fn named(workflow: &str, moment: Option<Moment>, schedule: &Schedule) -> Self {
        Replay { workflow: workflow.to_owned(), moment, given_up: None, schedule: schedule.clone() }
    }

    /// The schedules of `W` in the variable that `fit` this test. `None` if there are none.
    pub fn wanted<W: Workflow>(fit: impl Fn(&Replay) -> bool) -> Option<Vec<Replay>> {
        Replay::wanted_of(W::definition().name, &fit)
    }

    pub(crate) fn wanted_of(workflow: &str, fit: &dyn Fn(&Replay) -> bool) -> Option<Vec<Replay>> {
        let wanted: Replay = std::env::var(VARIABLE).ok()?.parse().expect(VARIABLE);
        let fits = wanted.workflow == workflow && fit(&wanted);
        Some(if fits { vec![wanted] } else { Vec::new() })
    }

    /// Prints the result. Panics if something went wrong.
    pub fn tell(&self, trial: Result<&[Operation], &String>) {
        match trial {
            Ok(operations) => {
                for (number, operation) in operations.iter().enumerate() {
                    let fault = self.schedule.0.iter().find(|(at, _)| *at == number as u64);
                    let fault = fault.map_or_else(String::new, |(_, action)| format!("  {action:?}"));
                    println!("{number:>5} {operation:?}{fault}");
                }
            }
            Err(why) => panic!("{self}: {why}"),
        }
    }
}

impl fmt::Display for Replay {
    /// Writes the form that [`FromStr`] reads. `chain 12:CrashAfter` is a direct call. In `chain@7
    /// 12:CrashAfter` the run is cancelled at operation 7. In `chain@40ms 12:CrashAfter` it is redriven 40 ms
    /// after its failure, and with `chain@40ms*2` by two clients at once. With `event1:GivenUpBefore@18`, the
    /// platform gives up on the run's second event.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.workflow)?;
        match self.moment {
            None => {}
            Some(Moment::Begun(at)) => write!(f, "@{at}")?,
            Some(Moment::Failed { after, times }) => {
                write!(f, "@{}ms", after.as_millis())?;
                if times != 1 {
                    write!(f, "*{times}")?;
                }
            }
        }
        if let Some(given_up) = self.given_up {
            write!(f, " {given_up}")?;
        }
        if self.schedule.0.is_empty() { Ok(()) } else { write!(f, " {}", self.schedule) }
    }
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        fn number<T: FromStr>(text: &str) -> Result<T, String> {
            text.parse().map_err(|_| format!("`{text}` is not a number"))
        }
        let (after, times) = text.split_once('*').unwrap_or((text, "1"));
        match after.strip_suffix("ms") {
            None => Ok(Moment::Begun(number(text)?)),
            Some(ms) => {
                Ok(Moment::Failed { after: Duration::from_millis(number(ms)?), times: number(times)? })
            }
        }
    }
}

impl FromStr for Replay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.split_whitespace().peekable();
        let name = parts.next().ok_or("no workflow is named")?;
        let (workflow, moment) = match name.split_once('@') {
            None => (name, None),
            Some((workflow, moment)) => (workflow, Some(moment.parse()?)),
        };
        let given_up = parts.next_if(|part| part.starts_with(GivenUp::PREFIX));
        let given_up = given_up.map(str::parse).transpose()?;
        let schedule = parts.collect::<Vec<_>>().join(" ").parse()?;
        Ok(Replay { workflow: workflow.to_owned(), moment, given_up, schedule })
    }
}

/// How far the deliveries of the event came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Died {
    /// No delivery did anything.
    Before,
    /// One delivery committed its instance, and then crashed.
    After,
}

/// The event on which the platform gives up, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GivenUp {
    /// The number of the event, in the order of the first deliveries.
    pub event: usize,
    /// How far its deliveries came.
    pub died: Died,
    /// The cause that the platform reports.
    pub cause: Cause,
    /// The operation that must have begun before.
    pub at: u64,
}

impl GivenUp {
    const PREFIX: &str = "event";
    const CAUSES: [Cause; 2] = [Cause::Call, Cause::Surroundings];

    /// How the cause is written. The usual cause, the call, is left out.
    fn cause(cause: Cause) -> &'static str {
        if cause == Cause::Call { "" } else { "ForSurroundings" }
    }
}

impl fmt::Display for GivenUp {
    /// Writes the form that [`FromStr`] reads: `event1:GivenUpBefore@18`,
    /// `event1:GivenUpAfterForSurroundings@7`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let GivenUp { event, died, cause, at } = self;
        write!(f, "{}{event}:GivenUp{died:?}{}@{at}", Self::PREFIX, Self::cause(*cause))
    }
}

impl FromStr for GivenUp {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let read = || {
            let (event, rest) = text.strip_prefix(Self::PREFIX)?.split_once(":GivenUp")?;
            let (how, at) = rest.split_once('@')?;
            let all = Died::ALL.into_iter().flat_map(|died| Self::CAUSES.map(|cause| (died, cause)));
            let (died, cause) =
                all.into_iter().find(|(died, cause)| format!("{died:?}{}", Self::cause(*cause)) == how)?;
            Some(GivenUp { event: event.parse().ok()?, died, cause, at: at.parse().ok()? })
        };
        read().ok_or_else(|| format!("`{text}` is not like event1:GivenUpBefore@18"))
    }
}

impl Died {
    /// Both cases.
    pub const ALL: [Died; 2] = [Died::Before, Died::After];
}
