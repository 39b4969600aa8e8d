//! Topics that change their name, or go away. A run keeps the names under which its messages are stored.

use crate::{File, Hash, Move, Refusal, Version};

/// In `renamed` and `accepts`, the name of a topic follows this.
pub(crate) const TOPIC: &str = "topic ";

impl File {
    /// Whether two names mean one topic: they are equal, or `renamed` leads from one to the other, in either direction.
    pub fn is_one_topic(&self, one: &str, other: &str) -> bool {
        self.names_of_topic(one).contains(&other)
    }

    /// This name of a topic, and then all its others.
    pub fn names_of_topic<'a>(&'a self, one: &'a str) -> Vec<&'a str> {
        let renamed = self.versions.iter().flat_map(|version| &version.renamed);
        let pairs = renamed.filter_map(|(old, new)| Some([old.strip_prefix(TOPIC)?, new]));
        let (mut names, mut at) = (vec![one], 0);
        while let Some(&name) = names.get(at) {
            for linked in pairs.clone().filter(|pair| pair.contains(&name)).flatten() {
                if !names.contains(&linked) {
                    names.push(linked);
                }
            }
            at += 1;
        }
        names
    }

    /// Whether a topic has ever had another name.
    pub fn is_renamed(&self, topic: &str) -> bool {
        let mut renamed = self.versions.iter().flat_map(|version| version.renamed.keys());
        renamed.any(|old| old.strip_prefix(TOPIC).is_some_and(|old| self.is_one_topic(old, topic)))
    }

    /// The index in the definition `to` of a site of the definition `from`, also if it reads a topic with a new name.
    pub fn same_site(&self, from: Hash, id: &str, to: Hash) -> Option<usize> {
        let step = Move {
            compiled: None,
            file: self,
            functions: &[],
            from: self.position(from)?,
            to: self.position(to)?,
        };
        step.target().site(id).or_else(|| step.renamed_site(step.old().site(id)?))
    }

    /// The index and the shape of a topic in a definition, under any of its names.
    pub fn topic_in(&self, version: &Version, name: &str) -> Option<(usize, u32)> {
        let at = version.topics.iter().position(|(own, _)| self.is_one_topic(own, name))?;
        Some((at, version.topics[at].1))
    }
}

impl Move<'_> {
    /// The index and the shape of a topic in the old definition.
    pub fn old_topic(self, name: &str) -> Option<(usize, u32)> {
        self.file.topic_in(self.old(), name)
    }

    /// The same in the target.
    pub fn new_topic(self, name: &str) -> Option<(usize, u32)> {
        self.file.topic_in(self.target(), name)
    }

    /// Refuses a move that would leave the messages of a topic behind, or give them to two topics.
    pub(crate) fn check_topics(self) -> Result<(), Refusal> {
        let (old, new) = (self.old(), self.target());
        for (at, (name, _)) in new.topics.iter().enumerate() {
            if let Some((first, _)) = self.new_topic(name).filter(|(first, _)| *first != at) {
                return Err(Refusal {
                    why: format!("`renamed` makes one topic of `{}` and `{name}`", new.topics[first].0),
                    help: "give the new topic a name that no topic has had".to_owned(),
                });
            }
        }
        let is_lost = |name: &&String| {
            self.new_topic(name).is_none() && !old.accepts.contains(&format!("{TOPIC}{name}"))
        };
        let Some(name) = old.topics.iter().map(|(name, _)| name).find(is_lost) else { return Ok(()) };
        let (key, added) =
            (format!("{TOPIC}{name}"), new.topics.iter().find(|(own, _)| self.old_topic(own).is_none()));
        Err(Refusal {
            why: format!("the topic `{name}` is gone, so its messages would be lost"),
            help: format!(
                "if it has a new name, add `renamed = {{ {key:?} = {:?} }}` to {} in the lock file; or add {key:?} to `accepts` there, and only runs without unread messages migrate",
                added.map_or("NAME", |(own, _)| own),
                old.hash
            ),
        })
    }

    /// The wait or the reply that takes the place of one whose topic has another name: the same one in order.
    pub(crate) fn renamed_site(self, at: usize) -> Option<usize> {
        let site = &self.old().sites[at];
        let alike = |version: &Version| -> Vec<usize> {
            (0..version.sites.len()).filter(|&at| self.is_alike(site, &version.sites[at])).collect()
        };

        let (old, new) = (alike(self.old()), alike(self.target()));
        let to = *new.get(old.iter().position(|own| *own == at)?)?;
        (old.len() == new.len() && self.target().sites[to].of != site.of).then_some(to)
    }
}
