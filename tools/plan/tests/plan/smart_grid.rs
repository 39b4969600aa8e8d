//! The plans of a published benchmark. Trying all 131,072 plans gave the expected numbers.

#[path = "../../examples/plan_speed/smart_grid.rs"]
mod grid;

use jointlambda_plan::problem::Point;

/// Milliseconds, and US dollars for 1,000 runs.
fn figures(at: Point) -> (f64, f64) {
    ((at.time_ms() * 100.0).round() / 100.0, (at.usd() * 1e6).round() / 1e3)
}

#[test]
fn the_whole_front_of_the_smart_grid_is_found() {
    let problem = grid::problem();
    let on_one = |cloud| figures(problem.evaluate(&[cloud; 17]));
    assert_eq!([on_one(0), on_one(1)], [(28_834.7, 0.689), (31_264.0, 0.193)]);
    let solution = problem.solve(&[0; 17]);
    assert_eq!((solution.error, &solution.held[..]), (0.0, &[][..]));
    assert_eq!(solution.front.len(), 22);
    assert_eq!(figures(solution.front[0].at), (22_412.74, 0.433));
    let cheapest_within = |ms: f64| {
        let found = solution.front.iter().rev().find(|choice| choice.at.time_ms() <= ms);
        figures(found.expect("there is one").at).1
    };
    assert_eq!([24e3, 26e3, 28e3].map(cheapest_within), [0.351, 0.287, 0.245]);
    for choice in &solution.front {
        assert_eq!(problem.evaluate(&choice.chosen), choice.at);
    }
}

#[test]
fn a_single_cut_is_slower() {
    // One cloud up to some function outside of the branches, and the other cloud after it.
    let problem = grid::problem();
    let order = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 13, 14, 15, 12, 16, 17];
    let cut = |(at, first): (usize, usize)| {
        let mut chosen = [1 - first; 17];
        order[..at].iter().for_each(|number| chosen[number - 1] = first);
        problem.evaluate(&chosen)
    };
    let cuts = [0, 1, 2, 3, 15, 16].into_iter().flat_map(|at| [(at, 0), (at, 1)]);
    let best = cuts.map(cut).min().expect("there are some");
    assert_eq!(figures(best), (28_106.21, 0.634));
}
