//! Macros in patterns. They may declare variables, and every variable that a workflow uses has to be known.

use proc_macro2::{Ident, TokenStream, TokenTree};
use syn::{
    Block, Item, Pat,
    visit::{self, Visit},
};

use crate::{
    diagnostics::Diagnostics,
    lower::format::{may_be_variable, unraw},
};

/// Refuses a macro in a pattern that is given a name.
pub(super) fn check(body: &Block, diagnostics: &mut Diagnostics) {
    Patterns { diagnostics }.visit_block(body);
}

struct Patterns<'a> {
    diagnostics: &'a mut Diagnostics,
}

impl<'ast> Visit<'ast> for Patterns<'_> {
    fn visit_pat(&mut self, pat: &'ast Pat) {
        if let Pat::Macro(mac) = pat
            && let Some(name) = name_in(mac.mac.tokens.clone())
        {
            self.diagnostics.error(
                &name,
                format!("a macro in a pattern may declare `{name}`, and code after a call would not see it\n\
                    note: jointlambda cannot see a variable that your macro declares, and so does not store it\n\
                    help: replace your macro with the pattern that it expands to"),
            );
        }
        visit::visit_pat(self, pat);
    }

    fn visit_item(&mut self, _: &'ast Item) {}
}

/// The first name that may be a variable.
fn name_in(tokens: TokenStream) -> Option<Ident> {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    tokens.iter().enumerate().find_map(|(at, token)| match token {
        TokenTree::Ident(ident) => {
            let is_word = matches!(&*ident.to_string(), "_" | "mut" | "ref" | "true" | "false" | "if");
            let is_name =
                !is_word && !unraw(ident).starts_with(char::is_uppercase) && may_be_variable(&tokens, at);
            is_name.then(|| ident.clone())
        }
        TokenTree::Group(group) => name_in(group.stream()),
        TokenTree::Punct(_) | TokenTree::Literal(_) => None,
    })
}
