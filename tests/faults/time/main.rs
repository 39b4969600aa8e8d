//! A release at each write, and quiet days at each wait, change nothing that a user sees.
//!
//! The other definition is the same source under a new hash, or a real edit. After a release, no attempt may be made more often
//! or earlier than after a plain restart at that write, and the story may be delayed by at most ten minutes. Quiet days are tried
//! with and without sweeps, and after a release.

mod edits;
mod kit;
mod stories;
mod workflows;
