//! The rules of `#[function(home)]`.

use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};
use quote::ToTokens as _;
use syn::FnArg;

use crate::{
    attr::{Choices, FunctionArgs},
    diagnostics::Diagnostics,
    fragments, positions,
    source::{FnItem, Source},
};

const METHODS: [&str; 3] = ["keep", "open", "read"];

pub(super) fn validate(source: &Source, diagnostics: &mut Diagnostics) {
    for (item, args) in source.functions() {
        if let Some(word) = &args.home {
            no_other_cloud(item, args, diagnostics);
            compatible_keys(word, args, diagnostics);
            free_name(item, diagnostics);
        } else if let Some(name) = used_without_key(item) {
            let function = &item.sig.ident;
            diagnostics.error(
                &name,
                format!(
                    "only a function with the option `home` has this variable, and `{function}` lacks the option\n\
                     note: `on` does not bind the variable, even if it names the home cloud\n\
                     help: write `#[function(home)]`, without `on` and `failover`"
                ),
            );
        }
    }
}

/// The first `home` in `home.keep(…).await` or the like, if nothing in the function could have declared that name.
pub(crate) fn used_without_key(item: &FnItem) -> Option<Ident> {
    let mut uses = Vec::new();
    find_uses(item.sig.inputs.to_token_stream(), &mut uses);
    find_uses(item.body.to_token_stream(), &mut uses);

    let are_all_ours = uses.iter().all(|(_, is_ours)| *is_ours);
    uses.into_iter().next().filter(|_| are_all_ours).map(|(name, _)| name)
}

/// The parameter that is named `home`.
pub(crate) fn parameter(item: &FnItem) -> Option<Ident> {
    let mut uses = Vec::new();
    for input in &item.sig.inputs {
        if let FnArg::Typed(param) = input {
            find_uses(param.pat.to_token_stream(), &mut uses);
        }
    }
    uses.into_iter().next().map(|(name, _)| name)
}

/// Adds each `home` that is no field after a dot, and whether it awaits one of our methods.
fn find_uses(tokens: TokenStream, uses: &mut Vec<(Ident, bool)>) {
    let tokens = fragments::flattened(tokens);

    for (at, token) in tokens.iter().enumerate() {
        match token {
            TokenTree::Group(group) => find_uses(group.stream(), uses),
            TokenTree::Ident(name) if name == "home" && (at == 0 || !positions::is(&tokens[at - 1], '.')) => {
                uses.push((name.clone(), awaits_method(&tokens[at + 1..])));
            }
            _ => {}
        }
    }
}

fn awaits_method(after: &[TokenTree]) -> bool {
    let [dot, TokenTree::Ident(method), TokenTree::Group(args), _, TokenTree::Ident(word), ..] = after else {
        return false;
    };

    positions::is(dot, '.')
        && METHODS.iter().any(|known| method == known)
        && args.delimiter() == Delimiter::Parenthesis
        && word == "await"
}

/// The keys above a `use` have joined those of the function by now, so this refuses them too.
fn no_other_cloud(item: &FnItem, args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    let any = if let Choices::Any(word) = &args.choices { Some(word) } else { None };

    for (key, cloud) in [("on", args.on.ident().or(any)), ("failover", args.failover.first())] {
        let Some(cloud) = cloud else { continue };
        diagnostics.error(
            cloud,
            format!(
                "`{}` has `home`, so it runs only on the workflow's home, and cannot have `{key}`\n\
                 note: no other cloud may open a `Resident`\n\
                 help: remove `{key}`; `#[workflow(home = …)]` chooses that cloud",
                item.sig.ident
            ),
        );
    }
}

fn compatible_keys(word: &Ident, args: &FunctionArgs, diagnostics: &mut Diagnostics) {
    let refusal = if args.pure.is_some() {
        "`home` excludes `pure`: each execution creates different handles\n\
         note: a `pure` function must return the same value each time\n\
         help: remove `pure`"
    } else if args.batch.is_some() {
        "`home` excludes `batch`: a resident belongs to one run, and a batch has the calls of many\n\
         note: `purge` finds a resident by its run\n\
         help: remove `batch`"
    } else if args.python.is_some() {
        "`home` excludes `python`: the Python process outlives the call, and serves functions without `home`\n\
         note: the process could pass the content of a resident to those functions\n\
         help: remove `python`, and call Python in another function"
    } else {
        return;
    };
    diagnostics.error(word, refusal);
}

fn free_name(item: &FnItem, diagnostics: &mut Diagnostics) {
    if let Some(name) = parameter(item) {
        diagnostics.error(
            &name,
            "the option `home` binds the variable `home`, which would hide this parameter\nhelp: give the parameter another name",
        );
    }
}
