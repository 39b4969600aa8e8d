//! Places where the value decides its own form: `deserialize_any`, and names of variants and fields without a
//! list. This learns what they accept from what they refuse.

use super::{Key, Trace, refusal::Note};

/// How many such places may be nested.
const MAX_OPENED: usize = 4;
/// The maximum number of keys to try on a map without a list of fields.
const MAX_KEYS: usize = 64;

/// A value to offer to a place that accepts any value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Offer {
    /// A text that identifies the place, so that an error about it can be matched to it.
    Mark,
    Text(&'static str),
    Unit,
    Bool,
    Int,
    Float,
    Bytes,
    Seq,
    Map,
}

/// A place that accepts any value, or a text out of a few.
#[derive(Debug)]
pub(super) struct Open {
    pub(super) offers: Vec<Offer>,
    /// The index of the current offer, and of the last one that was tried.
    pub(super) at: usize,
    pub(super) tried: usize,
    /// The first accepted offer.
    pub(super) good: Option<usize>,
    /// Whether the place accepts more than texts.
    pub(super) is_any: bool,
    /// The keys of the map to offer.
    pub(super) keys: Vec<&'static str>,
}

impl Open {
    fn new() -> Self {
        Open { offers: vec![Offer::Mark], at: 0, tried: 0, good: None, is_any: false, keys: Vec::new() }
    }

    fn has_more(&self) -> bool {
        self.tried + 1 < self.offers.len()
    }

    fn advance(&mut self) {
        self.tried += 1;
        self.at = self.tried;
    }
}

impl Trace {
    /// Handles a question at an open place. Returns what to offer there.
    pub(super) fn open(&mut self, at: Key, is_any: bool) -> Offer {
        self.last = Some(at);
        if self.opened > MAX_OPENED {
            return Offer::Mark;
        }
        self.asked.push(at);
        let open = self.opens.entry(at).or_insert_with(Open::new);
        open.is_any = is_any;
        self.unseen += usize::from(open.has_more() || open.good.is_none());
        open.offers[open.at]
    }

    /// The known keys of a map without a list of fields.
    pub(super) fn keys(&mut self, at: Key) -> Vec<&'static str> {
        self.maps.push(at);
        self.opens.entry(at).or_insert_with(Open::new).keys.clone()
    }

    /// Learns from errors what open places accept. Returns whether anything is new.
    pub(super) fn learn(&mut self, notes: &[Note], was_refused: bool) -> bool {
        let mut is_new = false;
        for note in notes {
            match note {
                Note::Expected { mark, offer: Some(offer), .. } => {
                    if let Some(at) = mark.or(self.exploring) {
                        self.offer(at, *offer);
                    }
                }
                Note::OneOf { mark: Some(mark), names, .. } if self.maps.contains(mark) => {
                    is_new |= names.iter().fold(false, |is_new, name| self.add_key(*mark, name) | is_new);
                }
                Note::OneOf { mark: Some(mark), names, .. } => {
                    names.iter().for_each(|name| self.offer(*mark, Offer::Text(name)));
                }
                // If the struct has a list of fields, the reason is already known.
                Note::Missing { name, .. } if !self.incomplete => {
                    for at in self.maps.clone() {
                        is_new |= self.add_key(at, name);
                    }
                }
                _ => {}
            }
        }
        // A refused mark has no further use.
        for at in &self.asked {
            let open = self.opens.get_mut(at).expect("it was asked");
            let is_refused = was_refused && open.good.is_none();
            if is_refused && open.offers[open.at] == Offer::Mark && open.has_more() {
                open.advance();
                is_new = true;
            }
        }
        is_new
    }

    fn offer(&mut self, at: Key, offer: Offer) {
        if let Some(open) = self.opens.get_mut(&at)
            && !open.offers.contains(&offer)
        {
            open.offers.push(offer);
        }
    }

    fn add_key(&mut self, at: Key, name: &'static str) -> bool {
        let keys = &mut self.opens.entry(at).or_insert_with(Open::new).keys;
        let is_new = !keys.contains(&name) && keys.len() < MAX_KEYS;
        if is_new {
            keys.push(name);
        }
        is_new
    }

    /// Continues with the next offer of the last open place that has refused all offers so far and has more.
    pub(super) fn advance(&mut self) -> bool {
        let mut asked = self.asked.iter().rev();
        let is_refused = |at: &&Key| self.opens[*at].good.is_none() && self.opens[*at].has_more();
        let Some(at) = asked.find(is_refused) else { return false };
        self.opens.get_mut(at).expect("it was found").advance();
        true
    }

    /// Tries the next offer of an open place, after a pass that succeeded. Returns whether there is one.
    pub(super) fn settle(&mut self) -> bool {
        for at in &self.asked {
            let open = self.opens.get_mut(at).expect("it was asked");
            if open.good.is_none() {
                open.good = Some(open.at);
                // A place that accepts a text may accept more. It says so if it gets a map.
                if open.is_any && open.offers[open.at] == Offer::Mark && !open.offers.contains(&Offer::Map) {
                    open.offers.push(Offer::Map);
                }
            }
        }
        self.explore()
    }

    /// Continues with the place whose offers are being tried, or with another one.
    pub(super) fn explore(&mut self) -> bool {
        if let Some(at) = self.exploring.take() {
            let open = self.opens.get_mut(&at).expect("it is explored");
            if open.has_more() {
                open.advance();
                self.exploring = Some(at);
                return true;
            }
            open.at = open.good.unwrap_or(open.at);
        }
        let Some(at) = self.asked.iter().find(|at| self.opens[*at].has_more()) else { return false };
        self.opens.get_mut(at).expect("it was found").advance();
        self.exploring = Some(*at);
        true
    }
}
