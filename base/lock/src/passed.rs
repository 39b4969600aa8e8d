//! A run at `issue_card(&case)` has stored `case` as an argument. So that argument can supply the variable, and follows its function.

use crate::{
    Function, Input, Kind, Move, Recipe, Refusal, Site, detour::argument_texts, plan::Wanted,
    version::unformatted,
};

/// What the compiler knows about the current definition, besides what the lock file has.
#[derive(Debug, Default)]
pub struct Compiled {
    /// The arguments that are just a variable. Their source cannot tell, because two variables may have one name.
    pub passed: Vec<Passed>,
    /// The indexes of the calls whose result is never stored.
    pub unstored: Vec<usize>,
}

/// An argument that has the value of a variable.
#[derive(Clone, Copy, Debug)]
pub struct Passed {
    /// The index of its site.
    pub site: usize,
    /// Its position among the arguments.
    pub position: usize,
    /// The index of the variable.
    pub variable: u16,
}

impl<'a> Move<'a> {
    /// The same move, with what the compiler knows about its target.
    #[must_use]
    pub fn knowing(self, compiled: &'a Compiled) -> Self {
        Move { compiled: Some(compiled), ..self }
    }

    /// The variables of the target that an old call has stored as arguments, each with the position of that argument.
    pub(crate) fn passed_at(self, old: &Site, new: &Site) -> Vec<(u16, usize)> {
        let Some(compiled) = self.compiled.filter(|_| old.kind == Kind::Call && self.is_alike(old, new))
        else {
            return Vec::new();
        };

        let to = self.target().site(&new.id);
        let of_site = compiled.passed.iter().filter(|passed| Some(passed.site) == to);
        of_site
            .filter_map(|passed| Some((passed.variable, same_argument(old, new, passed.position)?)))
            .collect()
    }

    /// How to make a variable from the old argument at a position. A function for that argument says what its value means now.
    pub(crate) fn recover(
        self,
        old: &Site,
        position: usize,
        variable: &Wanted,
        upto: usize,
    ) -> Result<Recipe, Refusal> {
        let (name, shape) = &old.takes[position];
        let found = Some((Input::Argument(position), *shape));
        let wanted = |target| Wanted { target, shape: variable.shape, found };

        match self.recipe(old, &wanted(format!("arg = {}::{name}", old.of)), upto)? {
            Recipe::Same(_) | Recipe::ByValue(..) => self.recipe(old, &wanted(variable.target.clone()), upto),
            translated => Ok(translated),
        }
    }

    /// How to make an argument that has no function of its own, if it is a variable that has one.
    pub(crate) fn follow_variable(self, old: &Site, new: &Site, argument: &Wanted) -> Option<Recipe> {
        let (Input::Argument(position), _) = argument.found? else { return None };
        let mut passed = self.passed_at(old, new).into_iter().filter(|(_, own)| *own == position);

        passed.find_map(|(index, _)| {
            let variable = &self.target().variables[usize::from(index)];
            let name = variable.copy_of.as_ref().unwrap_or(&variable.name).as_str();
            let wanted = Wanted { target: Function::target("var", name), shape: argument.shape, found: None };

            // A function that does not take the variable may only be meant for the runs that lack it.
            self.recover(old, position, &wanted, self.to).ok().filter(
                |recipe| matches!(recipe, Recipe::Call(function, _) if self.functions[*function].params.contains(&name)),
            )
        })
    }
}

impl Site {
    /// The position of the argument that is just this name. In a subroutine, the name would be that of a parameter.
    pub(crate) fn passes(&self, name: &str) -> Option<usize> {
        argument_texts(self).filter(|_| self.via.is_empty())?.iter().position(|text| *text == name)
    }
}

/// The position at which an old call has an argument of the new one, with the same source.
fn same_argument(old: &Site, new: &Site, position: usize) -> Option<usize> {
    let (name, _) = new.takes.get(position)?;
    let before = old.takes.iter().position(|(own, _)| own == name)?;

    // The edit often adds a borrow or a clone, because it needs the variable afterwards.
    let plain = |text: &str| unformatted(&text.replace('&', "").replace(".clone()", ""));
    let is_same_call = before == position && plain(old.source()) == plain(new.source());

    let texts = argument_texts(old).zip(argument_texts(new)).filter(|_| plain(&old.via) == plain(&new.via));
    (is_same_call || texts.is_some_and(|(old, new)| old[before] == new[position])).then_some(before)
}
