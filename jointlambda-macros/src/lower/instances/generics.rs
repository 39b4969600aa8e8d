//! Writes the types of one use into the signature and the body of a subroutine.
//!
//! A type that the call does not name becomes `_`. That is enough where only values have the type. If the body names
//! it, the call has to name it, too.

use std::collections::BTreeMap;

use proc_macro2::{Delimiter, Group, Ident, Literal, TokenStream, TokenTree};
use quote::{ToTokens, quote, quote_spanned};
use syn::{
    Block, Expr, FnArg, GenericArgument, GenericParam, Generics, Item, Local, Pat, PathArguments,
    PathSegment, Signature, Type, TypeParamBound, WherePredicate, parse_quote, parse_quote_spanned,
    visit::{self, Visit},
    visit_mut::{self, VisitMut},
};

use super::{Callable, Subroutine};
use crate::{
    diagnostics::Diagnostics,
    lower::{captures, format::may_capture, path_ident},
    model::{Model, Param},
    resolve,
    subroutines::{Declared, Owner, has_word, type_name},
};

/// The name of `self` in an inlined method.
pub(super) const SELF: &str = "self__";

/// What a call says about the generic parameters of a subroutine and its `impl`, by their names.
#[derive(Default)]
pub(super) struct Arguments(BTreeMap<String, TokenStream>);

impl Arguments {
    /// `named` is the type before the method's name, and `turbofish` what follows that name.
    pub(super) fn of<'a>(
        declared: &Declared,
        named: Option<&Type>,
        turbofish: impl Iterator<Item = &'a GenericArgument>,
    ) -> Self {
        let given = turbofish.filter(|given| !matches!(given, GenericArgument::Lifetime(_)));
        let all = names(&declared.sig.generics)
            .zip(given)
            .map(|(name, given)| (name.to_string(), given.to_token_stream()));
        let mut arguments = Arguments(all.filter(|(_, given)| given.to_string() != "_").collect());
        if let Some((owner, named)) = declared.owner.as_ref().zip(named) {
            arguments.unify(&owner.generics, &owner.ty, named);
        }
        arguments
    }

    /// Learns from the type of a `let`, whose value is that of the call after it was unwrapped so many times.
    pub(super) fn infer(&mut self, declared: &Declared, expected: &Type, unwrapped: usize) {
        let output = resolve::output(&declared.sig);
        let is_wrapper = |ty: &&Type| type_name(ty).is_some_and(|name| name == "Result" || name == "Option");
        let inner =
            (0..unwrapped).try_fold(&output, |ty, _| parts(Some(ty).filter(is_wrapper)?).first().copied());
        inner.into_iter().for_each(|inner| self.unify(&declared.sig.generics, inner, expected));
    }

    fn unify(&mut self, generics: &Generics, pattern: &Type, ty: &Type) {
        match type_name(pattern) {
            _ if has_word(&ty.to_token_stream(), &["_"]) && parts(ty).is_empty() => {}
            Some(name) if names(generics).any(|own| own == name) => {
                self.0.entry(name.to_string()).or_insert_with(|| ty.to_token_stream());
            }
            name if name == type_name(ty) => {
                parts(pattern)
                    .into_iter()
                    .zip(parts(ty))
                    .for_each(|(pattern, ty)| self.unify(generics, pattern, ty));
            }
            _ => {}
        }
    }

    pub(super) fn text(&self) -> String {
        self.0.iter().map(|(name, given)| format!("{name} = {given};")).collect()
    }
}

/// The types directly inside a type.
fn parts(ty: &Type) -> Vec<&Type> {
    match ty {
        Type::Tuple(tuple) => tuple.elems.iter().collect(),
        Type::Path(path) => path.path.segments.last().map(type_arguments).unwrap_or_default(),
        _ => Vec::new(),
    }
}

fn type_arguments(segment: &PathSegment) -> Vec<&Type> {
    let all = super::turbofish(&segment.arguments);
    all.filter_map(|given| if let GenericArgument::Type(ty) = given { Some(ty) } else { None }).collect()
}

/// The names of the parameters that are no lifetimes.
fn names(generics: &Generics) -> impl Iterator<Item = &Ident> {
    generics.params.iter().filter_map(|param| match param {
        GenericParam::Type(param) => Some(&param.ident),
        GenericParam::Const(param) => Some(&param.ident),
        GenericParam::Lifetime(_) => None,
    })
}

fn generics_of(declared: &Declared) -> impl Iterator<Item = &Generics> {
    declared.owner.iter().map(|owner| &owner.generics).chain([&declared.sig.generics])
}

/// The traits that a type parameter or an `impl Trait` is said to implement, or what a reference to one points to.
pub(super) fn bounds<'d>(declared: &'d Declared, ty: &'d Type) -> Vec<&'d syn::Path> {
    let all: Vec<_> = match ty {
        Type::Reference(to) => return bounds(declared, &to.elem),
        Type::Paren(inner) => return bounds(declared, &inner.elem),
        Type::ImplTrait(hidden) => hidden.bounds.iter().collect(),
        _ => {
            let inline = generics_of(declared).flat_map(Generics::type_params);
            let inline =
                inline.filter(|param| Some(&param.ident) == type_name(ty)).flat_map(|param| &param.bounds);
            let clauses = generics_of(declared)
                .flat_map(|generics| &generics.where_clause)
                .flat_map(|all| &all.predicates);
            let clauses = clauses.filter_map(|clause| {
                if let WherePredicate::Type(clause) = clause { Some(clause) } else { None }
            });
            inline
                .chain(clauses.filter(|clause| clause.bounded_ty == *ty).flat_map(|clause| &clause.bounds))
                .collect()
        }
    };
    all.into_iter()
        .filter_map(|bound| if let TypeParamBound::Trait(bound) = bound { Some(&bound.path) } else { None })
        .collect()
}

/// How a path names the type of an `impl`, without its generic arguments.
pub(super) fn path_of(Owner { ty, of_trait, .. }: &Owner) -> TokenStream {
    match (type_name(ty), of_trait) {
        (Some(name), _) => name.to_token_stream(),
        (None, Some(of_trait)) => quote!(<#ty as #of_trait>),
        (None, None) => quote!(<#ty>),
    }
}

/// The subroutine for a call at `at`. Its body is not prepared. `None` after an error.
pub(super) fn instantiate(
    model: &Model,
    position: usize,
    at: &Ident,
    given: &Arguments,
    diagnostics: &mut Diagnostics,
) -> Option<Subroutine> {
    let (declared, before) = (&model.declared[position], diagnostics.len());
    check_output(&declared.sig, diagnostics);
    check_named_types(declared, at, given, diagnostics);
    if declared.is_generic() || declared.owner.as_ref().is_some_and(|owner| owner.is_default) {
        check_methods(model, declared.body.to_token_stream(), diagnostics);
    }
    let substitution = Substitution { declared, given };
    let receiver = declared.sig.inputs.iter().filter_map(|input| match input {
        FnArg::Receiver(receiver) => Some(parameter_of(receiver.to_token_stream())),
        FnArg::Typed(_) => None,
    });
    let written: Vec<Param> = receiver.chain(resolve::params(&declared.sig)).collect();
    let callables = written.iter().enumerate();
    let callables: Vec<_> = callables
        .filter_map(|(at, param)| {
            Some((at, Callable::of(declared, param, &|ty| substitution.ty(ty), diagnostics)?))
        })
        .collect();
    if diagnostics.len() > before {
        return None;
    }
    let name = declared.sig.ident.clone();
    let is_checked = (declared.owner.is_some() || declared.is_generic()) && callables.is_empty();
    Some(Subroutine {
        key: name.clone(),
        declared: Some(position),
        params: written
            .iter()
            .map(|Param { pat, ty }| Param { pat: pat.clone(), ty: substitution.ty(ty) })
            .collect(),
        callables,
        output: substitution.ty(&resolve::output(&declared.sig)),
        body: match declared.owner.is_some() || !declared.sig.generics.params.is_empty() {
            true => syn::parse2(substitution.tokens(declared.body.to_token_stream())).ok()?,
            false => declared.body.clone(),
        },
        original: is_checked.then(|| substitution.original(at)),
        as_method: None,
        spelled: None,
        has_copies: false,
        name,
    })
}

/// `self` in any of its forms, as an ordinary parameter.
fn parameter_of(receiver: TokenStream) -> Param {
    let tokens: Vec<TokenTree> = receiver.into_iter().collect();
    let at = tokens.iter().position(|token| token.to_string() == "self").unwrap_or_default();
    let (before, name) = (&tokens[..at], Ident::new(SELF, tokens[at].span()));
    let mutable = before.iter().find(|token| token.to_string() == "mut");
    match (
        before.iter().any(|token| token.to_string() == "&"),
        tokens.get(at + 2..).filter(|ty| !ty.is_empty()),
    ) {
        (true, _) => Param { pat: parse_quote!(#name), ty: parse_quote!(&#mutable Self) },
        (false, Some(ty)) => Param { pat: parse_quote!(#mutable #name), ty: parse_quote!(#(#ty)*) },
        (false, None) => Param { pat: parse_quote!(#mutable #name), ty: parse_quote!(Self) },
    }
}

/// The value of a subroutine is stored, and its type is written in the glue.
fn check_output(sig: &Signature, diagnostics: &mut Diagnostics) {
    struct Finder(Option<TokenStream>);
    impl<'ast> Visit<'ast> for Finder {
        fn visit_type(&mut self, ty: &'ast Type) {
            let is_borrow = matches!(ty, Type::Reference(to) if to.lifetime.as_ref().is_none_or(|name| name.ident != "static"));
            if is_borrow || matches!(ty, Type::ImplTrait(_)) {
                self.0.get_or_insert_with(|| ty.to_token_stream());
            }
            visit::visit_type(self, ty);
        }
    }
    let (name, mut finder) = (&sig.ident, Finder(None));
    finder.visit_return_type(&sig.output);
    if let Some(returned) = finder.0 {
        diagnostics.error(
            &returned,
            format!(
                "`{name}` makes calls or waits, so it is a subroutine, and returns a concrete, owned type\n\
                 note: a subroutine is inlined, and its result may have to be stored\n\
                 help: return `String` instead of `&str`, and a named type instead of `impl Trait`"
            ),
        );
    }
}

/// Refuses a call that leaves out a type which the body names. The type of a `let` can be inferred from an argument.
fn check_named_types(declared: &Declared, at: &Ident, given: &Arguments, diagnostics: &mut Diagnostics) {
    struct WithoutTypesOfLets;
    impl VisitMut for WithoutTypesOfLets {
        fn visit_local_mut(&mut self, local: &mut Local) {
            if let Pat::Type(typed) = &mut local.pat {
                *typed.ty = parse_quote!(_);
            }
            visit_mut::visit_local_mut(self, local);
        }
    }
    let mut bare = declared.body.clone();
    WithoutTypesOfLets.visit_block_mut(&mut bare);
    let (inputs, owner) = (&declared.sig.inputs, declared.owner.as_ref().map(|owner| &owner.ty));
    let is_needed = |name: &&Ident| {
        let text = name.to_string();
        let body = if has_word(&quote!(#inputs #owner), &[&text]) { &bare } else { &declared.body };
        let words = [&*text, if owner.and_then(type_name) == Some(*name) { "Self" } else { &text }];
        !given.0.contains_key(&text) && has_word(&body.to_token_stream(), &words)
    };
    let holes = |generics| {
        names(generics).map(|name| if is_needed(&name) { "Type" } else { "_" }).collect::<Vec<_>>().join(", ")
    };
    let (name, own) = (&declared.sig.ident, &declared.sig.generics);
    let (missing, call) = match (names(own).find(is_needed), &declared.owner) {
        (Some(missing), _) => (missing, format!("{name}::<{}>(…)", holes(own))),
        (None, Some(owner)) if let Some(missing) = names(&owner.generics).find(is_needed) => {
            (missing, format!("{}::<{}>::{name}(…)", path_of(owner), holes(&owner.generics)))
        }
        _ => return,
    };
    diagnostics.error(
        at,
        format!(
            "`{name}` is inlined and names its type `{missing}`, so a call has to say which type that is\n\
             note: the body of the subroutine uses this type parameter, and jointlambda cannot infer types\n\
             help: write `{call}`"
        ),
    );
}

/// Refuses a method in generic code that would mean another one for a concrete type.
fn check_methods(model: &Model, tokens: TokenStream, diagnostics: &mut Diagnostics) {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    for (at, token) in tokens.iter().enumerate() {
        let before = |back: usize| at.checked_sub(back).map(|at| tokens[at].to_string()).unwrap_or_default();
        match token {
            TokenTree::Group(group) => check_methods(model, group.stream(), diagnostics),
            TokenTree::Ident(name) if let Some(of) = model.shadowed_methods.get(&name.to_string()) => {
                let is_called = matches!(tokens.get(at + 1), Some(TokenTree::Group(_)));
                if is_called && (before(1) == "." || before(1) == ":" && *of != before(3) && before(3) != ">")
                {
                    diagnostics.error(
                        name,
                        format!(
                            "`{name}` is both a method of `{of}` and an inherent method, and the inlined subroutine would call the inherent method\n\
                             note: inlining replaces a type parameter with the concrete type, and Rust then prefers the type's inherent method\n\
                             help: write `{of}::{name}(…)`, or rename one of the two methods"
                        ),
                    );
                }
            }
            _ => {}
        }
    }
}

/// Writes `name.into()` as `Into::<String>::into(name)` if the parameter `name` is an `impl Into<String>`, and the same
/// for `as_ref` and `borrow`. A concrete type has several such conversions.
pub(super) fn name_conversions(declared: &Declared, given: &Arguments, body: &mut Block) {
    struct Conversion<'a>(Option<&'a Ident>, &'static str, Expr);
    impl VisitMut for Conversion<'_> {
        fn visit_local_mut(&mut self, local: &mut Local) {
            local.init.iter_mut().for_each(|init| self.visit_local_init_mut(init));
            self.visit_pat_mut(&mut local.pat);
        }

        fn visit_pat_ident_mut(&mut self, pat: &mut syn::PatIdent) {
            self.0.take_if(|name| **name == pat.ident);
        }

        fn visit_expr_mut(&mut self, expr: &mut Expr) {
            match expr {
                Expr::MethodCall(call)
                    if call.method == self.1 && self.0.is_some() && path_ident(&call.receiver) == self.0 =>
                {
                    *expr = self.2.clone();
                }
                _ => visit_mut::visit_expr_mut(self, expr),
            }
        }

        fn visit_item_mut(&mut self, _: &mut Item) {}
    }
    for Param { pat, ty } in &resolve::params(&declared.sig) {
        let Pat::Ident(syn::PatIdent { ident, .. }) = pat else { continue };
        for (of, method, path) in [
            ("Into", "into", quote!(convert)),
            ("AsRef", "as_ref", quote!(convert)),
            ("Borrow", "borrow", quote!(borrow)),
        ] {
            let named = bounds(declared, ty)
                .into_iter()
                .filter_map(|bound| bound.segments.last().filter(|last| last.ident == of));
            let [bound] = named.collect::<Vec<_>>()[..] else { continue };
            let (target, of) =
                (Substitution { declared, given }.tokens(bound.arguments.to_token_stream()), &bound.ident);
            let borrow = (method != "into" && !matches!(ty, Type::Reference(_))).then(|| quote!(&));
            let name = Ident::new(method, ident.span());
            let call =
                parse_quote_spanned!(ident.span()=> ::core::#path::#of::#target::#name(#borrow #ident));
            Conversion(Some(ident), method, call).visit_block_mut(body);
        }
    }
}

struct Substitution<'a> {
    declared: &'a Declared,
    given: &'a Arguments,
}

impl Substitution<'_> {
    fn ty(&self, ty: &Type) -> Type {
        /// Replaces `impl Trait`, and `T::Item` for a `T` that is not known.
        struct Holes<'a>(&'a Substitution<'a>);
        impl VisitMut for Holes<'_> {
            fn visit_type_mut(&mut self, ty: &mut Type) {
                let is_open = |name: &Ident| {
                    self.0.is_parameter(name) && !self.0.given.0.contains_key(&name.to_string())
                };
                match ty {
                    Type::ImplTrait(_) => *ty = parse_quote!(_),
                    Type::Path(path)
                        if path.path.segments.first().is_some_and(|first| is_open(&first.ident)) =>
                    {
                        *ty = parse_quote!(_)
                    }
                    _ => visit_mut::visit_type_mut(self, ty),
                }
            }
        }
        let mut ty = ty.clone();
        Holes(self).visit_type_mut(&mut ty);
        syn::parse2(self.tokens(ty.to_token_stream())).unwrap_or(ty)
    }

    fn is_parameter(&self, name: &Ident) -> bool {
        generics_of(self.declared).flat_map(names).any(|own| own == name)
    }

    /// The path of the function itself, with the types of this use.
    fn original(&self, at: &Ident) -> Expr {
        let (sig, span) = (&self.declared.sig, at.span());
        let owner = self.declared.owner.as_ref().map(|Owner { ty, of_trait, .. }| {
            let of_trait = of_trait.iter();
            quote!(<#ty #(as #of_trait)*>::)
        });
        let (given, owner) = (names(&sig.generics), self.tokens(owner.unwrap_or_default()));
        let (given, name) = (self.tokens(quote!(#(#given),*)), &sig.ident);
        parse_quote_spanned!(span=> #owner #name::<#given>)
    }

    fn tokens(&self, tokens: TokenStream) -> TokenStream {
        let (tokens, mut out): (Vec<TokenTree>, _) = (tokens.into_iter().collect(), TokenStream::new());
        let is = |at: usize, text: &str| {
            tokens
                .get(at)
                .is_some_and(|token| !matches!(token, TokenTree::Group(_)) && token.to_string() == text)
        };
        // An item has its own `self` and its own parameters.
        let mut is_in_item = false;
        for (at, token) in tokens.iter().enumerate() {
            let (previous, is_path) = (at.wrapping_sub(1), is(at + 1, ":") && is(at + 2, ":"));
            is_in_item |= is(at, "impl")
                || is(at, "trait")
                || is(at, "fn") && matches!(tokens.get(at + 1), Some(TokenTree::Ident(_)));
            match token {
                TokenTree::Group(group) if is_in_item => {
                    is_in_item = group.delimiter() != Delimiter::Brace;
                    out.extend([token.clone()]);
                }
                TokenTree::Group(group) => {
                    let content = self.tokens(group.stream());
                    let is_formatted =
                        is(previous, "!") && at >= 2 && may_capture(&tokens[at - 2].to_string());
                    let captured = |token| {
                        if let TokenTree::Literal(text) = &token { with_self(text).into() } else { token }
                    };
                    let content =
                        if is_formatted { content.into_iter().map(captured).collect() } else { content };
                    let mut new = Group::new(group.delimiter(), content);
                    new.set_span(group.span());
                    out.extend([TokenTree::Group(new)]);
                }
                _ if is_in_item => out.extend([token.clone()]),
                TokenTree::Ident(name) if is(previous, "'") => {
                    let is_own = generics_of(self.declared)
                        .flat_map(Generics::lifetimes)
                        .any(|own| own.lifetime.ident == *name);
                    (if is_own { Ident::new("_", name.span()) } else { name.clone() }).to_tokens(&mut out);
                }
                TokenTree::Ident(name) if name == "self" && !is_path => {
                    Ident::new(SELF, name.span()).to_tokens(&mut out)
                }
                TokenTree::Ident(name) if !(is(previous, ":") && is(at.wrapping_sub(2), ":")) => {
                    out.extend(self.name(name, tokens.get(at + 3).filter(|_| is_path)));
                }
                _ => out.extend([token.clone()]),
            }
        }
        out
    }

    /// What stands for a name. `member` follows it in a path.
    fn name(&self, name: &Ident, member: Option<&TokenTree>) -> TokenStream {
        let (span, owner) = (name.span(), self.declared.owner.as_ref().filter(|_| name == "Self"));
        let member = member.map(ToString::to_string);
        let is_type = member.as_ref().is_some_and(|member| {
            member.starts_with(char::is_uppercase) && member.contains(char::is_lowercase)
        });
        let (ty, of_trait) = match owner {
            Some(owner) => {
                let mut ty = owner.ty.clone();
                // With a turbofish, the path is valid in expressions and patterns, too.
                if let Type::Path(path) = &mut ty
                    && let Some(PathArguments::AngleBracketed(all)) =
                        path.path.segments.last_mut().map(|last| &mut last.arguments)
                {
                    all.colon2_token = Some(Default::default());
                }
                let is_named = type_name(&ty).is_some_and(|name| !self.is_parameter(name));
                let of_trait = owner.of_trait.clone().filter(|_| {
                    is_type && (owner.is_default || owner.types.contains(&member.clone().unwrap_or_default()))
                });
                if member.is_none() || is_named && of_trait.is_none() {
                    return self.tokens(ty.to_token_stream());
                }
                (self.tokens(ty.to_token_stream()), of_trait)
            }
            None if self.is_parameter(name) => {
                let given =
                    self.given.0.get(&name.to_string()).cloned().unwrap_or_else(|| quote_spanned!(span=> _));
                let own: Type = parse_quote!(#name);
                let is_marker = |bound: &&syn::Path| {
                    bound
                        .segments
                        .last()
                        .is_some_and(|last| MARKERS.iter().any(|marker| last.ident == marker))
                };
                let of_trait = bounds(self.declared, &own)
                    .into_iter()
                    .find(|bound| is_type && !is_marker(bound))
                    .cloned();
                if member.is_none() {
                    return given;
                }
                (given, of_trait)
            }
            None => return name.to_token_stream(),
        };
        let of_trait = of_trait.map(|mut path| {
            // `IntoIterator<Item = u8>` is no name of a trait.
            if let Some(PathArguments::AngleBracketed(all)) =
                path.segments.last_mut().map(|last| &mut last.arguments)
            {
                all.args = all
                    .args
                    .iter()
                    .filter(|given| matches!(given, GenericArgument::Type(_)))
                    .cloned()
                    .collect();
            }
            self.tokens(quote!(as #path))
        });
        quote_spanned!(span=> <#ty #of_trait>)
    }
}

/// Traits that are often beside the one that has an associated type.
const MARKERS: [&str; 12] = [
    "Clone",
    "Copy",
    "Debug",
    "Default",
    "DeserializeOwned",
    "Display",
    "PartialEq",
    "Send",
    "Serialize",
    "Sized",
    "Sync",
    "Travel",
];

/// A literal in which a format string captures `self` by its new name.
fn with_self(literal: &Literal) -> Literal {
    let mut text = literal.to_string();
    for (at, _) in captures(&text.clone()).into_iter().rev().filter(|(_, name)| *name == "self") {
        text.replace_range(at, SELF);
    }
    let mut changed = text.parse().unwrap_or_else(|_| literal.clone());
    changed.set_span(literal.span());
    changed
}
