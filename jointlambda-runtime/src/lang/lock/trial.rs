//! Tries a move without a run. The lock file has samples of the old types, and they take the way of a run's values.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use jointlambda_lock::{Compiled, Conversion, Details, Detour, Kind, Move, Plan, Recipe, Refusal, Trial};

use super::{Described, Type};
use crate::codec::{convert, shape::Shapes};

/// The names of [`Details::bounds`].
const BOUNDS: [&str; 3] = ["max_turns", "max_branches", "max_calls"];
/// How many bytes the samples of one type have at most.
const MAX_SAMPLE_BYTES: usize = 64 << 10;

/// Which part of a value a recipe reads.
#[derive(Clone, Copy)]
enum Part {
    Whole,
    /// The elements in the list of a `for`.
    Elements,
}

impl Described {
    /// What later definitions need for their trials.
    pub(super) fn details(&self) -> Details {
        let cleanup = self.code.links.cleanup.as_ref();
        let types = [&self.types.vars[..], &self.types.branches, self.locked.inputs, self.locked.topics];
        let params = self.locked.params.iter().copied().flatten().map(|(_, of)| of);
        let all = types.into_iter().flatten().chain(params).chain(cleanup.map(|site| &site.compensation));

        Details {
            made_from: None,
            context: self.code.links.has_context,
            cleanup: cleanup.map(|site| (site.run.name.to_owned(), Shapes::id(site.compensation.shape))),
            bounds: self.bounds(),
            samples: all.map(|of| (Shapes::id(of.shape).to_string(), of.samples_as_text())).collect(),
        }
    }

    fn bounds(&self) -> [u32; 3] {
        let source = self.lock.source;
        [source.max_turns, source.max_branches, source.max_calls.try_into().unwrap_or(u32::MAX)]
    }

    /// No function is called, because it may refuse a made-up value.
    fn try_recipe(&self, route: Move<'_>, recipe: &Recipe, of: Type, part: Part) -> Result<(), Refusal> {
        match recipe {
            Recipe::Same(_) | Recipe::Open(_) => Ok(()),
            Recipe::ByValue(_, conversion) => try_conversion(route, conversion, of, part),
            Recipe::List(_, elements) => self.try_recipe(route, elements, of, Part::Elements),
            Recipe::Call(index, params) => {
                let mut each = params.iter().zip(self.locked.upgrades[*index].types).enumerate();
                each.try_for_each(|(position, (recipe, of))| {
                    self.try_recipe(route, recipe, *of, if position == 0 { part } else { Part::Whole })
                })
            }
        }
    }

    /// Checks that the function of a detour returns what its destination takes.
    fn try_detour(&self, route: Move<'_>, at: usize, to: usize, detour: &Detour) -> Result<(), Refusal> {
        let (Detour::At(function) | Detour::After(function)) = detour;
        let mut sample = None;
        if let Some(recipe @ Recipe::Call(index, _)) = function {
            let output = self.locked.upgrades[*index].output;
            self.try_recipe(route, recipe, output, Part::Whole)?;
            let Some(first) = (output.samples)().pop_first() else { return Ok(()) };
            sample = Some(first.into());
        }

        match (detour, sample) {
            (Detour::At(_), Some(sample)) => self.given_arguments(route, at, to, sample).map(drop),
            (Detour::After(_), sample) if route.target().sites[to].kind == Kind::Call => {
                self.given_result(route, at, to, sample).map(drop)
            }
            _ => Ok(()),
        }
    }
}

impl Trial for Described {
    fn compiled(&self) -> &Compiled {
        &self.compiled
    }

    fn try_run(&self, route: Move<'_>) -> Result<(), Refusal> {
        let old = route.old();
        let details = old.details.as_ref();
        let has_cleanup = old.has_compensations() || details.is_some_and(|details| details.cleanup.is_some());
        self.check_losses(route, has_cleanup, details.is_some_and(|details| details.context))?;

        if let Some((recipe, of)) = self.compensation_recipe(route).filter(|_| old.has_compensations()) {
            self.try_recipe(route, &recipe?, of, Part::Whole)?;
        }
        for ((name, _), of) in route.target().topics.iter().zip(self.locked.topics) {
            if let Some(recipe) = route.message(name) {
                self.try_recipe(route, &recipe?, *of, Part::Whole)?;
            }
        }

        let before = details.map_or([0; 3], |details| details.bounds);
        for (name, (before, now)) in BOUNDS.into_iter().zip(before.into_iter().zip(self.bounds())) {
            if now < before {
                route.unless_accepted(
                    name,
                    format!("a run may be over the new `{name}`"),
                    "undo that; or if none is",
                )?;
            }
        }
        Ok(())
    }

    fn try_site(&self, route: Move<'_>, at: usize, plan: &Plan) -> Result<(), Refusal> {
        let kept = route.target().sites[plan.to].keeps.iter();
        let variables = kept.map(|(_, index)| self.types.vars[usize::from(*index)]).zip(&plan.variables);
        let arguments = self.takes(plan.to).into_iter().map(|(_, of)| of).zip(&plan.arguments);
        let results = self.results(plan.to).into_iter().zip(&plan.results);

        for (of, recipe) in variables.chain(arguments).chain(results) {
            self.try_recipe(route, recipe, of, Part::Whole)?;
        }
        plan.detour.iter().try_for_each(|detour| self.try_detour(route, at, plan.to, detour))
    }
}

impl Type {
    fn samples_as_text(self) -> Vec<String> {
        let mut bytes = 0;
        let readable = (self.samples)().into_iter().filter(|sample| self.convert(sample).is_ok());
        let bounded = readable.take_while(|sample| {
            bytes += sample.len();
            bytes <= MAX_SAMPLE_BYTES
        });
        bounded.map(|sample| BASE64_STANDARD.encode(sample)).collect()
    }
}

fn try_conversion(route: Move<'_>, conversion: &Conversion, of: Type, part: Part) -> Result<(), Refusal> {
    let Conversion { target, shape, refusal: Refusal { why, help } } = conversion;
    let samples = route.old().details.as_ref().and_then(|details| details.samples.get(&shape.to_string()));

    for sample in samples.into_iter().flatten().flat_map(|text| BASE64_STANDARD.decode(text)) {
        let value = match part {
            Part::Whole => Some(&sample[..]),
            Part::Elements => convert::entries(&sample).and_then(|fields| Some(fields.first()?.1)),
        };
        if let Some(Err(loss)) = value.map(|value| of.convert(value)) {
            let choice = format!("{help} that takes the old type; or if no run has such a value");
            return route.unless_accepted(target, format!("{why} {loss}"), &choice);
        }
    }
    Ok(())
}
