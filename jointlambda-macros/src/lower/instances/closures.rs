//! Parameters of subroutines that take closures. A closure cannot be stored, so its code is inlined wherever the
//! subroutine calls it.

use proc_macro2::Span;
use quote::{ToTokens, format_ident};
use syn::{
    Expr, GenericArgument, Pat, PathArguments, ReturnType, Type, parse_quote, parse_quote_spanned,
    spanned::Spanned, visit::Visit,
};

use super::generics::bounds;
use crate::{
    diagnostics::Diagnostics,
    lower::{sugar::awaiting, unwrapped},
    model::Param,
    subroutines::Declared,
};

/// What the bound of such a parameter says.
#[derive(Clone, Debug)]
pub(in crate::lower) struct Callable {
    /// Whether its calls are awaited.
    pub(in crate::lower) is_async: bool,
    pub(in crate::lower) inputs: Vec<Type>,
    /// What a call gives, after the `.await` if it has one.
    pub(in crate::lower) output: Type,
}

impl Callable {
    /// `None` for a parameter that takes no closure. `concrete` gives a type as this use has it.
    pub(super) fn of(
        declared: &Declared,
        Param { pat, ty }: &Param,
        concrete: &dyn Fn(&Type) -> Type,
        diagnostics: &mut Diagnostics,
    ) -> Option<Self> {
        let last = bounds(declared, ty).into_iter().filter_map(|bound| bound.segments.last());
        let (name, call) = last.into_iter().find_map(|bound| match &bound.arguments {
            PathArguments::Parenthesized(call) => Some((bound.ident.to_string(), call)),
            _ => None,
        })?;
        let returned =
            if let ReturnType::Type(_, ty) = &call.output { (**ty).clone() } else { parse_quote!(()) };
        let mut futures = bounds(declared, &returned).into_iter().filter_map(|bound| bound.segments.last());
        let future = futures.find(|bound| bound.ident == "Future" || bound.ident == "IntoFuture");
        let output = match future.map(|future| super::turbofish(&future.arguments).next()) {
            Some(Some(GenericArgument::AssocType(output))) => concrete(&output.ty),
            Some(_) => parse_quote!(_),
            None => concrete(&returned),
        };
        if !matches!(pat, Pat::Ident(pat) if !is_bound_in(&pat.ident, declared)) {
            diagnostics.error(
                pat,
                "a closure is inlined where its name is called, so nothing else in the subroutine can have that name\n\
                 note: this parameter is a closure, and the subroutine uses its name for something else too\n\
                 help: rename the parameter",
            );
        }
        let inputs = call
            .inputs
            .iter()
            .filter_map(|input| syn::parse2(input.to_token_stream()).ok())
            .map(|ty| concrete(&ty));
        Some(Callable {
            is_async: name.starts_with("Async") || future.is_some(),
            inputs: inputs.collect(),
            output,
        })
    }

    /// Turns the argument for it into a closure that is written in place, and is `async` if its calls are awaited.
    pub(super) fn normalise(&self, arg: &mut Expr, diagnostics: &mut Diagnostics) {
        let mut given = unwrapped(arg).clone();
        while let Expr::Reference(borrow) = given {
            given = unwrapped(&borrow.expr).clone();
        }
        let mut closure = match given {
            Expr::Closure(closure) => closure,
            Expr::Path(function) => {
                let names: Vec<_> = (0..self.inputs.len())
                    .map(|at| format_ident!("__given{at}", span = Span::call_site()))
                    .collect();
                parse_quote_spanned!(function.span()=> |#(#names),*| #function(#(#names),*))
            }
            other => {
                return diagnostics.error(
                    &other,
                    "a closure for a subroutine must stand directly in the call\n\
                     note: the closure is inlined, so jointlambda must see its body\n\
                     help: write `|…| …` or `async |…| …` here",
                );
            }
        };
        if closure.inputs.len() != self.inputs.len() || closure.asyncness.is_some() && !self.is_async {
            diagnostics.leave_to_rustc();
        }
        if self.is_async {
            awaiting(&mut closure);
        }
        *arg = Expr::Closure(closure);
    }
}

/// Whether a pattern in the body binds a name.
fn is_bound_in(name: &proc_macro2::Ident, declared: &Declared) -> bool {
    struct Finder<'a>(&'a proc_macro2::Ident, bool);
    impl<'ast> Visit<'ast> for Finder<'_> {
        fn visit_pat_ident(&mut self, pat: &'ast syn::PatIdent) {
            self.1 |= pat.ident == *self.0;
        }
    }
    let mut finder = Finder(name, false);
    finder.visit_block(&declared.body);
    finder.1
}
