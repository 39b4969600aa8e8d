//! The timeouts and retries that come from constants. rustc evaluates them, and the runtime applies them.

use proc_macro2::TokenStream;
use quote::{format_ident, quote, quote_spanned};
use syn::spanned::Spanned as _;

use crate::{attr::Constant, model::Function};

/// The entry of a function in the list of policies. `None` if all its values are literals.
pub(super) fn entry(function: &Function) -> Option<TokenStream> {
    let constants = &function.placement.constants;
    let policy = match &function.import {
        _ if constants.is_empty() => return None,
        None => policy(constants),
        Some(import) if import.has_own_timeout => {
            let own = constants.iter().find(|constant| constant.key == "timeout");
            let timeout = own.map_or_else(|| quote!(timeout_ms: ::core::option::Option::None), field);
            let inherited = import.part("POLICY");
            quote!(__private::Policy { #timeout, ..#inherited })
        }
        Some(import) => import.part("POLICY"),
    };

    let name = function.ident.to_string();
    Some(quote!((#name, #policy)))
}

pub(super) fn policy(constants: &[Constant]) -> TokenStream {
    let fields = constants.iter().map(field);
    quote!(__private::Policy { #(#fields,)* ..__private::Policy::NONE })
}

/// A field of a policy, with a compile error for a value that is never right.
fn field(Constant { key, value }: &Constant) -> TokenStream {
    let span = value.span();
    let (name, number, check) = match *key {
        "attempts" => {
            let most = jointlambda_providers::bounds::ATTEMPTS;
            let why = format!("`attempts` counts all executions: give it 1 (no retry) to {most}");
            let check = quote_spanned!(span=> ::core::assert!(__number >= 1 && __number <= #most, #why););
            (
                format_ident!("attempts"),
                quote_spanned!(span=> ::core::convert::identity::<u32>(#value)),
                Some(check),
            )
        }
        _ => {
            let why = format!("`{key}` is at least 1 ms");
            let check = matches!(*key, "timeout" | "per_attempt")
                .then(|| quote_spanned!(span=> ::core::assert!(__number > 0, #why);));
            (format_ident!("{key}_ms"), quote_spanned!(span=> __private::pause_ms(#value)), check)
        }
    };
    quote_spanned!(span=> #name: { let __number = #number; #check ::core::option::Option::Some(__number) })
}
