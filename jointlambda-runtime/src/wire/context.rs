//! What follows a run from its start: named values, its place in a trace, and the runs that may undo it. It is stored in a [note](super::note).
//!
//! The context is a field of `Term`, which run rows, envelopes and gates all have, and `Values::fit` counts its bytes. The option
//! `context` is in the hash, because a worker that knows no contexts would drop the note, and so must never get such a run.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::trace_id::{SpanId, TraceId, TraceParent};
use crate::{
    codec,
    id::{Incarnation, RunId},
};

/// The headers of W3C Trace Context. In a context, these names have no value of their own.
pub const TRACE_HEADERS: [&str; 2] = ["traceparent", "tracestate"];
/// How many bytes the names and values of a context have at most.
const MAX_BYTES: usize = 512;
/// How much of a `tracestate` is kept, in bytes. W3C asks for at least this much.
const MAX_STATE_BYTES: usize = 512;
const MAX_STATE_MEMBERS: usize = 32;

/// The context of a run. A clone is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context(Option<Arc<Fields>>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Fields {
    #[serde(rename = "v", skip_serializing_if = "BTreeMap::is_empty")]
    values: BTreeMap<String, String>,
    /// The span that has started the run, or its first ancestor.
    #[serde(rename = "p", skip_serializing_if = "Option::is_none")]
    caller: Option<TraceParent>,
    #[serde(rename = "s", skip_serializing_if = "String::is_empty")]
    state: String,
    /// For a child: the trace of its first ancestor.
    #[serde(rename = "r", skip_serializing_if = "Option::is_none")]
    root: Option<TraceId>,
    /// For a run with a trace of its own that another run has started: the start of that one.
    #[serde(rename = "l", skip_serializing_if = "Option::is_none")]
    link: Option<TraceParent>,
    /// The runs with compensations whose cleanup waits for the calls of this one: its ancestors, and the runs that it continues.
    #[serde(rename = "u", skip_serializing_if = "Vec::is_empty")]
    undone_by: Vec<RunId>,
}

impl Context {
    /// The context with these names and values. A later value replaces an earlier one.
    ///
    /// # Errors
    /// Why it is refused. The text quotes no value.
    pub fn of(entries: &[(String, String)]) -> Result<Self, String> {
        let mut values: BTreeMap<_, _> = entries.iter().cloned().collect();
        let [caller, state] = TRACE_HEADERS.map(|name| values.remove(name));
        let bytes: usize = values.iter().map(|(name, value)| name.len() + value.len()).sum();
        if bytes > MAX_BYTES {
            return Err(format!(
                "its names and values have {bytes} bytes, over the limit of {MAX_BYTES}: put larger data into the input"
            ));
        }
        for (name, value) in &values {
            if name.is_empty()
                || !name.chars().all(|one| matches!(one, 'a'..='z' | '0'..='9' | '_' | '-' | '.'))
            {
                let name = name.escape_debug();
                return Err(format!(
                    "`{name}` is no name: write lower-case letters, digits, `_`, `-` and `.`"
                ));
            }
            if value.contains(char::is_control) {
                return Err(format!("the value of `{name}` has a control character: remove or encode it"));
            }
        }
        // W3C has a receiver ignore a header that it cannot read, and the state without its parent.
        let caller = caller.as_deref().and_then(TraceParent::parse);
        let state = state.filter(|_| caller.is_some()).map(|state| kept_of(&state)).unwrap_or_default();
        Ok(Fields { values, caller, state, ..Fields::default() }.into())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// An upper bound for what it adds to an event, in bytes.
    pub(crate) fn wire_len(&self) -> usize {
        /// For the names of the fields.
        const NAMES: usize = 24;
        self.0.as_ref().map_or(0, |fields| codec::pack(&**fields).len() + NAMES)
    }

    pub(crate) fn get(&self, name: &str) -> Option<String> {
        self.0.as_ref()?.values.get(name).cloned()
    }

    pub(crate) fn values(&self) -> BTreeMap<String, String> {
        self.0.as_ref().map(|fields| fields.values.clone()).unwrap_or_default()
    }

    pub(crate) fn caller(&self) -> Option<TraceParent> {
        self.0.as_ref()?.caller
    }

    pub(crate) fn link(&self) -> Option<TraceParent> {
        self.0.as_ref()?.link
    }

    pub(crate) fn trace_state(&self) -> Option<String> {
        Some(self.0.as_ref()?.state.clone()).filter(|state| !state.is_empty())
    }

    /// Whether the run's spans are wanted. Its caller decides that, also for the runs that it starts.
    pub(crate) fn is_sampled(&self) -> bool {
        self.caller().or(self.link()).is_none_or(TraceParent::is_sampled)
    }

    /// The trace that an incarnation with this context is a part of.
    pub(crate) fn trace(&self, of: &Incarnation) -> TraceId {
        let root = || self.0.as_ref()?.root;
        self.caller().map(|caller| caller.trace).or_else(root).unwrap_or_else(|| TraceId::of(of))
    }

    /// A span of such an incarnation, as the parent of others.
    pub(crate) fn below(&self, of: &Incarnation, span: SpanId) -> TraceParent {
        let flags = self.caller().map_or(self.is_sampled().into(), |caller| caller.flags);
        TraceParent { trace: self.trace(of), span, flags }
    }

    pub(crate) fn undone_by(&self) -> &[RunId] {
        self.0.as_ref().map_or(&[], |fields| &fields.undone_by)
    }

    /// The same for a run whose calls begin only while another run is open, too.
    pub(crate) fn and_undone_by(&self, run: Option<&RunId>) -> Self {
        let mut own = self.0.as_deref().cloned().unwrap_or_default();
        own.undone_by.extend(run.cloned());
        own.into()
    }

    /// The context of a child, whose first ancestor is `root`.
    pub(crate) fn of_child(&self, root: &Incarnation) -> Self {
        let own = self.0.as_deref().cloned().unwrap_or_default();
        Fields { root: own.caller.is_none().then(|| TraceId::of(root)), ..own }.into()
    }

    /// The context of a run that outlives the one that starts it. It has a trace of its own, so that traces end.
    pub(crate) fn of_detached(&self, starter: &Incarnation) -> Self {
        let link = Some(self.below(starter, SpanId::of_start(starter)));
        Fields { values: self.values(), link, ..Fields::default() }.into()
    }
}

/// The first members of a `tracestate`, as many as fit. None are kept of one that is not valid.
fn kept_of(state: &str) -> String {
    let members = Vec::from_iter(
        state.split(',').map(|member| member.trim_matches([' ', '\t'])).filter(|member| !member.is_empty()),
    );
    if members.len() > MAX_STATE_MEMBERS || !members.iter().all(|member| is_state_member(member)) {
        return String::new();
    }

    let mut bytes = 0;
    let fits = |member: &&str| {
        bytes += member.len() + 1;
        bytes <= MAX_STATE_BYTES + 1
    };
    members.into_iter().take_while(fits).collect::<Vec<_>>().join(",")
}

/// The grammar is that of W3C Trace Context, level 1, section 3.3.1.
fn is_state_member(member: &str) -> bool {
    let is_name = |name: &str, longest: usize, may_begin: fn(char) -> bool| {
        name.len() <= longest
            && name.starts_with(may_begin)
            && name.chars().all(|one| matches!(one, 'a'..='z' | '0'..='9' | '_' | '-' | '*' | '/'))
    };
    let is_letter = |one: char| one.is_ascii_lowercase();
    let Some((key, value)) = member.split_once('=') else { return false };

    let is_key = match key.split_once('@') {
        Some((tenant, system)) => {
            is_name(tenant, 241, |one| one.is_ascii_alphanumeric()) && is_name(system, 14, is_letter)
        }
        None => is_name(key, 256, is_letter),
    };
    is_key
        && (1..=256).contains(&value.len())
        && value.chars().all(|one| matches!(one, ' '..='~') && one != '=')
}

impl From<Fields> for Context {
    fn from(fields: Fields) -> Self {
        Context((fields != Fields::default()).then(|| Arc::new(fields)))
    }
}

impl Serialize for Context {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.as_deref().unwrap_or(&Fields::default()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Context {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Fields::deserialize(deserializer).map(Context::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::note::Note;

    const HEADER: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    fn of(entries: &[(&str, &str)]) -> Context {
        Context::of(&Vec::from_iter(entries.iter().map(|&(name, value)| (name.into(), value.into()))))
            .unwrap()
    }

    #[test]
    fn a_header_that_w3c_does_not_allow_is_ignored_with_its_state() {
        let zeros = |from, to| format!("{}{}{}", &HEADER[..from], "0".repeat(to - from), &HEADER[to..]);
        let versioned = |version, rest| format!("{version}{}{rest}", &HEADER[2..]);
        let signed = HEADER.replacen("-0", "-+", 1);
        let wrong =
            [zeros(3, 35), zeros(36, 52), HEADER.to_uppercase(), HEADER[..54].into(), "é".repeat(28), signed];
        for header in
            wrong.into_iter().chain([versioned("ff", ""), versioned("00", "-x"), versioned("01", "x")])
        {
            assert!(of(&[("traceparent", &header), ("tracestate", "a=1")]).is_empty(), "{header}");
        }
        for header in [HEADER.to_owned(), format!(" {HEADER}\t"), versioned("01", "-more")] {
            assert_eq!(of(&[("traceparent", &header)]).caller().unwrap().to_string(), HEADER);
        }
    }

    #[test]
    fn a_tracestate_with_any_mistake_is_dropped() {
        let many = |count| Vec::from_iter((0..count).map(|number| format!("k{number}=1"))).join(",");
        for valid in ["a-_*/9=x y!", "1t@v=1,b=2", &many(32)] {
            assert_eq!(kept_of(valid), valid);
        }

        let long = format!("{}=1", "k".repeat(257));
        for wrong in [
            "A=1",
            "a.b=1",
            "a =1",
            "a@=1",
            "@a=1",
            "a@b@c=1",
            "t@fifteen-letters=1",
            "a=",
            "a=b=c",
            "a",
            &long,
            &many(32),
        ] {
            assert_eq!(kept_of(&format!("good=1,{wrong}")), "", "{wrong}");
        }
    }

    #[test]
    fn the_largest_context_is_read_back_and_no_longer_than_it_says() {
        let state = format!("a=1, ,b={},c={},d=4", "x".repeat(250), "y".repeat(256));
        let own = of(&[("traceparent", HEADER), ("tracestate", &state), ("tenant", &"7".repeat(506))]);
        assert_eq!(own.trace_state(), Some(format!("a=1,b={}", "x".repeat(250))));
        let note = Note { context: own.clone(), ..Note::default() };
        let (plain, noted) = (codec::pack_row(&7), note.after(codec::pack_row(&7)));
        assert_eq!(Note::unpack(&noted, "").unwrap(), (7, note));
        assert!(noted.len() <= plain.len() + own.wire_len());
    }
}
