//! Compares the search with trying all plans, on random workflows.

#[path = "../../examples/plan_speed/outlines.rs"]
mod outlines;

use fastrand::Rng;
use jointlambda_plan::{
    Figure, Inputs, Latency, Place, Planner, Seat, Took, allowed,
    problem::{Factor, Point, Problem, Term, Variable},
};
use jointlambda_runtime::definition::{CloudDef, CloudIndex, Definition, FunctionDef, NodeDef, NodeKind};
use outlines::{Size, inputs, workflow};

const WORKFLOWS: u64 = 10_000;
/// The largest number of plans that are tried for one workflow.
const MOST_PLANS: usize = 3_000;

/// A small workflow that calls some functions at several places.
fn small(seed: u64) -> (Rng, Definition) {
    let mut rng = Rng::with_seed(seed);
    let size = Size {
        functions: rng.usize(1..=8),
        clouds: rng.usize(1..=4),
        calls: rng.usize(1..=12),
        forks: rng.usize(0..=2),
        again_percent: 50,
        choices_percent: 15,
    };
    let definition = workflow(&mut rng, size);
    (rng, definition)
}

fn everywhere(definition: &Definition) -> Vec<CloudIndex> {
    (0..definition.clouds.len()).map(Into::into).collect()
}

fn planner(definition: &Definition, inputs: Inputs) -> Planner<'_> {
    Planner::new(definition, inputs, allowed(definition, &everywhere(definition)).expect("any cloud will do"))
}

/// Gives up to three times with other memory sizes.
fn add_sizes(rng: &mut Rng, definition: &Definition, inputs: &mut Inputs) {
    for _ in 0..rng.usize(..=3) {
        let (function, cloud) =
            (rng.usize(..definition.functions.len()), rng.usize(..definition.clouds.len()));
        let place = Place::sized(&definition.functions[function], cloud.into(), 128 << rng.u32(..6));
        let took = Took { mean_ms: Figure::declared(rng.f64() * 500.0), deviation_ms: 0.0 };
        inputs.set_took(function.into(), place, took);
    }
}

/// The Pareto-optimal points, found by trying all choices.
fn tried(problem: &Problem) -> Vec<Point> {
    let count: usize = problem.options.iter().product();
    let mut chosen = vec![0; problem.options.len()];
    let mut points = Vec::with_capacity(count);
    for _ in 0..count {
        points.push(problem.evaluate(&chosen));
        for (option, options) in chosen.iter_mut().zip(&problem.options) {
            *option = (*option + 1) % options;
            if *option > 0 {
                break;
            }
        }
    }
    points.sort_unstable();
    let mut cheapest = u64::MAX;
    points.retain(|point| {
        let is_on_front = point.pico_usd < cheapest;
        cheapest = cheapest.min(point.pico_usd);
        is_on_front
    });
    points
}

#[test]
fn the_front_is_that_of_trying_everything() {
    let (mut compared, mut seed, mut largest, mut resized) = (0, 0, 0, 0);
    while compared < WORKFLOWS {
        seed += 1;
        let (mut rng, definition) = small(seed);
        let mut inputs = inputs(&mut rng, &definition);
        add_sizes(&mut rng, &definition, &mut inputs);
        let planner = planner(&definition, inputs);
        let problem = planner.problem();
        if problem.options.iter().product::<usize>() > MOST_PLANS {
            continue;
        }
        compared += 1;
        let front = planner.front();
        let found: Vec<_> = front.plans.iter().map(|plan| plan.at).collect();
        assert_eq!(found, tried(problem), "workflow {seed}");
        assert_eq!((front.error, front.held.len()), (0.0, 0), "workflow {seed}");
        largest = largest.max(found.len());
        let mut seats = front.plans.iter().flat_map(|plan| &plan.seats);
        resized += u64::from(seats.any(|(_, place)| place.memory_mb.is_some()));
    }
    assert!(resized > WORKFLOWS / 10, "memory sizes matter: {resized}");
    assert!(largest > 10, "the fronts are of some size: {largest}");
}

#[test]
fn one_more_cloud_never_makes_a_plan_worse() {
    for seed in 0..1_000 {
        let (mut rng, definition) = small(seed);
        let inputs = inputs(&mut rng, &definition);
        let more = allowed(&definition, &everywhere(&definition)).expect("any cloud will do");
        let mut fewer = more.clone();
        let function = rng.usize(..fewer.len());
        if fewer[function].len() > 1 {
            let left_out = rng.usize(..fewer[function].len());
            fewer[function].remove(left_out);
        }
        let [more, fewer] =
            [more, fewer].map(|allowed| Planner::new(&definition, inputs.clone(), allowed).front());
        for Point { time_ns, pico_usd } in fewer.plans.iter().map(|plan| plan.at) {
            let mut all = more.plans.iter().map(|plan| plan.at);
            assert!(all.any(|at| at.time_ns <= time_ns && at.pico_usd <= pico_usd), "workflow {seed}");
        }
    }
}

/// The same workflow with its clouds in another order. `order` has the new position of each.
fn renamed(definition: &Definition, order: &[usize]) -> Definition {
    let at = |cloud: CloudIndex| CloudIndex::from(order[usize::from(cloud)]);
    let mut clouds: Vec<_> = definition.clouds.iter().zip(order).collect();
    clouds.sort_by_key(|(_, order)| **order);
    let clouds = clouds.into_iter().map(|(cloud, _)| CloudDef { name: cloud.name, cloud: cloud.cloud });
    let functions =
        definition.functions.iter().map(|function| FunctionDef { on: at(function.on), ..*function });
    let nodes = definition.nodes.iter().map(|node| NodeDef {
        kind: match node.kind {
            NodeKind::Join { home, branches, first, wait } => {
                NodeKind::Join { home: at(home), branches, first, wait }
            }
            NodeKind::Call { function, caught } => NodeKind::Call { function, caught },
        },
        ..*node
    });
    Definition {
        home: at(definition.home),
        clouds: Box::leak(clouds.collect::<Box<[_]>>()),
        functions: Box::leak(functions.collect::<Box<[_]>>()),
        nodes: Box::leak(nodes.collect::<Box<[_]>>()),
        ..*definition
    }
}

#[test]
fn plans_do_not_depend_on_the_order_of_the_clouds() {
    for seed in 0..1_000 {
        let (mut rng, definition) = small(seed);
        let own = inputs(&mut rng, &definition);
        let mut order: Vec<usize> = (0..definition.clouds.len()).collect();
        rng.shuffle(&mut order);
        let other = renamed(&definition, &order);
        let mut moved = own.clone();
        for (at, &to) in order.iter().enumerate() {
            moved.clouds[to] = own.clouds[at].clone();
            for (from, &moved_from) in order.iter().enumerate() {
                moved.clouds[to].latency_from[moved_from] = own.clouds[at].latency_from[from];
            }
            for (function, on) in own.functions.iter().enumerate() {
                moved.functions[function][to] = on[at];
            }
        }
        let (planner, moved) = (planner(&definition, own), self::planner(&other, moved));
        let (front, of_moved) = (planner.front(), moved.front());
        let points =
            |front: &jointlambda_plan::Front| front.plans.iter().map(|plan| plan.at).collect::<Vec<_>>();
        assert_eq!(points(&front), points(&of_moved), "workflow {seed}");
        for plan in &front.plans {
            let seats = plan
                .seats
                .iter()
                .map(|(seat, place)| (*seat, CloudIndex::from(order[usize::from(place.cloud)]).into()));
            let same = moved.with(&moved.present(), &seats.collect::<Vec<_>>()).expect("it may be there");
            assert_eq!(same.at, plan.at, "workflow {seed}");
        }
    }
}

#[test]
fn figures_that_are_none_break_nothing() {
    const FIGURES: [f64; 7] = [0.0, -1.0, f64::NAN, f64::INFINITY, f64::NEG_INFINITY, f64::MAX, 1e-300];
    for seed in 0..2_000 {
        let (mut rng, definition) = small(seed);
        let mut inputs = inputs(&mut rng, &definition);
        add_sizes(&mut rng, &definition, &mut inputs);
        let mut spoil = |figure: &mut f64| {
            if rng.u8(..3) == 0 {
                *figure = FIGURES[rng.usize(..FIGURES.len())];
            }
        };
        for took in inputs.functions.iter_mut().flatten().chain(inputs.resized.values_mut()) {
            spoil(&mut took.mean_ms.value);
            spoil(&mut took.deviation_ms);
        }
        for node in &mut inputs.nodes {
            spoil(&mut node.bytes.value);
            spoil(&mut node.waits_ms.value);
            node.per_run.iter_mut().for_each(|figure| spoil(&mut figure.value));
        }
        for Latency { invoke_ms, queue_ms, table_ms, .. } in
            inputs.clouds.iter_mut().flat_map(|cloud| &mut cloud.latency_from)
        {
            [invoke_ms, queue_ms, table_ms].into_iter().for_each(&mut spoil);
        }
        spoil(&mut inputs.branches);
        spoil(&mut inputs.turns);
        inputs.estimate(&definition);
        let planner = planner(&definition, inputs);
        assert!(!planner.front().plans.is_empty(), "workflow {seed}");
    }
}

#[test]
fn what_is_moved_says_what_that_does() {
    let (mut rng, definition) = (1..)
        .map(small)
        .find(|(_, definition)| definition.clouds.len() > 2 && definition.functions.len() > 4)
        .expect("one of them has");
    let mut inputs = inputs(&mut rng, &definition);
    inputs.functions.iter_mut().flatten().for_each(|took| took.mean_ms = Figure::declared(10.0));
    let planner = planner(&definition, inputs);
    let present = planner.present();
    let function = Seat::Function(0.into());
    let on = present.place_of(function).expect("it is somewhere");
    let elsewhere = everywhere(&definition)
        .into_iter()
        .map(Place::from)
        .find(|place| *place != on)
        .expect("there is another");
    let plan = planner.with(&present, &[(function, elsewhere)]).expect("it may be there");
    let moves = planner.moves(&present, &plan);
    assert_eq!(
        moves.iter().map(|one| (one.seat, one.from, one.to)).collect::<Vec<_>>(),
        [(function, on, elsewhere)]
    );
    assert!((moves[0].longer_ms - (plan.at.time_ms() - present.at.time_ms())).abs() < 1e-6);
    assert!((moves[0].dearer_usd - (plan.at.usd() - present.at.usd())).abs() < 1e-15);
}

/// A factor of these variables, each with two options and random points.
fn factor(rng: &mut Rng, scope: &[usize]) -> Term {
    let points =
        (0..1 << scope.len()).map(|_| Point { time_ns: rng.u64(..1 << 30), pico_usd: rng.u64(..1 << 30) });
    Term::Factor(Factor { scope: scope.iter().copied().map(Variable).collect(), points: points.collect() })
}

#[test]
fn where_everything_depends_on_everything_some_is_held_and_that_is_said() {
    const VARIABLES: usize = 16;
    let mut rng = Rng::with_seed(1);
    let pairs = (0..VARIABLES).flat_map(|one| (0..one).map(move |other| [one, other]));
    let term = Term::Sequence(pairs.map(|pair| factor(&mut rng, &pair)).collect());
    let problem = Problem { options: vec![2; VARIABLES], term };
    let present = vec![0; VARIABLES];
    let solution = problem.solve(&present);
    assert!(!solution.held.is_empty() && solution.held.len() < VARIABLES / 2, "{:?}", solution.held);
    let best = tried(&problem);
    for choice in &solution.front {
        assert_eq!(problem.evaluate(&choice.chosen), choice.at);
        assert!(best.iter().any(|at| at.time_ns <= choice.at.time_ns && at.pico_usd <= choice.at.pico_usd));
    }
    assert!(solution.front[0].at <= problem.evaluate(&present), "it is no worse than what there is");
}

#[test]
fn of_very_many_plans_some_are_left_out_and_that_is_said() {
    const VARIABLES: usize = 1_000;
    let mut rng = Rng::with_seed(1);
    let factors: Vec<_> = (0..VARIABLES).map(|one| factor(&mut rng, &[one])).collect();
    let problem = Problem { options: vec![2; VARIABLES], term: Term::Sequence(factors.clone()) };
    let solution = problem.solve(&[0; VARIABLES]);
    assert!(solution.error > 0.0 && solution.error < 0.05, "{}", solution.error);
    assert!((1_000..=10_000).contains(&solution.front.len()), "{}", solution.front.len());
    // The ends are known: the fastest option everywhere, and the cheapest option everywhere.
    let sum = |of: fn(&Point) -> u64| -> u64 {
        let least = |factor: &Term| match factor {
            Term::Factor(factor) => factor.points.iter().map(of).min().expect("there are two"),
            _ => unreachable!("they are factors"),
        };
        factors.iter().map(least).sum()
    };
    assert_eq!(solution.front[0].at.time_ns, sum(|point| point.time_ns));
    let cheapest = solution.front.last().expect("there is one").at.pico_usd;
    assert_eq!(cheapest, sum(|point| point.pico_usd));
}
