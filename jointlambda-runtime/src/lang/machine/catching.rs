//! How the glue runs the states inside a `catch` around a block or a subroutine.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::{Held, Input, Machine, Step};
use crate::error::{Failed, Fault};

impl Machine {
    /// The failure with which the state begins, if it begins with one.
    pub fn failure(&mut self) -> Option<Failed> {
        match self.input.take_if(|input| matches!(input, Input::Failed(_))) {
            Some(Input::Failed(failed)) => Some(failed),
            _ => None,
        }
    }

    /// Runs the code of a state, and catches its panic. The machine then has the variables in `kept` and the loop
    /// counters as they were before.
    ///
    /// # Errors
    /// The code has panicked.
    pub fn guarded(
        &mut self,
        kept: &[u16],
        code: impl FnOnce(&mut Machine) -> Result<Step, Fault>,
    ) -> Result<Result<Step, Fault>, Failed> {
        let mut code = Some(code);
        self.guarded_once(kept, &mut |machine| code.take().expect("a state runs once")(machine))
    }

    fn guarded_once(
        &mut self,
        kept: &[u16],
        code: &mut dyn FnMut(&mut Machine) -> Result<Step, Fault>,
    ) -> Result<Result<Step, Fault>, Failed> {
        let kept = self.vars.iter().filter(|(index, _)| kept.contains(&index.0));
        let vars = kept.map(|(index, held)| (*index, held.copy(self.name(*index)))).collect();
        let (turns, opened) = (self.turns.clone(), self.opening.len());
        catch_unwind(AssertUnwindSafe(|| code(self))).map_err(|panic| {
            (self.vars, self.turns) = (vars, turns);
            self.notes.clear();
            self.opening.truncate(opened);
            Failed::of_panic(&*panic)
        })
    }
}

impl Held {
    fn copy(&self, name: &str) -> Held {
        match self {
            Held::Here(value, encode) => encode(&**value, name).map_or_else(Held::Broken, Held::Encoded),
            Held::Encoded(value) => Held::Encoded(value.clone()),
            Held::Broken(fault) => Held::Broken(fault.clone()),
        }
    }
}
