//! Holds the report of `graph --data` to the bytes that embedded clouds store, are sent, and read.

mod lossy;
mod workflows;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use jointlambda::{Options, Status, Workflow};
use jointlambda_graph::data::{
    self,
    Cause::{self, Deltas, EmptyList, Failover, Plan, Redrive, Retry, RunRow, Size, Timing},
    Held, Settings,
};
use jointlambda_local::{
    CloudConfig, LocalClouds,
    embedded::{add_children, config_of},
    virtual_time,
};
use jointlambda_quorum::Quorum;
use jointlambda_runtime::{
    Client, Runtime,
    backend::{Backend, SWEEPER},
    definition::Definition,
    sweep_all,
    untyped::{AnyInput, AnyWorkflow},
};
use jointlambda_settings::{Placement, StateAt};
use jointlambda_testkit::{
    fault::Link,
    layer::{self, Received},
};
use jointlambda_trials::{
    quorum::TICKETS,
    recorder::{Recorder, Seen},
};

use self::{lossy::Lossy, workflows::*};

const STORES: [&str; 3] = ["HOME", "B", "SPARE"];

/// Each workflow, with the number of its sentinels. One that no cloud sees is missed, for example if it were compressed.
fn workflows() -> [(AnyWorkflow, usize); 9] {
    fn of<W: Workflow>(sentinels: usize) -> (AnyWorkflow, usize) {
        (AnyWorkflow::of::<W>(), sentinels)
    }
    [
        of::<Sequence>(8),
        of::<Choices>(6),
        of::<Joined>(6),
        of::<Mapped>(5),
        of::<Bounded>(4),
        of::<Waiting>(7),
        of::<Caught>(8),
        of::<Indirect>(5),
        of::<Parent>(4),
    ]
}

#[test]
fn without_faults_each_value_is_exactly_where_the_report_says() {
    for (workflow, sentinels) in workflows() {
        let mut seen = Trial::default().seen(workflow);
        // The report covers all paths, also those after an `Err` and after a caught failure.
        for (name, clouds) in (Trial { fails: true, runs: 1, ..Trial::default() }).seen(workflow) {
            seen.entry(name).or_default().extend(clouds);
        }
        assert_exact(workflow, &Settings::default(), &seen);
        assert_eq!(seen.len(), sentinels, "{}: {seen:?}", workflow.definition.name);
    }
}

#[test]
fn failover_reaches_only_the_clouds_that_the_report_adds_for_it() {
    let trial = Trial { is_a_down: true, ..Trial::default() };
    assert!(trial.check_all(&[Failover, Timing]).contains(&Failover));
}

#[test]
fn a_long_pause_between_attempts_stores_the_call_at_home() {
    let trial = Trial { fails: true, ..Trial::default() };
    assert_eq!(trial.check(AnyWorkflow::of::<Retrying>(), &[Retry]), [Retry].into());
}

#[test]
fn a_plan_stays_within_the_report_and_is_exact_once_it_is_in_the_settings() {
    for workflow in [AnyWorkflow::of::<Sequence>(), AnyWorkflow::of::<Joined>()] {
        let fan_ins = workflow.definition.nodes.iter().filter(|node| node.name == "join");
        let placement = Placement {
            functions: [("on_b".to_owned(), "OTHER".to_owned())].into(),
            fan_ins: fan_ins.map(|node| (node.name.to_owned(), "HOME".to_owned())).collect(),
            ..Placement::default()
        };
        let placed = workflow.definition.placed(&placement).unwrap();
        let trial = Trial { placed: Some(placed), ..Trial::default() };
        assert_eq!(trial.check(workflow, &[Plan]), [Plan].into());
        assert_exact(
            workflow,
            &Settings { placed: vec![placed], ..Settings::default() },
            &trial.seen(workflow),
        );
    }
}

#[test]
fn with_the_state_at_home_the_report_is_exact_and_covers_each_further_cause() {
    let trial = Trial { state: StateAt::Home, ..Trial::default() };
    for workflow in [AnyWorkflow::of::<Sequence>(), AnyWorkflow::of::<Joined>(), AnyWorkflow::of::<Parent>()]
    {
        assert_exact(workflow, &trial.settings(workflow), &trial.seen(workflow));
    }

    Trial { is_a_down: true, ..trial }.check_all(&[Failover, Timing]);
    Trial { repeats: 20_000, runs: 1, ..trial }.check_all(&[Size, Timing, RunRow]);
    Trial { runs: 2, ..trial }.check(AnyWorkflow::of::<Wide>(), &[Size, EmptyList]);
}

#[test]
fn a_quorum_has_values_on_two_stores_and_on_the_spare_when_one_is_down() {
    let trial = Trial { has_quorum: true, ..Trial::default() };
    for workflow in [AnyWorkflow::of::<Sequence>(), AnyWorkflow::of::<Joined>(), AnyWorkflow::of::<Parent>()]
    {
        assert_exact(workflow, &trial.settings(workflow), &trial.seen(workflow));
    }
    trial.check_all(&[Timing]);
    assert!(
        Trial { is_store_down: true, ..trial }.check_all(&[Cause::Quorum, Timing]).contains(&Cause::Quorum)
    );
}

#[test]
fn large_values_stay_within_the_report_also_as_objects_and_deltas() {
    for deltas in [false, true] {
        let trial = Trial { repeats: 20_000, runs: 2, deltas, ..Trial::default() };
        trial.check_all(&[Size, Timing, RunRow, Deltas]);
        // No row has room for it, so the recorder has found it in objects.
        assert_eq!(trial.seen(AnyWorkflow::of::<Sequence>())["passed"].len(), 2);
    }
    let trial = Trial { repeats: 200, ..Trial::default() };
    assert!(!trial.seen(AnyWorkflow::of::<Waiting>())["kept"].contains("FIRST"));
}

#[test]
fn relays_empty_lists_and_races_reach_the_further_clouds_that_the_report_names() {
    let trial = Trial { runs: 2, ..Trial::default() };
    assert_eq!(trial.check(AnyWorkflow::of::<Wide>(), &[Size, EmptyList]), [Size, EmptyList].into());
    assert_eq!(Trial::default().check(AnyWorkflow::of::<Racing>(), &[Timing]), [Timing].into());
}

#[test]
fn limits_streams_and_cleanups_reach_the_further_clouds_that_the_report_names() {
    for (workflow, cause) in [
        (AnyWorkflow::of::<Queueing>(), Cause::Limit),
        (AnyWorkflow::of::<Streaming>(), Cause::Stream),
        (AnyWorkflow::of::<Compensated>(), Cause::Failure),
    ] {
        let trial = Trial { fails: true, ..Trial::default() };
        assert_eq!(trial.check(workflow, &[cause]), [cause].into(), "{}", workflow.definition.name);
    }
}

#[test]
fn slow_functions_duplicates_lost_responses_and_redrives_stay_within_the_report() {
    let stormy = Trial { lost_percent: 20, longest_ms: 200, ..Trial::default() };
    assert_eq!(stormy.check_all(&[Failover, Timing, RunRow]), [Failover, Timing, RunRow].into());
    assert!(
        Trial { redrives: true, ..stormy }.check_all(&[Failover, Timing, RunRow, Redrive]).contains(&Redrive)
    );
}

#[test]
fn a_sweeper_reads_what_its_cloud_does_not_hold() {
    let (waiting, settings) = (AnyWorkflow::of::<Waiting>(), Settings::default());
    let seen = Trial { sweeper_on: Some("FIRST"), ..Trial::default() }.seen(waiting);
    assert!(
        seen["gone"].contains("FIRST")
            && !row(&data::report(waiting, &settings), "gone").on.contains("FIRST")
    );
    assert!(data::sweepers(waiting, &settings).contains("FIRST"));
}

#[test]
fn the_text_names_a_fan_out_as_the_source_does_and_warns_of_senders() {
    let text = |workflow| data::render(workflow, &Settings::default());
    let [mapped, waiting] = [AnyWorkflow::of::<Mapped>(), AnyWorkflow::of::<Waiting>()].map(text);
    assert!(mapped.contains("the result of fan_out "), "{mapped}");
    assert_eq!([mapped, waiting].map(|text| text.contains("A run that sends a message")), [false, true]);
}

#[test]
fn the_waits_of_a_select_have_the_lines_of_their_arms() {
    let report = data::report(AnyWorkflow::of::<Selecting>(), &Settings::default());
    let line =
        |start| report.iter().find(|value| value.name.starts_with(start)).unwrap().source_line.unwrap();
    assert_eq!(
        [line("the message at"), line("the signal at")],
        [1, 2].map(|arm| line("the result of select") + arm)
    );
}

fn assert_exact(workflow: AnyWorkflow, settings: &Settings, seen: &Seen) {
    let report = data::report(workflow, settings);
    let wrong: Vec<_> = seen.iter().filter(|(name, clouds)| row(&report, name).on != **clouds).collect();
    assert!(wrong.is_empty(), "seen: {wrong:?}\n{}", data::render(workflow, settings));
}

fn row<'r>(report: &'r [Held], name: &str) -> &'r Held {
    let name =
        if name == "secret" && report.iter().all(|value| value.name != name) { "_secret" } else { name };
    report.iter().find(|value| value.name == name).unwrap_or_else(|| panic!("the report has no `{name}`"))
}

/// The conditions of some runs.
#[derive(Clone, Copy)]
struct Trial {
    runs: u64,
    repeats: usize,
    longest_ms: u64,
    fails: bool,
    is_a_down: bool,
    lost_percent: u8,
    redrives: bool,
    deltas: bool,
    placed: Option<&'static Definition>,
    state: StateAt,
    has_quorum: bool,
    is_store_down: bool,
    /// The cloud that the reads of the sweeper count for. Otherwise they are left out, like those of the client.
    sweeper_on: Option<&'static str>,
}

impl Default for Trial {
    fn default() -> Self {
        Trial {
            runs: 8,
            repeats: 1,
            longest_ms: 15,
            fails: false,
            is_a_down: false,
            lost_percent: 0,
            redrives: false,
            deltas: false,
            placed: None,
            state: StateAt::Placed,
            has_quorum: false,
            is_store_down: false,
            sweeper_on: None,
        }
    }
}

impl Trial {
    fn settings(self, workflow: AnyWorkflow) -> Settings {
        let quorum = STORES.iter().filter(|_| self.has_quorum).map(|&store| store.to_owned()).collect();
        Settings { quorum, deltas: self.deltas, placed: self.with_state(workflow), ..Settings::default() }
    }

    /// The workflow and its descendants, with the state of the trial.
    fn with_state(self, workflow: AnyWorkflow) -> Vec<&'static Definition> {
        let placement = Placement { state: self.state, ..Placement::default() };
        workflow.family().iter().map(|one| one.definition.placed(&placement).unwrap()).collect()
    }

    /// Checks that the report names each cloud that has seen a sentinel, for one of the `possible` causes if it is a further
    /// one. Returns the causes that were needed.
    fn check(self, workflow: AnyWorkflow, possible: &[Cause]) -> BTreeSet<Cause> {
        let (settings, mut needed) = (self.settings(workflow), BTreeSet::new());
        let report = data::report(workflow, &settings);
        for (name, clouds) in self.seen(workflow) {
            let Held { on, also, .. } = row(&report, &name);
            for cloud in clouds.difference(on) {
                let cause =
                    possible.iter().find(|cause| also.get(cloud).is_some_and(|all| all.contains(cause)));
                needed.insert(*cause.unwrap_or_else(|| {
                    panic!("`{name}` is on {cloud}\n{}", data::render(workflow, &settings))
                }));
            }
        }
        needed
    }

    fn check_all(self, possible: &[Cause]) -> BTreeSet<Cause> {
        let others =
            [AnyWorkflow::of::<Racing>(), AnyWorkflow::of::<Retrying>(), AnyWorkflow::of::<Gathering>()];
        let all = workflows().map(|(workflow, _)| workflow).into_iter().chain(others);
        all.flat_map(|workflow| self.check(workflow, possible)).collect()
    }

    fn seen(self, workflow: AnyWorkflow) -> Seen {
        let seen = Arc::new(Mutex::default());
        REPEATS.set(self.repeats);
        LONGEST_MS.set(self.longest_ms);
        FAILS.set(self.fails);
        for seed in 0..self.runs {
            fastrand::seed(seed);
            virtual_time(seed, Box::pin(self.run(workflow, seed, &seen)));
        }
        seen.lock().unwrap().clone()
    }

    async fn run(self, workflow: AnyWorkflow, seed: u64, seen: &Arc<Mutex<Seen>>) {
        let mut options = if self.deltas { Options::default().stores_deltas() } else { Options::default() };
        let family = self.with_state(workflow);
        options = options.placed(self.placed.unwrap_or(family[0]));
        for child in &family[1..] {
            options = options.child(child, None);
        }

        let mut config = config_of(options.placement_of(workflow));
        add_children(workflow, &mut config);
        config.clouds.iter_mut().for_each(|cloud| cloud.duplicate_percent = self.lost_percent);
        let own = config.clouds.len();
        config.clouds.push(CloudConfig::aws("SPARE"));
        let clouds = LocalClouds::new(config).unwrap();
        let a = workflow.definition.clouds.iter().position(|cloud| cloud.name == "A").unwrap();
        clouds.set_available(a, !self.is_a_down);
        let stores =
            |all: &[Backend]| STORES.map(|name| all.iter().find(|one| &*one.name == name).unwrap().clone());
        if self.has_quorum {
            Quorum::new("quorum", stores(&clouds.backends()), None).init().await.unwrap();
        }
        let backends = |from: Option<&str>, lost_percent| {
            let recorder = |_| Recorder { seen: seen.clone(), from: from.map(str::to_owned) };
            let all = layer::over_all(layer::over_all(clouds.backends(), recorder), |_| Lossy(lost_percent));
            if !self.has_quorum {
                return all[..own].to_vec();
            }
            let mut stores = stores(&all);
            if self.is_store_down {
                stores[0] = Link::before(stores[0].clone(), |_| Link::Down);
            }
            Quorum::new("quorum", stores, None).behind(&all[..own])
        };
        for (at, cloud) in workflow.definition.clouds.iter().enumerate() {
            let runtime =
                |from| Runtime::of(workflow, backends(from, self.lost_percent).into(), options.clone());
            let [functions, sweeper] =
                [Some(cloud.name), None].map(|from| runtime(from).on(at).with_children());
            let route = move |event: Received| {
                let handler = if event.function.contains(SWEEPER) { &sweeper } else { &functions };
                event.pass_to(handler.clone())
            };
            clouds.serve(at, layer::handler(route));
        }
        let sweepers = Runtime::of(workflow, backends(self.sweeper_on, 0).into(), options.clone())
            .on(workflow.definition.home)
            .family();
        let client = Client::of(workflow, backends(None, 0), options);

        let input = AnyInput::of((mark("secret"), seed.is_multiple_of(2)));
        let mut run = client.start_any("key", input).await.unwrap();
        if self.redrives {
            tokio::time::sleep(Duration::from_millis(50 * seed)).await;
            if client.cancel(&run).await.is_ok() {
                run = client.redrive(&run).await.unwrap_or(run);
            }
        }
        let pause = Duration::from_secs(120);
        for round in 0.. {
            tokio::time::sleep(pause).await;
            if client.status(&run).await.unwrap() != Status::Running {
                break;
            }
            assert!(round < 200, "`{}` does not end", workflow.definition.name);
            // What a run waits for comes late, because an early signal or message is read by a further function.
            let tickets = TICKETS.take();
            for ticket in &tickets {
                _ = client.signal(ticket, "«signal»".to_owned()).await;
            }
            if round == 20 && workflow.topics().next().is_some() {
                client.send_json("key", "notes", "id", "\"«the message at message»\"").await.unwrap();
            }
            sweep_all(&sweepers, pause, None).await.unwrap();
        }
        // A cleanup starts after the end of its run.
        for _ in 0..3 {
            tokio::time::sleep(pause).await;
            sweep_all(&sweepers, pause, None).await.unwrap();
        }
        clouds.idle().await;
    }
}
