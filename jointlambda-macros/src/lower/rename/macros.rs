//! Renames variables in macros, and notes the names that a macro may declare.

use proc_macro2::{Group, Ident, Literal, TokenStream, TokenTree};
use syn::{Expr, ExprCall, Stmt, visit_mut::VisitMut};

use super::{Given, Renamer, Shadows, shadows, unraw};
use crate::lower::{
    format::{self, PassedName},
    path_ident,
};

impl Renamer<'_> {
    /// Visits the content of a macro.
    pub(super) fn within(&mut self, name: &str, inner: impl FnOnce(&mut Self)) {
        let is_in_macro = self.is_in_macro || format::may_look_at_names(name);
        let around = std::mem::replace(&mut self.is_in_macro, is_in_macro);
        inner(self);
        self.is_in_macro = around;
    }

    /// Renames variables in the tokens of a macro that could not be parsed.
    pub(super) fn tokens(&mut self, tokens: TokenStream, literals: bool) -> TokenStream {
        let tokens: Vec<TokenTree> = tokens.into_iter().collect();
        let mut renamed = Vec::with_capacity(tokens.len());
        for (i, token) in tokens.iter().enumerate() {
            renamed.push(match token {
                TokenTree::Ident(ident) if format::may_be_variable(&tokens, i) => {
                    let mut ident = ident.clone();
                    self.rename(&mut ident);
                    TokenTree::Ident(ident)
                }
                TokenTree::Group(group) => {
                    let inner = format::inner_macro(&tokens, i);
                    if inner.as_deref() == Some("stringify") {
                        renamed.push(token.clone());
                        continue;
                    }
                    let literals = inner.map_or(literals, |name| format::may_capture(&name));
                    let mut inner = Group::new(group.delimiter(), self.tokens(group.stream(), literals));
                    inner.set_span(group.span());
                    TokenTree::Group(inner)
                }
                TokenTree::Literal(literal) if literals => TokenTree::Literal(self.captures(literal, &[])),
                other => other.clone(),
            });
        }
        renamed.into_iter().collect()
    }

    /// Renames the variables that a format string captures: `"{x}"`.
    fn captures(&mut self, literal: &Literal, named: &[String]) -> Literal {
        let text = literal.to_string();
        if !text.starts_with('"') && !text.starts_with('r') {
            return literal.clone();
        }
        let mut changed = text.clone();
        for (at, name) in format::captures(&text).into_iter().rev() {
            if named.iter().any(|named| named == name) {
                continue;
            }
            match self.resolve(name) {
                Some(ours) => changed.replace_range(at, ours),
                None => {
                    self.unresolved.insert(name.to_owned());
                    continue;
                }
            }
            if self.is_in_macro {
                self.looked_at.insert(name.to_owned());
            }
        }
        match changed.parse::<Literal>() {
            Ok(mut renamed) if changed != text => {
                renamed.set_span(literal.span());
                renamed
            }
            _ => literal.clone(),
        }
    }

    /// Renames variables in the arguments of a macro that `rules` has parsed.
    pub(super) fn arguments(&mut self, name: &str, call: &mut ExprCall) {
        let (strings, named) = format::strings(name, &call.args);
        let strings: Vec<_> = strings.map(|(i, text)| (i, text.token())).collect();
        let renamed: Vec<_> = strings.iter().map(|(i, text)| (*i, self.captures(text, &named))).collect();
        for (i, literal) in renamed {
            if let (Expr::Lit(arg), Ok(text)) =
                (&mut call.args[i], syn::parse2(TokenTree::Literal(literal).into()))
            {
                arg.lit = syn::Lit::Str(text);
            }
        }
        let (takes_names, lost) = (format::borrows(name), self.lost.len());
        for arg in &mut call.args {
            match arg {
                Expr::Assign(named) if takes_names && path_ident(&named.left).is_some() => {
                    self.visit_expr_mut(&mut named.right);
                }
                arg => self.visit_expr_mut(arg),
            }
        }
        if !format::is_of_std(name) {
            // These names may be words of the macro's own syntax.
            self.lost.truncate(lost);
        }
    }

    /// Notes the variables that a statement macro gets. Returns their supposed declarations, if those are wanted.
    pub(super) fn note_given(&mut self, stmt: &Stmt, given: &[PassedName]) -> Vec<Stmt> {
        let mut supposed = Vec::new();
        for PassedName { ident, .. } in given.iter().filter(|given| given.is_whole) {
            let Some(ours) = self.resolve(&unraw(ident)) else { continue };
            let variable = if *ours == unraw(ident) { ident.clone() } else { Ident::new(ours, ident.span()) };

            if self.shadows == Shadows::Supposed {
                let mut declaration = shadows::supposed(self.given_to_macros.len(), ident);
                self.visit_stmt_mut(&mut declaration);
                supposed.push(declaration);
            }
            self.given_to_macros.extend(Given::new(stmt, variable));
        }
        supposed
    }

    /// Notes the names that a macro may have declared, to find uses of them after a call.
    pub(super) fn declared_by_macro(&mut self, given: Vec<PassedName>) {
        for PassedName { ident, has_value, .. } in given {
            let name = unraw(&ident);
            match self.resolve(&name) {
                // The macro may declare another variable of that name. After the block, the name means the
                // first one again.
                Some(_) if has_value => self.lost.push(ident),
                None if !self.constants.contains(&name) => {
                    self.by_macros.last_mut().expect("there is a scope").insert(name, false);
                }
                _ => {}
            }
        }
    }
}
