//! Parses tokens into items: clouds and functions, with their attributes and signatures.
//!
//! Bodies stay groups of tokens. Every item keeps the tokens that are emitted for it, without our own
//! attributes. This module checks only the syntax: rules are in `validate`.

use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::{
    Expr, ExprLit, Lit, LitStr, Signature, Token, Type, Visibility,
    parse::{ParseStream, Parser},
};

use jointlambda_providers::Provider;

use crate::{
    attr, crate_name,
    diagnostics::Diagnostics,
    fragments,
    lower::unwrapped,
    params,
    scan::{self, Head, RawAttribute, RawItem},
    shared::Marked,
    source::{BrokenItem, BrokenKind, CloudItem, Declares, FnItem, Item, OtherItem, Role, Source},
    upgrade::Upgrade,
    value::between_commas,
};

pub(crate) fn parse(tokens: TokenStream, diagnostics: &mut Diagnostics) -> Source {
    let has_fragments = fragments::are_in(tokens.clone());
    let items = scan::split(tokens).into_iter().map(|raw| item(raw, diagnostics)).collect();
    let source = Source { items, declared: Vec::new(), missing: Vec::new(), has_fragments };
    Source { declared: crate::subroutines::find(&source), ..source }
}

fn item(mut raw: RawItem, diagnostics: &mut Diagnostics) -> Item {
    let marker = take_markers(&mut raw, diagnostics);
    match (raw.head(), marker) {
        (Head::Fn { .. }, Some(marker)) => function(raw, marker, diagnostics),
        (Head::Const { is_static: false, .. }, None) => constant(raw, diagnostics),
        (_, Some(Marker { word, keys, role })) => {
            let is_function = matches!(role, Role::Function(_));
            let marked = is_function.then(|| Marked::of_use(&raw, &word, keys, diagnostics)).flatten();
            if marked.is_none() {
                diagnostics.error(
                    &word,
                    format!(
                        "`#[{word}]` belongs on a function\nhelp: write it above an `async fn`, or remove it"
                    ),
                );
            }
            Item::Other(OtherItem { marked: marked.map(Box::new), ..other(raw, diagnostics) })
        }
        (Head::Fn { ident: Some(name), .. }, None) if raw.attributes.iter().any(is_left_to_rustc) => {
            let marked = Marked {
                marker: name.clone(),
                names: vec![name.clone()],
                keys: TokenStream::new(),
                is_use: false,
            };
            Item::Other(OtherItem {
                declares: None,
                marked: Some(Box::new(marked)),
                ..other(raw, diagnostics)
            })
        }
        (_, None) if !raw.is_whole() => {
            match raw.attributes.last() {
                Some(last) if raw.rest.is_empty() => diagnostics.error(
                    last,
                    "no item follows this attribute or doc comment\nhelp: write the item that it belongs to, or remove it",
                ),
                _ => diagnostics.leave_to_rustc(),
            }
            let tokens = raw.rest.into_iter().collect();
            Item::Broken(BrokenItem { kind: BrokenKind::Other, ident: None, tokens })
        }
        (_, None) => Item::Other(other(raw, diagnostics)),
    }
}

/// Whether an attribute is `#[function]` inside `cfg_attr`, or with a path.
fn is_left_to_rustc(attribute: &RawAttribute) -> bool {
    let is_function = |tokens: &[TokenTree]| {
        let names = tokens.iter().take_while(|token| !matches!(token, TokenTree::Group(_)));
        let names = Vec::from_iter(names.filter_map(scan::ident));
        names.last().is_some_and(|last| *last == "function")
            && (names.len() == 1 || crate_name::is_ours(names[0]))
    };

    match &attribute.content.stream().into_iter().collect::<Vec<_>>()[..] {
        [TokenTree::Ident(name), TokenTree::Group(args)] if name == "cfg_attr" => {
            between_commas(args.stream()).iter().skip(1).any(|inner| is_function(inner))
        }
        tokens => is_function(tokens),
    }
}

fn other(mut raw: RawItem, diagnostics: &mut Diagnostics) -> OtherItem {
    let is_constant = matches!(raw.head(), Head::Const { .. });
    let [is_topic, is_stream] = ["topic", "stream"].map(|mark| {
        let is_mark =
            |attribute: &mut RawAttribute| is_constant && attribute.name().is_some_and(|name| name == mark);
        raw.attributes.extract_if(.., is_mark).count() > 0
    });
    let marked = raw
        .attributes
        .extract_if(.., |attribute| attribute.name().is_some_and(|name| name == "upgrade"))
        .next();
    let upgrade = marked.and_then(|attribute| {
        let args = match attribute.content.stream().into_iter().nth(1) {
            Some(TokenTree::Group(args)) => args.stream(),
            _ => TokenStream::new(),
        };
        Upgrade::parse(&attribute.name()?, args, raw.to_token_stream(), diagnostics).map(Box::new)
    });
    let declares = match raw.head() {
        Head::Type { ident } => Some(Declares::Type(ident.clone())),
        Head::Fn { is_async, ident } => ident.map(|ident| Declares::Fn { ident: ident.clone(), is_async }),
        Head::Const { ident, .. } => Some(Declares::Constant(ident.clone())),
        Head::Macro { ident } => Some(Declares::Macro(ident.clone())),
        Head::Other => None,
    };
    OtherItem { declares, is_topic, is_stream, upgrade, marked: None, tokens: raw.to_token_stream() }
}

/// One of our attributes.
struct Marker {
    /// `function` or `workflow`.
    word: Ident,
    keys: TokenStream,
    role: Role,
}

/// Removes `#[function]` and `#[workflow]` from the item's attributes and parses them. If a function has
/// both, `#[workflow]` counts. Otherwise a missing workflow would be a second message for one mistake.
fn take_markers(raw: &mut RawItem, diagnostics: &mut Diagnostics) -> Option<Marker> {
    let mut taken: Option<Marker> = None;
    raw.attributes.retain(|attribute| {
        let Some(marker) = attribute.name().filter(|name| name == "function" || name == "workflow") else {
            return true;
        };
        let again = taken.as_ref().map(|first| &first.word);
        if let Some(first) = again {
            let rule = if *first == marker {
                format!("`#[{marker}]` is given twice\nhelp: keep one attribute, and put all options into it")
            } else {
                "a function is either a `#[function]` or the `#[workflow]`\n\
                 note: a `#[function]` does the work, and the `#[workflow]` decides the order of the calls\n\
                 help: keep one of the two"
                    .into()
            };
            diagnostics.error(&marker, rule);
        }
        let counts = again.is_none_or(|first| first == "function" && marker == "workflow");
        let keys = arguments(&marker, attribute.content.stream(), diagnostics);
        let role = if marker == "function" {
            Role::Function(Box::new(attr::function(keys.clone(), diagnostics)))
        } else {
            Role::Workflow(Box::new(attr::workflow(keys.clone(), diagnostics)))
        };
        if counts {
            taken = Some(Marker { word: marker, keys, role });
        }
        false
    });
    taken
}

/// The arguments in the parentheses of `function(…)`.
fn arguments(marker: &Ident, content: TokenStream, diagnostics: &mut Diagnostics) -> TokenStream {
    let after_name = content.into_iter().skip(1).collect::<Vec<_>>();
    match after_name.as_slice() {
        [] => TokenStream::new(),
        [TokenTree::Group(group)] if group.delimiter() == Delimiter::Parenthesis => group.stream(),
        wrong => {
            let example = if marker == "function" { "function(on = AWS)" } else { "workflow(home = AWS)" };
            let wrong: TokenStream = wrong.iter().cloned().collect();
            diagnostics.error(
                &wrong,
                format!("the options of `#[{marker}]` go in parentheses\nhelp: write `#[{example}]`"),
            );
            TokenStream::new()
        }
    }
}

fn function(raw: RawItem, marker: Marker, diagnostics: &mut Diagnostics) -> Item {
    let Marker { word: marker, keys, role } = marker;

    // rustc does not know that `show(…)` reads variables.
    let shows = matches!(&role, Role::Workflow(args) if !args.show.is_empty());
    let allowed = shows.then(|| quote!(#[allow(unused_variables, unused_assignments)]));
    let tokens = quote!(#allowed #raw);
    let (head, body) = match raw.rest.split_last() {
        Some((TokenTree::Group(body), head)) if body.delimiter() == Delimiter::Brace => (head, Some(body)),
        Some((TokenTree::Punct(end), head)) if end.as_char() == ';' => (head, None),
        _ => (raw.rest.as_slice(), None),
    };
    let signature = |input: ParseStream<'_>| Ok((input.parse::<Visibility>()?, input.parse::<Signature>()?));
    match signature.parse2(head.iter().cloned().collect()) {
        Ok((vis, sig)) => {
            if body.is_none() {
                diagnostics.leave_to_rustc();
            }
            Item::Function(Box::new(FnItem {
                role,
                marker,
                keys,
                doc: doc(&raw),
                vis,
                sig,
                body: body.cloned(),
                attributes: raw.attributes.iter().map(ToTokens::to_token_stream).collect(),
                cfg: cfg(&raw),
                tokens,
                import: None,
            }))
        }
        Err(_) => {
            diagnostics.leave_to_rustc();
            let kind = match role {
                Role::Function(_) => BrokenKind::Function,
                Role::Workflow(_) => BrokenKind::Workflow,
            };
            let ident = match raw.head() {
                Head::Fn { ident, .. } => ident.cloned(),
                _ => None,
            };
            Item::Broken(BrokenItem { kind, ident, tokens })
        }
    }
}

/// A `const`: a cloud when its type is `Cloud`.
fn constant(raw: RawItem, diagnostics: &mut Diagnostics) -> Item {
    let head = |input: ParseStream<'_>| {
        let vis = input.parse::<Visibility>()?;
        input.parse::<Token![const]>()?;
        let ident = input.parse::<Ident>()?;
        input.parse::<Token![:]>()?;
        let ty = input.parse::<Type>()?;
        Ok((vis, ident, ty, input.parse::<TokenStream>()?))
    };
    let Ok((vis, ident, ty, rest)) = head.parse2(raw.rest.iter().cloned().collect()) else {
        return Item::Other(other(raw, diagnostics));
    };
    if !matches!(params::unwrapped(&ty), Type::Path(path) if path.path.segments.last().is_some_and(|last| last.ident == "Cloud"))
    {
        return Item::Other(other(raw, diagnostics));
    }
    let tokens = raw.to_token_stream();
    let initialiser = |input: ParseStream<'_>| {
        input.parse::<Token![=]>()?;
        let value = input.parse::<Expr>()?;
        input.parse::<Token![;]>()?;
        Ok(value)
    };
    let Ok(value) = initialiser.parse2(rest) else {
        diagnostics.leave_to_rustc();
        return Item::Broken(BrokenItem { kind: BrokenKind::Cloud, ident: Some(ident), tokens });
    };

    let alias = match unwrapped(&value) {
        Expr::Path(path) if path.qself.is_none() && is_shared_constant(&path.path) => Some(path.path.clone()),
        _ => None,
    };
    let (value, refused_by_rustc) =
        if alias.is_some() { (None, false) } else { cloud_value(&value, diagnostics) };
    let stand_in = refused_by_rustc.then(|| Box::new(ty));
    Item::Cloud(CloudItem { vis, ident, value, alias, cfg: cfg(&raw), tokens, stand_in })
}

/// Whether a path can name a constant of a module, and not one of a type.
fn is_shared_constant(path: &syn::Path) -> bool {
    path.segments.iter().rev().skip(1).all(|module| !module.ident.to_string().starts_with(char::is_uppercase))
}

/// A help text with an example for each provider.
fn cloud_forms() -> String {
    format!(
        "help: write {}",
        crate::suggest::one_of(Provider::ALL.iter().map(|provider| example_of(*provider)))
    )
}

/// An example of a cloud of this provider.
pub(crate) fn example_of(provider: Provider) -> String {
    format!("Cloud::{}(\"{}\")", provider.id(), provider.row().region)
}

/// Reads the provider and region of `Cloud::aws("…")`, or reports an error. The `bool` says whether rustc
/// would report that error, too.
fn cloud_value(value: &Expr, diagnostics: &mut Diagnostics) -> (Option<(Provider, LitStr)>, bool) {
    let Some((constructor, region)) = constructor(value) else {
        let forms = cloud_forms();
        diagnostics.error(
            value,
            format!(
                "a cloud is declared with a provider and its region\n\
                 note: jointlambda reads both at compile time\n{forms}"
            ),
        );
        return (None, false);
    };
    let Some(provider) = Provider::named(&constructor.to_string()) else {
        diagnostics.error(
            &constructor,
            format!(
                "unknown provider `{constructor}`\n\
                 note: `aliyun` is Alibaba Cloud, and `server` is your own workers with PostgreSQL\n{}",
                cloud_forms()
            ),
        );
        return (None, true);
    };
    match region.as_slice() {
        [Expr::Lit(ExprLit { lit: Lit::Str(region), .. })] => (Some((provider, region.clone())), false),
        [region] => {
            diagnostics.error(
                *region,
                format!(
                    "a region must be a string literal\n\
                     note: jointlambda reads the region at compile time, and a macro cannot read a constant or a variable\n{}",
                    cloud_forms()
                ),
            );
            (None, !matches!(region, Expr::Path(_) | Expr::Call(_) | Expr::Macro(_)))
        }
        _ => {
            let forms = cloud_forms();
            let what = provider.row().region_word;
            diagnostics.error(
                value,
                format!(
                    "`Cloud::{constructor}` takes one {what}\n\
                     note: all else, such as the URL of a database, belongs in jointlambda.toml\n{forms}"
                ),
            );
            (None, true)
        }
    }
}

/// `aws` and the arguments of `path::Cloud::aws(…)`.
fn constructor(value: &Expr) -> Option<(Ident, Vec<&Expr>)> {
    let Expr::Call(call) = unwrapped(value) else { return None };
    let Expr::Path(function) = unwrapped(&call.func) else { return None };
    let mut segments = function.path.segments.iter().rev();
    let (name, ty) = (segments.next()?, segments.next()?);
    (ty.ident == "Cloud").then(|| (name.ident.clone(), call.args.iter().map(unwrapped).collect()))
}

/// The first line of the doc comment.
fn doc(raw: &RawItem) -> String {
    let text = raw.attributes.iter().filter(|attribute| attribute.name().is_some_and(|name| name == "doc"));
    let lines = text.filter_map(|attribute| {
        let literal = attribute.content.stream().into_iter().nth(2)?;
        syn::parse2::<LitStr>(literal.into()).ok()
    });
    let first = lines.map(|line| line.value()).find(|line| !line.trim().is_empty());
    first.map(|line| line.trim().lines().next().unwrap_or_default().trim().to_owned()).unwrap_or_default()
}

/// The first `#[cfg(…)]`. Clouds and functions cannot have one.
fn cfg(raw: &RawItem) -> Option<TokenStream> {
    let cfg = raw.attributes.iter().find(|attribute| attribute.name().is_some_and(|name| name == "cfg"));
    cfg.map(|attribute| attribute.content.stream())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_doc_is_the_first_line_that_says_something() {
        let mut diagnostics = Diagnostics::new();
        let text = "#[function] ///\n/// Splits a clip.\n/// More.\nasync fn split() {}";
        let source = parse(text.parse().unwrap(), &mut diagnostics);
        assert_eq!(source.fns().next().unwrap().doc, "Splits a clip.");
        assert!(diagnostics.is_empty());
    }
}
