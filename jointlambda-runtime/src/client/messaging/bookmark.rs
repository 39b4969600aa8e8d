//! Names a part of a stream, so that another follower can continue after it.
//!
//! A bookmark has the position of a row and its writer, so a follower that starts from one first checks that row. An index alone
//! shows only whether the row exists. A bookmark also has the number and the start time of its run, and a run of a series is new
//! to the follower if either is higher.
//!
//! Two writers are reserved for HTTP responses that end during a search (`search.rs`):
//!
//! - The writer 0 says how far the search has come, with a run's number in the place of the index. If that run turns out to be
//!   new, a restore has come in between, and the search begins again at the first run.
//! - The writer 1 names the start of the run that was reached, and fails the check of its row. It is used after a long search,
//!   after eight runs without parts, and if a read breaks off.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use thiserror::Error;

use super::followed::Rank;

/// Stands in for the writer in the bookmark of a search.
const NO_WRITER: u64 = 0;

/// Stands in for the writer in the bookmark of a run's start. Real writers are random.
const UNKNOWN_WRITER: u64 = 1;

/// Names a [part](super::follow::Part) of a stream: see [`Follower::after`](super::follow::Follower::after). Save it as text, or with serde.
///
/// An index names only a place, and another part may take that place after a failover, a restore or a purge. A bookmark also says
/// which execution has written its part. An index alone parses too, and stands for whichever part is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bookmark {
    pub(super) index: u32,
    pub(super) source: Option<Source>,
}

/// Where a part has come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) writer: u64,
    /// If the part is lost, the runs of its series after this one are new to the follower.
    pub(super) run: Rank,
}

/// The text is not a [`Bookmark`].
#[derive(Debug, Error)]
#[error("expected the bookmark of a part of a stream")]
#[non_exhaustive]
pub struct BadBookmark;

impl Bookmark {
    /// The index of its part.
    pub fn index(&self) -> u32 {
        self.index
    }

    /// Names no part. It says that a [search](super::search) for the runs after a known one has come to a number.
    pub(super) fn of_search(number: u32, known: Rank) -> Self {
        Bookmark { index: number, source: Some(Source { writer: NO_WRITER, run: known }) }
    }

    /// Names a part that the run does not have, so a follower reads that run from its start.
    pub(super) fn before_all_of(run: Rank) -> Self {
        Bookmark { index: 0, source: Some(Source { writer: UNKNOWN_WRITER, run }) }
    }

    pub(super) fn is_before_all(&self) -> bool {
        self.source.is_some_and(|source| source.writer == UNKNOWN_WRITER)
    }

    /// Whether it says how far a search has come.
    pub(super) fn is_of_search(&self) -> bool {
        self.source.is_some_and(|source| source.writer == NO_WRITER)
    }
}

impl fmt::Display for Bookmark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.source {
            Some(Source { writer, run }) => {
                write!(f, "{}-{writer:x}-{:x}-{}", self.index, run.started_at, run.number)
            }
            None => write!(f, "{}", self.index),
        }
    }
}

impl FromStr for Bookmark {
    type Err = BadBookmark;

    fn from_str(text: &str) -> Result<Self, BadBookmark> {
        let hex = |digits| u64::from_str_radix(digits, 16).or(Err(BadBookmark));
        let (index, source) = match Vec::from_iter(text.splitn(4, '-'))[..] {
            [index] => (index, None),
            [index, writer, time, number] => {
                let run = Rank { number: number.parse().or(Err(BadBookmark))?, started_at: hex(time)? };
                (index, Some(Source { writer: hex(writer)?, run }))
            }
            _ => return Err(BadBookmark),
        };

        // A follower continues at the next index.
        let index = index.parse().ok().filter(|index| *index < u32::MAX).ok_or(BadBookmark)?;
        Ok(Bookmark { index, source })
    }
}

impl Serialize for Bookmark {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Bookmark {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}
