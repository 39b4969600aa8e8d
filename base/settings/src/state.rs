//! `state`: where runs store their rows and objects.

use crate::{FILE, File, Mistake, StateAt};

impl File {
    /// Refuses a `state` in the wrong section, and one that contradicts a quorum.
    pub(crate) fn check_state(&self) -> Result<(), Mistake> {
        let placements = self.workflows.values().filter_map(|section| section.placement.as_ref());
        if placements.chain([&self.placement]).any(|placement| !placement.state.is_placed()) {
            return Err(Mistake::new(
                format!("`placement` in {FILE} has no key `state`"),
                "write `state = \"home\"` at the top of the file, before the first section",
            ));
        }

        let mut states = self.workflows.values().filter_map(|section| section.state).chain([self.state]);
        if self.quorum.is_some() && states.any(|state| state == StateAt::Home) {
            return Err(Mistake::new(
                format!("{FILE} has both `state = \"home\"` and `[quorum]`"),
                "remove `state`: a quorum keeps every row in three stores, and so outlives the loss of the home, too",
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::for_workflow;

    #[test]
    fn a_workflow_has_the_state_of_the_file_unless_it_has_its_own() {
        let text = "state = \"home\"\n[workflows.report]\nstate = \"placed\"\n";
        let state_of = |workflow| {
            File::read(&for_workflow(text, workflow, &[]).unwrap()).unwrap().placement_with_policies().state
        };

        assert_eq!([state_of("order"), state_of("report")], [StateAt::Home, StateAt::Placed]);
    }

    #[test]
    fn a_wrong_state_is_refused() {
        let quorum = "[quorum]\nstores = [\"AWS\", \"ALI\", \"DB\"]\n";
        for (text, expected) in [
            ("state = \"aws\"".to_owned(), "expected `placed` or `home`"),
            ("[placement]\nstate = \"home\"".to_owned(), "at the top of the file"),
            (format!("state = \"home\"\n{quorum}"), "remove `state`"),
            (format!("{quorum}[workflows.order]\nstate = \"home\""), "remove `state`"),
        ] {
            let mistake = File::read(&text).unwrap_err().to_string();
            assert!(mistake.contains(expected), "{text}: {mistake}");
        }
    }
}
