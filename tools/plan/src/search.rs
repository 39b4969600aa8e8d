//! The exact search. It eliminates variables one at a time, each as soon as nothing else depends on it.
//!
//! A table keeps the result for the variables that are still open: for each combination of their options, the
//! front over all eliminated variables. More time or cost in one part never makes the total smaller, so a
//! point that is beaten there can be dropped. A workflow function is code without `goto`, so only few
//! variables are open at a time.
//!
//! The result is the same as that of trying every plan (`tests/plan/exact.rs`). But if too much depends on a few functions, the
//! planner tries those on other clouds one at a time, and the output names them.

use crate::{
    front::{Front, Mark, Ways},
    problem::{Factor, Point, Problem, Term, Variable},
};

/// The most rows of a table.
const MOST_ROWS: usize = 1 << 12;
/// How many points to compare before the search stops trying other options of held variables. That takes
/// about a second.
const MOST_POINTS: usize = 20_000_000;

/// A Pareto-optimal choice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    /// Its time and cost.
    pub at: Point,
    /// An option for each variable.
    pub chosen: Vec<usize>,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq)]
pub struct Solution {
    /// The Pareto front, by ascending time and descending price.
    pub front: Vec<Choice>,
    /// How much longer than the optimum a time may be, as a fraction. It is 0 unless a front had too many
    /// points to keep all.
    pub error: f64,
    /// Variables that were only changed one at a time, because too much depends on them. If this is empty,
    /// the front covers all choices.
    pub held: Vec<Variable>,
}

impl Problem {
    /// Finds the Pareto front. `present` has an option for each variable, for those that do not matter.
    ///
    /// # Panics
    /// If `present` lacks an option for a variable.
    pub fn solve(&self, present: &[usize]) -> Solution {
        let mut held: Vec<Variable> = Vec::new();
        let mut points = 0;
        let mut solved = loop {
            match self.solve_with(present, &held, &mut points) {
                Ok(solved) => break solved,
                Err(Wide(variable)) => held.push(variable),
            }
        };
        for variable in held.clone() {
            for option in (0..self.options[variable.0]).filter(|option| *option != present[variable.0]) {
                if points > MOST_POINTS {
                    break;
                }
                let mut other = present.to_vec();
                other[variable.0] = option;
                if let Ok((front, error)) = self.solve_with(&other, &held, &mut points) {
                    solved = (best(solved.0, front), solved.1.max(error));
                }
            }
        }
        held.sort_unstable();
        Solution { front: solved.0, error: solved.1, held }
    }

    /// The front with the held variables at their options in `present`. Adds the number of compared points to
    /// `points`.
    fn solve_with(
        &self,
        present: &[usize],
        held: &[Variable],
        points: &mut usize,
    ) -> Result<(Vec<Choice>, f64), Wide> {
        let mut search = Search {
            options: &self.options,
            occurrences: self.occurrences(),
            fixed: vec![None; self.options.len()],
            ways: Ways::new(),
            points,
        };
        for variable in held {
            search.fixed[variable.0] = Some(present[variable.0]);
        }
        let table = search.term(&self.term)?;
        let choice = |mark: &Mark| {
            let mut chosen = present.to_vec();
            search.ways.follow(mark.way, &mut chosen);
            Choice { at: mark.at, chosen }
        };
        let front = table.fronts.first().map_or(&[][..], |front| &front.0);
        Ok((front.iter().map(choice).collect(), search.ways.error))
    }
}

/// Merges two fronts.
fn best(one: Vec<Choice>, two: Vec<Choice>) -> Vec<Choice> {
    let mut all = [one, two].concat();
    all.sort_by_key(|choice| choice.at);
    let mut cheapest = None;
    all.retain(|choice| {
        let is_cheaper = cheapest.is_none_or(|usd| choice.at.pico_usd < usd);
        if is_cheaper {
            cheapest = Some(choice.at.pico_usd);
        }
        is_cheaper
    });
    all
}

/// The error when too many variables are open at a time. Holding this variable helps.
struct Wide(Variable);

/// A front for each combination of the open variables' options. The option of the last variable changes
/// first.
struct Table {
    open: Vec<Open>,
    fronts: Vec<Front>,
}

/// A variable that other factors may still depend on.
#[derive(Clone, Copy)]
struct Open {
    variable: Variable,
    /// How many of its factors were met.
    met: u32,
}

struct Search<'p> {
    options: &'p [usize],
    /// How many factors contain each variable.
    occurrences: Vec<u32>,
    /// The options of held variables.
    fixed: Vec<Option<usize>>,
    ways: Ways,
    /// How many points were compared.
    points: &'p mut usize,
}

type Combine = fn(&Front, &Front, &mut Ways) -> Front;

impl Search<'_> {
    fn term(&mut self, term: &Term) -> Result<Table, Wide> {
        match term {
            Term::Factor(factor) => self.factor(factor),
            Term::Sequence(terms) => {
                let mut tables = Vec::with_capacity(terms.len());
                self.parts(terms, &mut tables)?;
                self.sequence(tables)
            }
            Term::All(terms) => self.side_by_side(terms, Front::all),
            Term::First(terms) => self.side_by_side(terms, Front::first),
        }
    }

    /// The parts of a sequence and of nested sequences. They stay separate, because a table for a nested
    /// sequence would depend on more variables than its parts.
    fn parts(&mut self, terms: &[Term], into: &mut Vec<Table>) -> Result<(), Wide> {
        for term in terms {
            match term {
                Term::Sequence(inner) => self.parts(inner, into)?,
                term => into.push(self.term(term)?),
            }
        }
        Ok(())
    }

    fn factor(&mut self, factor: &Factor) -> Result<Table, Wide> {
        let is_open = |variable: &&Variable| self.fixed[variable.0].is_none();
        let open: Vec<_> =
            factor.scope.iter().filter(is_open).map(|&variable| Open { variable, met: 1 }).collect();
        let rows = self.rows(&open)?;
        let mut fronts = Vec::with_capacity(rows);
        for row in 0..rows {
            let options = self.options_of(&open, row);
            let mut of_open = options.iter();
            let index = factor.scope.iter().fold(0, |at, variable| {
                let option = self.fixed[variable.0].or_else(|| of_open.next().copied()).unwrap_or_default();
                at * self.options[variable.0] + option
            });
            fronts.push(Front::of(factor.points[index]));
        }
        self.settle(Table { open, fronts })
    }

    /// The order of additions is free. So eliminate first the variable that leaves the smallest table.
    fn sequence(&mut self, mut tables: Vec<Table>) -> Result<Table, Wide> {
        while let Some(variable) = self.next_of(&tables) {
            let (mut with, without): (Vec<_>, Vec<_>) =
                tables.into_iter().partition(|table| table.open.iter().any(|open| open.variable == variable));
            // Begin with small fronts: adding a single point costs nothing.
            with.sort_by_key(|table| table.fronts.iter().map(|front| front.0.len()).max());
            tables = without;
            tables.push(self.reduce(with, Front::then)?);
        }
        tables.sort_by_key(|table| table.fronts.iter().map(|front| front.0.len()).max());
        self.reduce(tables, Front::then)
    }

    /// The next variable to eliminate, out of those that only occur in these tables.
    fn next_of(&self, tables: &[Table]) -> Option<Variable> {
        let mut met: Vec<(Variable, u32, Vec<Variable>)> = Vec::new();
        for table in tables {
            for open in &table.open {
                let at = met.iter().position(|(variable, ..)| *variable == open.variable);
                let at = at.unwrap_or_else(|| {
                    met.push((open.variable, 0, Vec::new()));
                    met.len() - 1
                });
                met[at].1 += open.met;
                for other in &table.open {
                    if !met[at].2.contains(&other.variable) {
                        met[at].2.push(other.variable);
                    }
                }
            }
        }
        let can_be_settled = met.iter().filter(|(variable, met, _)| *met == self.occurrences[variable.0]);
        let rows = |beside: &[Variable]| {
            beside.iter().fold(1usize, |rows, variable| rows.saturating_mul(self.options[variable.0]))
        };
        can_be_settled.min_by_key(|(_, _, beside)| rows(beside)).map(|(variable, ..)| *variable)
    }

    fn side_by_side(&mut self, terms: &[Term], combine: Combine) -> Result<Table, Wide> {
        let tables = terms.iter().map(|term| self.term(term)).collect::<Result<_, _>>()?;
        self.reduce(tables, combine)
    }

    fn reduce(&mut self, tables: Vec<Table>, combine: Combine) -> Result<Table, Wide> {
        let mut tables = tables.into_iter();
        let Some(mut all) = tables.next() else {
            return Ok(Table { open: Vec::new(), fronts: vec![Front::of(Point::default())] });
        };
        for table in tables {
            all = self.both(&all, &table, combine)?;
            all = self.settle(all)?;
        }
        Ok(all)
    }

    fn both(&mut self, one: &Table, two: &Table, combine: Combine) -> Result<Table, Wide> {
        let mut open = one.open.clone();
        for other in &two.open {
            match open.iter_mut().find(|open| open.variable == other.variable) {
                Some(open) => open.met += other.met,
                None => open.push(*other),
            }
        }
        let rows = self.rows(&open)?;
        let places = |table: &Table| -> Vec<usize> {
            let place = |of: &Open| open.iter().position(|open| open.variable == of.variable);
            table.open.iter().filter_map(place).collect()
        };
        let (places_one, places_two) = (places(one), places(two));
        let mut fronts = Vec::with_capacity(rows);
        for row in 0..rows {
            let options = self.options_of(&open, row);
            let of = |places: &[usize]| {
                places.iter().fold(0, |at, &place| at * self.options[open[place].variable.0] + options[place])
            };
            let (one, two) = (&one.fronts[of(&places_one)], &two.fronts[of(&places_two)]);
            *self.points += one.0.len() * two.0.len();
            fronts.push(combine(one, two, &mut self.ways));
        }
        Ok(Table { open, fronts })
    }

    /// Eliminates every variable of a table that nothing else depends on.
    fn settle(&mut self, mut table: Table) -> Result<Table, Wide> {
        let is_last = |open: &Open| open.met == self.occurrences[open.variable.0];
        while let Some(at) = table.open.iter().position(is_last) {
            let Open { variable, .. } = table.open.remove(at);
            let rows = self.rows(&table.open)?;
            // The options of the later variables change first, so the rows of one option are this far apart.
            let inner: usize = table.open[at..].iter().map(|open| self.options[open.variable.0]).product();
            let count = self.options[variable.0];
            let mut fronts = Vec::with_capacity(rows);
            for row in 0..rows {
                let (outside, inside) = (row / inner, row % inner);
                let each =
                    (0..count).map(|option| &table.fronts[(outside * count + option) * inner + inside]);
                fronts.push(Front::any(&each.collect::<Vec<_>>(), variable, &mut self.ways));
            }
            table.fronts = fronts;
        }
        Ok(table)
    }

    /// The number of combinations of the open variables' options.
    fn rows(&self, open: &[Open]) -> Result<usize, Wide> {
        let rows = open.iter().fold(1usize, |rows, open| rows.saturating_mul(self.options[open.variable.0]));
        if rows <= MOST_ROWS {
            return Ok(rows);
        }
        let variables = open.iter().map(|open| open.variable).filter(|variable| self.options[variable.0] > 1);
        let widest = variables.max_by_key(|variable| self.occurrences[variable.0]);
        widest.map_or(Ok(rows), |widest| Err(Wide(widest)))
    }

    fn options_of(&self, open: &[Open], mut row: usize) -> Vec<usize> {
        let mut options = vec![0; open.len()];
        for (option, open) in options.iter_mut().zip(open).rev() {
            let count = self.options[open.variable.0];
            (*option, row) = (row % count, row / count);
        }
        options
    }
}
