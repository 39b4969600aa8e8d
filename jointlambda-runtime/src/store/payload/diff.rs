//! Finds the parts of a value that earlier values have too.
//!
//! It looks for a few bytes of the value in the earlier ones, and extends what it finds in both directions. So a
//! shared part costs one comparison of memory, where chunks that are cut by content would hash every byte.

use std::ops::Range;

use memchr::memmem::Finder;

/// How many bytes a search looks for.
const NEEDLE: usize = 64;
/// A shorter match is not worth its reference.
const SHORTEST: usize = 256;
/// What is left after this many searches counts as new.
const MAX_SEARCHES: usize = 128;
/// A search reads at most this many bytes of a source for each byte that it could save.
const EFFORT: usize = 8;

/// A part of the new value that a source has.
#[derive(Debug, PartialEq)]
pub(super) struct Match {
    pub(super) range: Range<usize>,
    pub(super) source: usize,
    /// Where the part begins in the source.
    pub(super) start: usize,
}

/// The parts of `new` that the sources have, in order and without overlaps. Of equal matches the last source wins.
pub(super) fn matches(new: &[u8], sources: &[&[u8]]) -> Vec<Match> {
    let (mut all, mut cursors) = (Vec::<Match>::new(), vec![0; sources.len()]);
    // A value begins with its length, which has probably changed. A search that fails reads all sources.
    let mut skipped = NEEDLE;
    for _ in 0..MAX_SEARCHES {
        let matched = all.last().map_or(0, |last| last.range.end);
        let left = new.len() - matched;
        if left < SHORTEST {
            break;
        }
        let at = matched + skipped.min(left - NEEDLE);
        let finder = Finder::new(&new[at..at + NEEDLE]);
        let found = sources.iter().zip(&cursors).enumerate().rev().filter_map(|(source, (old, &cursor))| {
            // Edits mostly keep the order, and text may repeat itself. So the search begins after the last match.
            let parts = [cursor..old.len(), 0..cursor].into_iter().filter(|part| part.len() <= EFFORT * left);
            let hit = { parts }.find_map(|part| Some(part.start + finder.find(&old[part])?))?;
            let (before, after) =
                (common_suffix(&new[..at], &old[..hit]), common_prefix(&new[at..], &old[hit..]));
            Some(Match { range: at - before..at + after, source, start: hit - before })
        });
        match longest(found, left).filter(|found| found.range.len() >= SHORTEST) {
            Some(found) => {
                all.retain_mut(|earlier| {
                    earlier.range.end = earlier.range.end.min(found.range.start);
                    earlier.range.len() >= SHORTEST
                });
                (cursors[found.source], skipped) = (found.start + found.range.len(), 0);
                all.push(found);
            }
            None if at + NEEDLE == new.len() => break,
            None => skipped += (3 * skipped).min(new.len() / 8).max(NEEDLE),
        }
    }
    all
}

/// The first of the longest matches, or the first that has almost all of the `left` bytes.
fn longest(matches: impl Iterator<Item = Match>, left: usize) -> Option<Match> {
    let mut longest: Option<Match> = None;
    for found in matches {
        if found.range.len() + NEEDLE > left {
            return Some(found);
        }
        longest = longest.filter(|earlier| earlier.range.len() >= found.range.len()).or(Some(found));
    }
    longest
}

/// How many bytes are compared at once, before single bytes are.
const BLOCK: usize = 512;

fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let blocks = BLOCK * count_equal(one.as_chunks::<BLOCK>().0.iter(), other.as_chunks().0.iter());
    blocks + count_equal(one[blocks..].iter(), other[blocks..].iter())
}

fn common_suffix(one: &[u8], other: &[u8]) -> usize {
    let blocks = BLOCK * count_equal(one.rchunks_exact(BLOCK), other.rchunks_exact(BLOCK));
    blocks + count_equal(one.iter().rev().skip(blocks), other.iter().rev().skip(blocks))
}

fn count_equal<I: Iterator<Item: PartialEq>>(one: I, other: I) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).count()
}
