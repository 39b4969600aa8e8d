//! Tests the whole expansion in process: what the macro emits for good and for broken input.

mod expansion;
mod hash;
mod mutated;
mod size;

use std::collections::HashSet;

use proc_macro2::{Group, TokenStream, TokenTree};
use quote::quote;

use crate::{Form, diagnostics::Diagnostics, expand_block, guarded, parse, resolve, validate};

fn expand(input: TokenStream) -> String {
    expand_block(input, Form::Items).to_string()
}

fn good() -> TokenStream {
    quote! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        #[derive(Clone)]
        struct Clip;
        /// Doubles twice.
        #[workflow(max_turns = 7)]
        pub async fn twice(x: u32) -> u32 { double(double(x).await).await }
        #[function(memory = 1024, timeout = "1m")]
        async fn double(x: u32) -> u32 { triple(x) - x }
        fn triple(x: u32) -> u32 { 3 * x }
    }
}

fn errors(output: &str) -> usize {
    output.matches("compile_error").count()
}

/// Leaves out what the macro adds to each function: its first statements.
fn as_written(output: TokenStream) -> TokenStream {
    let mut tokens: Vec<TokenTree> = output.into_iter().collect();
    let position =
        |word| tokens.iter().position(|token| matches!(token, TokenTree::Ident(name) if name == word));
    if let Some(scope) = position("_direct") {
        let length = tokens[scope..].iter().position(|token| crate::positions::is(token, ';')).unwrap();
        tokens.drain(scope - 1..=scope + length);
    } else if let (Some(level), Some(in_tests)) = (position("_level"), position("in_tests")) {
        // From `let _level` to the end of `in_tests! { … }`.
        tokens.drain(level - 1..in_tests + 3);

        // Then each unused parameter is bound again.
        while let [TokenTree::Ident(word), TokenTree::Ident(name), _, TokenTree::Ident(value), _, ..] =
            &tokens[level - 1..]
            && word == "let"
            && name == value
        {
            tokens.drain(level - 1..level + 4);
        }
    }
    let inside = |token| match token {
        TokenTree::Group(group) => Group::new(group.delimiter(), as_written(group.stream())).into(),
        other => other,
    };
    tokens.into_iter().map(inside).collect()
}

#[track_caller]
fn assert_holds(output: &str, item: TokenStream) {
    assert!(output.contains(&item.to_string()), "`{item}` is not in:\n{output}");
}

/// The words of an expansion. The id of a shared item ends with how often this process has expanded it, which is left out.
fn without_counts(expansion: &TokenStream) -> Vec<String> {
    let uncounted = |word: &str| match word.rsplit_once('_') {
        Some((name, _)) if name.contains("0x") => name.to_owned(),
        _ => word.to_owned(),
    };
    expansion.to_string().split(' ').map(uncounted).collect()
}

#[test]
fn both_spellings_give_the_same_tables_and_errors() {
    let mut refused = Vec::new();
    for items in mutated::seeds().into_iter().step_by(5) {
        let module = expand_block(quote!(mod name { #items }), Form::Module { args: TokenStream::new() });
        let block = expand_block(items, Form::Items);
        assert_eq!(without_counts(&module), without_counts(&quote!(mod name { #block })));
        refused.push(errors(&block.to_string()) > 0);
    }
    assert!(refused.contains(&true) && refused.contains(&false));
}

#[test]
fn a_panic_becomes_one_error_beside_the_items() {
    let output = guarded(good(), |_| panic!("a pass is wrong")).to_string();
    assert_eq!(errors(&output), 1, "{output}");
    assert!(output.contains("internal error of jointlambda-macros: a pass is wrong"), "{output}");
    assert_holds(&output, good());
}

#[test]
fn good_input_is_emitted_as_written_without_our_attributes() {
    let output = as_written(expand_block(good(), Form::Items)).to_string();
    assert_eq!(errors(&output), 0, "{output}");
    assert_holds(
        &output,
        quote!(
            const AWS: Cloud = Cloud::aws("ap-northeast-1");
        ),
    );
    assert_holds(
        &output,
        quote!(
            #[derive(Clone)]
            struct Clip;
        ),
    );
    assert_holds(
        &output,
        quote! {
            /// Doubles twice.
            pub async fn twice(x: u32) -> u32 { double(double(x).await).await }
        },
    );
    assert_holds(
        &output,
        quote!(
            async fn double(x: u32) -> u32 {
                triple(x) - x
            }
        ),
    );
    assert_holds(
        &output,
        quote!(
            fn triple(x: u32) -> u32 {
                3 * x
            }
        ),
    );
    assert!(!output.contains("max_turns ="), "{output}");
}

#[test]
fn the_same_input_gives_the_same_output() {
    assert_eq!(expand(good()), expand(good()));
    let wrong = || {
        quote!(
            #[function(a = 1, b = 2, on = X)]
            fn f(x: &str, y: impl T) {}
            #[workflow]
            fn g() {}
        )
    };
    assert_eq!(expand(wrong()), expand(wrong()));
}

#[test]
fn a_module_keeps_its_head_and_its_inner_attributes() {
    let content = good();
    let module = |content: &TokenStream| {
        quote! {
            #[allow(missing_docs)]
            pub(crate) mod twice { #![allow(unused)] use super::*; #content }
        }
    };
    let output = expand_block(module(&content), Form::Module { args: quote!() }).to_string();
    assert!(output.starts_with(&quote!(#[allow(missing_docs)] pub(crate) mod twice).to_string()));
    assert_eq!(errors(&output), 0, "{output}");

    let broken = quote!(#content #[function] fn again() {});
    let output = expand_block(module(&broken), Form::Module { args: quote!() }).to_string();
    assert_eq!(errors(&output), 1, "{output}");
    assert!(output.find("! [allow (unused)]") < output.find("compile_error"), "{output}");
}

#[test]
fn items_are_emitted_beside_errors() {
    let output = expand(quote! {
        const AWS: Cloud = Cloud::aws("us-east-1");
        use a::B;
        #[workflow]
        async fn run(x: B) -> B { step(x).await }
        #[function(memroy = 1)]
        async fn step(x: B) -> B { x }
    });
    assert_eq!(errors(&output), 1, "{output}");
    assert_holds(
        &output,
        quote!(
            use a::B;
        ),
    );
    assert_holds(
        &output,
        quote!(
            async fn run(x: B) -> B {
                step(x).await
            }
        ),
    );
    assert_holds(
        &output,
        quote!(
            async fn step(x: B) -> B {
                x
            }
        ),
    );
    assert!(output.contains("type Run = "), "{output}");
}

#[test]
fn half_typed_bodies_are_emitted_and_left_to_rustc() {
    let output = expand(quote! {
        const AWS: Cloud = Cloud::aws("us-east-1");
        #[workflow]
        pub async fn run(x: u32) -> u32 { let y = step(x). }
        #[function]
        async fn step(x: u32) -> u32 { let y = x. }
    });
    assert_eq!(errors(&output), 0, "{output}");
    assert_holds(&output, quote!(pub async fn run(x: u32) -> u32 { let y = step(x). }));
    assert_holds(&output, quote!(async fn step(x: u32) -> u32 { let y = x. }));
    assert_holds(
        &output,
        quote!(
            pub struct Run {}
        ),
    );
}

#[test]
fn a_half_typed_function_body_does_not_hinder_the_workflow() {
    let mut diagnostics = Diagnostics::new();
    let source = parse::parse(
        quote! {
            const AWS: Cloud = Cloud::aws("us-east-1");
            #[workflow]
            async fn run(x: u32) -> u32 { step(x).await }
            #[function]
            async fn step(x: u32) -> u32 { let y = x. }
        },
        &mut diagnostics,
    );
    validate::validate(&source, validate::Scope::Whole, &mut diagnostics);
    assert!(diagnostics.is_empty());
    assert!(resolve::resolve(&source, 0, &HashSet::new(), false).is_some());
}

#[test]
fn a_half_typed_signature_takes_no_other_item_with_it() {
    let output = expand(quote! {
        const AWS: Cloud = Cloud::aws("us-east-1");
        #[function(on = AWS)]
        async fn step(x: u32) -> u32 { x }
        #[workflow]
        async fn run(x:) -> u32 { step(x).await }
        const ALI: Cloud = Cloud::
        #[function(on = ALI)]
        async fn
    });
    assert_eq!(errors(&output), 0, "{output}");
    assert_holds(
        &output,
        quote!(
            async fn step(x: u32) -> u32 {
                x
            }
        ),
    );
    assert_holds(&output, quote!(as_written! { async fn run(x:) -> u32 { step(x).await } }));
    assert_holds(&output, quote!(as_written! { const ALI: Cloud = Cloud:: }));
    assert_holds(&output, quote!(as_written! { async fn }));
    assert_holds(
        &output,
        quote!(
            struct Run {}
        ),
    );
}

#[test]
fn nonsense_neither_panics_nor_goes_unreported() {
    for text in
        ["", ";", "#[function]", "#[workflow]", "1 + 1", "#![x]", "fn", "const", "pub", "#[workflow] ;"]
    {
        assert!(errors(&expand(text.parse().unwrap())) > 0, "{text}");
        expand_block(text.parse().unwrap(), Form::Module { args: quote!() });
    }
}

#[test]
fn a_macro_of_another_crate_is_known_by_its_import() {
    let stops_at_err = |outside: &str, inside: &str| {
        let text = format!(
            "const AWS: Cloud = Cloud::aws(\"us-east-1\");
            {outside}
            #[workflow]
            async fn run(x: u32) -> Result<u32> {{ {inside} let (x,) = try_join!(step(x))?; Ok(x) }}
            #[function]
            async fn step(x: u32) -> Result<u32> {{ Ok(x) }}"
        );
        expand(text.parse().unwrap()).contains(jointlambda_providers::bounds::UNTIL_ERR)
    };
    for import in ["use tokio::{join, try_join};", "use {std::mem, futures::future::try_join};"] {
        assert!(stops_at_err(import, "") && stops_at_err("", import), "{import}");
    }
    assert!(!stops_at_err("use jointlambda::prelude::try_join;", "use tokio::join;"));
}

#[test]
fn brackets_that_are_nested_too_deep_for_the_parser_are_refused() {
    let nested = (0..300).fold(quote!(x), |inside, _| quote!((#inside)));
    let output = expand(quote! {
        #[workflow]
        async fn run(x: u32) -> u32 { #nested }
    });
    assert!(output.contains("brackets are nested more than 200 deep here"), "{output}");
}

#[test]
fn items_from_another_macro_are_seen_through_its_invisible_groups() {
    let hidden = |tokens: TokenStream| {
        proc_macro2::TokenTree::Group(proc_macro2::Group::new(proc_macro2::Delimiter::None, tokens))
    };
    let cloud = hidden(quote!(
        const AWS: Cloud = Cloud::aws("us-east-1");
    ));
    let run = hidden(quote!(
        #[workflow]
        async fn run(x: u32) -> u32 {
            step(x).await
        }
    ));
    let vis = hidden(quote!(pub(crate)));
    let output = expand(quote!(#cloud #run #[function] #vis async fn step(x: u32) -> u32 { x }));
    assert_eq!(errors(&output), 0, "{output}");
}
