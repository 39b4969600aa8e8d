//! How a workflow is connected: its children, its topics and streams, its schedule, its limits, its cleanup, and its types
//! for HTTP and events.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::spanned::Spanned as _;

use super::{imports, input, limits, output, tables};
use crate::{
    attr::{Schedule, Times},
    lower::Lowered,
    model::{Model, Workflow},
    params,
};

pub(super) fn expand(model: &Model, lowered: &Lowered) -> TokenStream {
    let is_child = model.workflow.is_child;
    // Only a message begins a series, so a workflow without topics has none.
    let holds_series = model.workflow.holds_series.unwrap_or(!lowered.topics.is_empty());
    let schedule = model.workflow.schedule.as_ref().map(|keys| schedule(keys, &model.workflow));
    let http = model.workflow.has_http.then(|| http(model, lowered));
    let events = model.workflow.has_events.then(|| events(&model.workflow));
    let limited = limits::expand(model);
    let (has_context, cleanup) = (model.workflow.has_context, cleanup(model, lowered));
    let interrupted = model.functions.iter().enumerate().filter_map(|(at, function)| {
        let (at, ms) = (tables::index(at), function.placement.interrupt_ms?);
        Some(quote!((__private::FunctionIndex(#at), #ms)))
    });
    let interrupted: Vec<_> = interrupted.collect();
    let prerequisites = model.functions.iter().filter_map(|function| {
        let (name, python) = (function.ident.to_string(), function.placement.python.as_ref()?);
        let python = function
            .import
            .as_ref()
            .map_or_else(|| quote_spanned!(python.span()=> &#python), |import| import.part("PYTHON"));
        Some(quote_spanned!(python.span()=> (#name, #python)))
    });
    let prerequisites: Vec<_> = prerequisites.collect();
    if !is_child
        && !has_context
        && cleanup.is_none()
        && interrupted.is_empty()
        && prerequisites.is_empty()
        && limited.is_none()
        && schedule.is_none()
        && http.is_none()
        && events.is_none()
        && lowered.children.is_empty()
        && lowered.topics.is_empty()
        && model.streams.is_empty()
    {
        return quote!(__private::Links::NONE);
    }
    let children = lowered.children.iter().map(|(node, workflow)| {
        let node = tables::index(*node);
        let site = quote_spanned!(workflow.span()=> __private::child_site::<<#workflow as __private::Sound<__COMPILES>>::Itself>(#node));
        if has_context { checked(&site, workflow.span(), quote!(__site.has_context), NO_CONTEXT) } else { site }
    });
    let topics =
        lowered.topics.iter().map(|topic| quote_spanned!(topic.span()=> __private::any_topic(&#topic)));
    let streams =
        model.streams.iter().map(|stream| quote_spanned!(stream.span()=> __private::any_stream(&#stream)));
    let distinct = [(&lowered.topics, "topics"), (&model.streams, "streams")].map(|(all, what)| {
        let why = format!("two {what} of the workflow have one name: rename one");
        let check = |second: &Ident| quote_spanned!(second.span()=> const _: () = ::core::assert!(__private::distinct([#(#all.name()),*]), #why););
        all.get(1).map(check)
    });
    let imports = imports(lowered);
    let limited = limited.unwrap_or_else(|| quote!(&[]));
    let [schedule, http, events, cleanup] = [schedule, http, events, cleanup].map(|value| match value {
        Some(value) => quote!(::core::option::Option::Some(#value)),
        None => quote!(::core::option::Option::None),
    });
    quote!({
        #imports
        #(#distinct)*
        __private::Links {
            is_child: #is_child,
            children: &[#(#children),*],
            topics: &[#(#topics),*],
            streams: &[#(#streams),*],
            schedule: #schedule,
            http: #http,
            events: #events,
            limited: #limited,
            has_context: #has_context,
            cleanup: #cleanup,
            holds_series: #holds_series,
            interrupted: &[#(#interrupted),*],
            prerequisites: &[#(#prerequisites),*],
        }
    })
}

const NO_CONTEXT: &str = "this workflow would lose the context of the run that starts it: add `context` to the `#[workflow(…)]` of the workflow that is started";

fn cleanup(Model { workflow, .. }: &Model, lowered: &Lowered) -> Option<TokenStream> {
    let (cleanup, has_compensations) = (workflow.cleanup.as_ref()?, lowered.has_compensations);
    let span = cleanup.span();
    let site = quote_spanned!(span=> __private::cleanup_site::<<#cleanup as __private::Sound<__COMPILES>>::Itself>(#has_compensations));
    let why = "a cleanup workflow has no cleanup of its own: remove `cleanup` from it, and redrive a cleanup that has failed";
    let site = checked(&site, span, quote!(!__site.run.has_cleanup), why);
    Some(if workflow.has_context {
        checked(&site, span, quote!(__site.run.has_context), NO_CONTEXT)
    } else {
        site
    })
}

/// The site of another workflow, with a compile error unless a condition on `__site` holds.
fn checked(site: &TokenStream, span: Span, condition: TokenStream, why: &str) -> TokenStream {
    let assertion = quote_spanned!(span=> ::core::assert!(#condition, #why));
    quote!({ let __site = #site; #assertion; __site })
}

fn schedule(schedule: &Schedule, workflow: &Workflow) -> TokenStream {
    let (mut calendar, mut local) = (TokenStream::new(), quote!(|_| ::core::option::Option::None));
    let (text, after) = match &schedule.times {
        Times::Cron(written) => {
            let (expression, zone) = (&written.value, schedule.zone());
            calendar = quote! {
                static __CALENDAR: ::std::sync::LazyLock<__private::Calendar> =
                    ::std::sync::LazyLock::new(|| __private::calendar(#expression, #zone));
            };
            local = quote!(|__time| __CALENDAR.local(__time));
            (format!("{expression} ({zone})"), quote!(|__time| __CALENDAR.after(__time)))
        }
        Times::Every(interval) => {
            let (ms, text) = &interval.value;
            (format!("every {text}"), quote!(|__time| (__time / #ms + 1).checked_mul(#ms)))
        }
        Times::Off => ("off".to_owned(), quote!(|_| ::core::option::Option::None)),
    };
    let input = match workflow.params.first().map(|param| &param.ty) {
        Some(ty) => quote_spanned!(ty.span()=> __private::AnyInput::of::<#ty>),
        None => quote!(|_| __private::AnyInput::of(())),
    };
    let (overlap, catch_up) = (format_ident!("{}", schedule.overlap), usize::from(schedule.catch_up));
    quote!({
        #calendar
        __private::Schedule {
            text: #text,
            after: #after,
            local: #local,
            overlap: __private::Overlap::#overlap,
            catch_up: #catch_up,
            input: #input,
        }
    })
}

fn events(workflow: &Workflow) -> TokenStream {
    let input = input(&workflow.params);
    let reader = quote!(__private::read_event::<#input>());
    let Some(function) = &workflow.event_key else { return reader };

    // The function gets a reference to each parameter.
    let arguments = match workflow.params.len() {
        1 => vec![quote_spanned!(function.span()=> __input)],
        count => Vec::from_iter(
            (0..count).map(syn::Index::from).map(|at| quote_spanned!(function.span()=> &__input.#at)),
        ),
    };
    quote_spanned!(function.span()=> #reader.keyed_by(|__input| {
        let __input = __input.downcast_ref::<#input>().expect("it was read as this type");
        #function(#(#arguments),*)
    }))
}

fn http(Model { workflow, streams, foreign_streams, .. }: &Model, lowered: &Lowered) -> TokenStream {
    let input = input(&workflow.params);
    let output = output(&workflow.output);
    let topics = &lowered.topics;
    let types = workflow.params.iter().map(|param| params::sent(&param.ty));
    quote!({
        use __private::{AnySchema as _, IsResult as _};
        const __PARAMS: &[__private::Schema] = &[#(|__all| __private::SchemaOf::<#types>::TYPE.schema(__all)),*];
        const __TOPICS: &[__private::Schema] = &[#(|__all| __private::SchemaOf::topic(&#topics).schema(__all)),*];
        const __REPLIES: &[__private::Schema] = &[#(|__all| __private::SchemaOf::reply(&#topics).schema(__all)),*];
        const __STREAMS: &[__private::Schema] = &[#(|__all| __private::SchemaOf::stream(&#streams).schema(__all)),*];
        __private::Http::of::<#input, #output>(__private::Probe::<#output>::IS_RESULT, [__PARAMS, __TOPICS, __REPLIES, __STREAMS])
            .with_foreign_streams(const { &[#(#foreign_streams.name()),*] })
    })
}
