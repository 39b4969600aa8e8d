//! Inlines subroutines. The arguments become `let`s, and the body a block that `return` and `?` leave.

use proc_macro2::{Ident, Span};
use quote::ToTokens;
use syn::{
    Block, Expr, ExprCall, ExprMatch, ExprReturn, ExprTry, Pat, Stmt, Type, parse_quote, parse_quote_spanned,
    spanned::Spanned,
};

use super::{Builder, Dest};
use crate::{
    lower::{Op, Outline, constructs::lent, format::unraw, path_ident, subroutines::substitute},
    model::{Param, Subroutine},
    params,
};

impl Builder<'_> {
    /// The subroutine that is called, with the names of this use.
    pub(super) fn subroutine(&self, call: &ExprCall) -> Option<Subroutine> {
        self.uses.get(&path_ident(&call.func)?.to_string()).cloned()
    }

    /// Lowers a call of a subroutine. Returns an expression for the result.
    pub(super) fn inline(&mut self, call: &ExprCall, subroutine: Subroutine) -> Expr {
        let Subroutine { sig, params, output, mut body } = subroutine;
        let lent = self.lent.clone();
        for (arg, param) in self.operands(call.args.iter().cloned().collect()).into_iter().zip(params) {
            self.bind(arg, param, &mut body);
        }
        let name = self.numbered(&unraw(&sig.ident));
        let (prefix, outline) = (self.prefix.clone(), std::mem::take(&mut self.outline));
        self.prefix = format!("{prefix}{name}/");
        let value = self.body(&body, Some(output), call.func.span());
        (self.prefix, self.lent) = (prefix, lent);
        let body = std::mem::replace(&mut self.outline, outline);
        self.outline.push(Outline::Group { name, body });
        value
    }

    /// Gives a parameter its argument.
    fn bind(&mut self, arg: Expr, Param { pat, ty }: Param, body: &mut Block) {
        let vars = self.names.of_pat(&pat).binds;
        self.declare(&pat);
        if let (
            Type::Reference(syn::TypeReference { mutability: Some(_), .. }),
            Some(place),
            Pat::Ident(name),
            Some(&var),
        ) = (&ty, lent(&arg), &pat, vars.first())
        {
            let takes_shared = |callee: &Ident, at: usize| match self.uses.get(&callee.to_string()) {
                Some(subroutine) => {
                    subroutine.params.get(at).is_some_and(|param| params::borrowed(&param.ty).is_some())
                }
                None => self.model.function(callee).is_some(),
            };
            substitute(body, &self.names, (var, &name.ident), place, &takes_shared);
            self.lent.extend(self.names.of_expr(place).reads);
            return self.push(Op::Glue(Stmt::Expr(typed(&ty, arg), Some(Default::default()))));
        }
        self.label_parameter(&pat, &arg);
        if ty.to_token_stream().to_string().contains('&') {
            vars.iter().for_each(|&var| self.out.vars[var].keeps_temporaries = true);
        }
        let mut local: Stmt = parse_quote!(let #pat = (););
        if let Stmt::Local(syn::Local { init: Some(init), .. }) = &mut local {
            *init.expr = typed(&ty, arg);
        }
        self.push(Op::Glue(local));
    }

    /// Lowers a block that `return` and `?` leave. Returns an expression for its value.
    pub(super) fn body(&mut self, body: &Block, ty: Option<Type>, span: Span) -> Expr {
        let value = self.temporary(span);
        self.out.vars[value].ty = ty;
        self.enter(None, None, Some(value));
        let at = self.loops.len() - 1;
        self.loops[at].is_body = true;
        self.stmts(body, Dest::Var(value));
        self.loops[at].exit_used |= self.cursor.is_some();
        self.goto(self.exit_of(at));
        self.exit(Dest::Var(value), span);
        self.path(value)
    }

    /// The innermost such block in this branch.
    pub(super) fn body_around(&self) -> Option<usize> {
        self.loops.iter().rposition(|around| around.is_body)
    }

    /// A `return` from such a block, as a statement.
    pub(super) fn leave_body(&mut self, returned: &ExprReturn) {
        let at = self.body_around().expect("it is in one");
        self.leave_with(at, returned.expr.as_deref(), returned.return_token.span);
        self.outline.push(Outline::Return);
    }

    /// What stands for a `return` from such a block in the midst of glue.
    pub(super) fn returning(&mut self, value: Expr) -> Expr {
        let at = self.body_around().expect("it is in one");
        self.loops[at].exit_used = true;
        self.mark(self.exit_of(at), self.loops[at].value.map(|var| (var, value)))
    }

    /// A `?` whose operand is lowered. In such a block it leaves only that.
    pub(super) fn tried(&mut self, tried: &ExprTry) -> Expr {
        if self.body_around().is_none() {
            return Expr::Try(tried.clone());
        }
        let span = tried.question_token.span;
        let leave = self.returning(
            parse_quote_spanned!(span=> ::jointlambda::private::FromResidual::from_residual(__residual)),
        );
        let mut matched: ExprMatch = parse_quote_spanned! {span=>
            match ::jointlambda::private::Given().branch() {
                ::core::ops::ControlFlow::Continue(__value) => __value,
                ::core::ops::ControlFlow::Break(__residual) => #leave,
            }
        };
        if let Expr::MethodCall(branch) = &mut *matched.expr
            && let Expr::Call(given) = &mut *branch.receiver
        {
            given.args.push((*tried.expr).clone());
        }
        Expr::Match(matched)
    }
}

/// The value, coerced to a type. The value is not parsed again, so the macros in it stay as lowering has them.
pub(super) fn typed(ty: &Type, value: Expr) -> Expr {
    let typed = Ident::new("__typed", Span::mixed_site());
    let mut call: syn::ExprMethodCall = parse_quote!(#typed.of::<#ty>());
    call.args.push(value);
    Expr::MethodCall(call)
}
