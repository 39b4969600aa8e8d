//! The rules of `events(…)`.

use crate::{diagnostics::Diagnostics, source::Source};

pub(super) fn validate(source: &Source, diagnostics: &mut Diagnostics) {
    for (item, args) in source.workflows() {
        if let Some(function) = &args.event_key
            && item.sig.inputs.is_empty()
        {
            diagnostics.error(
                function,
                "`key` derives the run key from the workflow's parameters, and it has none\n\
                 note: without an input, all events would get the same run key\n\
                 help: take the event as a parameter, such as `upload: jointlambda::Object`",
            );
        }
    }
}
