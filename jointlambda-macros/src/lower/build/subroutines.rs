//! Inlines subroutines. The arguments become `let`s, and the body a block that `return` and `?` leave.

use proc_macro2::{Ident, Span};
use quote::{ToTokens, format_ident};
use syn::{
    Block, Expr, ExprAsync, ExprCall, ExprMatch, ExprReturn, ExprTry, Pat, Stmt, Type, parse_quote,
    parse_quote_spanned, spanned::Spanned, visit::Visit as _,
};

use super::{Builder, Dest};
use crate::{
    lower::{
        Op, Outline, Subroutine, VarId, VarSet, changes::perhaps_changed, constructs::lent, format::unraw,
        instances::receiver_in, path_ident, subroutines::substitute,
    },
    model::Param,
    params,
};

impl Builder<'_> {
    /// The subroutine that is called, with the names of this use.
    pub(super) fn subroutine(&self, call: &ExprCall) -> Option<Subroutine> {
        self.uses.get(&path_ident(&call.func)?.to_string()).cloned()
    }

    /// Lowers a call of a subroutine, which may be inside `catch`. Returns an expression for the result.
    pub(super) fn inline(&mut self, call: &ExprCall, mut subroutine: Subroutine, is_caught: bool) -> Expr {
        let (lent, span) = (self.lent.clone(), call.func.span());
        let mut args = self.operands(call.args.iter().cloned().collect());
        for (arg, param) in args.iter_mut().zip(&subroutine.params) {
            if let (true, Expr::Reference(borrow)) = (is_mutable(&param.ty), arg) {
                self.pin_down(&mut borrow.expr);
            }
        }
        let copied = self.changed_copies(subroutine.has_copies, &subroutine.body);
        for (arg, param) in args.iter().zip(&subroutine.params) {
            self.bind(arg.clone(), param.clone(), &mut subroutine.body);
        }
        let like = self.compare(&subroutine, &args, span);
        let name = self.numbered(&unraw(&subroutine.name));
        let (prefix, around) = (self.prefix.clone(), std::mem::take(&mut self.copied));
        self.prefix = format!("{prefix}{name}/");
        let output = subroutine.output.clone();
        let body = |this: &mut Self| {
            let value = this.group(name, &subroutine.body, Some(subroutine.output), span);
            like.into_iter().for_each(|like| this.push_unreachable(parse_quote!(#like.is(&#value))));
            value
        };
        let first_node = self.out.nodes.next_id();
        let value = if is_caught { self.catching(Some(output), span, body) } else { body(self) };
        self.label_use(first_node, &unraw(&subroutine.name), &subroutine.params, &args);

        // The copies of a closure live as long as the subroutine that it was given to.
        let inside = std::mem::replace(&mut self.copied, around);
        if subroutine.declared.is_some() {
            self.note_copies(inside, span);
        } else {
            self.copied.extend(inside.into_iter().chain(copied));
        }
        (self.prefix, self.lent) = (prefix, lent);
        value
    }

    /// Lowers an `async` block that is awaited in place. Returns an expression for its value.
    pub(super) fn try_block(&mut self, block: &ExprAsync) -> Expr {
        let (span, copied) =
            (block.async_token.span, self.changed_copies(block.capture.is_some(), &block.block));
        let value = self.group("async".to_owned(), &block.block, None, span);
        self.note_copies(copied, span);
        value
    }

    /// Lowers a [body](Self::body), and draws a box around it.
    fn group(&mut self, name: String, body: &Block, ty: Option<Type>, span: Span) -> Expr {
        let outline = std::mem::take(&mut self.outline);
        let value = self.body(body, ty, span);
        let body = std::mem::replace(&mut self.outline, outline);
        self.outline.push(Outline::Group { name, body });
        value
    }

    /// The variables of which a `move` block or closure may change its own copy. Inlined, it would change them.
    fn changed_copies(&self, is_move: bool, body: &Block) -> VarSet {
        let mut changed = perhaps_changed(&self.names, |changes| changes.visit_block(body));
        changed.retain(|var| is_move && self.out.vars[*var].mutable && !self.lent.contains(var));
        changed
    }

    fn note_copies(&mut self, changed: VarSet, span: Span) {
        if let Some(&after) = self.out.order.last().filter(|_| !changed.is_empty() && self.cursor.is_some()) {
            self.out.copies.push((changed, after, span));
        }
    }

    /// Makes a place mean the same in the whole subroutine: it evaluates its indexes, or stores a temporary value.
    pub(super) fn pin_down(&mut self, place: &mut Expr) {
        match place {
            Expr::Path(_) => {}
            Expr::Field(syn::ExprField { base: inner, .. })
            | Expr::Paren(syn::ExprParen { expr: inner, .. })
            | Expr::Group(syn::ExprGroup { expr: inner, .. })
            | Expr::Reference(syn::ExprReference { expr: inner, .. })
            | Expr::Unary(syn::ExprUnary { expr: inner, .. }) => self.pin_down(inner),
            Expr::Index(element) => {
                self.pin_down(&mut element.expr);
                let index = self.set_aside((*element.index).clone(), None);
                *element.index = self.path(index);
            }
            value => {
                let var = self.temporary(value.span());
                self.out.vars[var].mutable = true;
                self.assign(var, value.clone());
                *value = self.path(var);
            }
        }
    }

    /// Lets rustc compare a use of a method or a generic subroutine with a call of it. So it infers the same types, and
    /// refuses a call that means another method. Returns the name of the witness for the result.
    fn compare(&mut self, subroutine: &Subroutine, args: &[Expr], span: Span) -> Option<Ident> {
        let mut inlined: ExprCall = parse_quote_spanned!(span=> function());
        *inlined.func = subroutine.original.clone()?;
        inlined.args.extend(args.iter().zip(&subroutine.params).map(|(arg, Param { pat, ty })| match pat {
            Pat::Ident(syn::PatIdent { ident, by_ref: None, .. }) if !is_mutable(ty) => {
                typed(ty, parse_quote!(#ident))
            }
            _ => typed(ty, arg.clone()),
        }));
        let written = match (&subroutine.as_method, &subroutine.spelled) {
            (Some(method), _) => {
                let (mut method, mut receiver) = (method.clone(), args.first()?.clone());
                method.method.set_span(span);
                *method.receiver = receiver_in(&mut receiver).clone();
                method.args.extend(inlined.args.iter().skip(1).cloned());
                Expr::MethodCall(method)
            }
            (_, Some(path)) => Expr::Call(ExprCall { func: Box::new(path.clone()), ..inlined.clone() }),
            (None, None) => Expr::Call(inlined.clone()),
        };
        let like = format_ident!("__like{}", self.out.compared, span = Span::mixed_site());
        self.out.compared += 1;
        let mut same: ExprCall = parse_quote_spanned!(span=> ::jointlambda::private::same_method());
        same.args.extend([Expr::Call(inlined), written]);
        let mut returned: syn::ExprMethodCall = parse_quote!(#like.is_returned_by());
        returned.args.push(Expr::Call(same));
        self.push_unreachable(Expr::MethodCall(returned));
        Some(like)
    }

    /// Adds code whose types rustc checks. It does not check its borrows and moves, and the code never runs.
    fn push_unreachable(&mut self, code: Expr) {
        let mut never: syn::ExprIf = parse_quote!(if false {
            loop {}
        });
        never.then_branch.stmts.push(Stmt::Expr(code, Some(Default::default())));
        self.push(Op::Glue(Stmt::Expr(Expr::If(never), None)));
    }

    /// Gives a parameter its argument.
    fn bind(&mut self, arg: Expr, Param { pat, ty }: Param, body: &mut Block) {
        let vars = self.names.of_pat(&pat).binds;
        self.declare(&pat);
        if let (true, Some(place), Pat::Ident(name), Some(&var)) =
            (is_mutable(&ty), lent(&arg), &pat, vars.first())
        {
            self.lend(body, (var, &name.ident), place);
            return self.push(Op::Glue(Stmt::Expr(typed(&ty, arg), Some(Default::default()))));
        }
        self.label_parameter(&pat, &arg);
        if ty.to_token_stream().to_string().contains('&') || matches!(ty, Type::Infer(_)) {
            vars.iter().for_each(|&var| self.out.vars[var].keeps_temporaries = true);
        }
        let mut local: Stmt = parse_quote!(let #pat = (););
        if let Stmt::Local(syn::Local { init: Some(init), .. }) = &mut local {
            *init.expr = typed(&ty, arg);
        }
        self.push(Op::Glue(local));
    }

    /// Writes a place wherever a body uses the variable that borrows it mutably.
    pub(super) fn lend(&mut self, body: &mut Block, borrow: (VarId, &Ident), place: &Expr) {
        let takes_shared = |callee: &Expr, at: usize| match path_ident(callee)
            .and_then(|name| self.uses.get(&name.to_string()))
        {
            Some(subroutine) => {
                subroutine.params.get(at).is_some_and(|param| params::borrowed(&param.ty).is_some())
            }
            None => self.model.callee(callee).is_some(),
        };
        substitute(body, &self.names, borrow, place, &takes_shared);
        self.lent.extend(self.names.of_expr(place).reads);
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
pub(in crate::lower) fn typed(ty: &Type, value: Expr) -> Expr {
    let typed = Ident::new("__typed", Span::mixed_site());
    let mut call: syn::ExprMethodCall = parse_quote!(#typed.of::<#ty>());
    call.args.push(value);
    Expr::MethodCall(call)
}

/// Whether a subroutine can change this in place: a variable, a field, an element, or a value that is made for it.
pub(in crate::lower) fn can_be_lent(place: &Expr) -> bool {
    fn is_part(place: &Expr) -> bool {
        match crate::lower::unwrapped(place) {
            Expr::Path(_) => true,
            Expr::Field(field) => is_part(&field.base),
            Expr::Index(element) => {
                is_part(&element.expr) && !matches!(crate::lower::unwrapped(&element.index), Expr::Range(_))
            }
            Expr::Unary(inner) => matches!(inner.op, syn::UnOp::Deref(_)) && is_part(&inner.expr),
            _ => false,
        }
    }
    is_part(place) || matches!(crate::lower::unwrapped(place), Expr::Call(_) | Expr::Struct(_) | Expr::Lit(_))
}

/// Whether a parameter of this type stands for a place of the caller.
pub(in crate::lower) fn is_mutable(ty: &Type) -> bool {
    matches!(ty, Type::Reference(to) if to.mutability.is_some())
}
