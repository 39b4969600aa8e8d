//! Expressions with calls in them, taken apart in order of evaluation.

use quote::quote_spanned;
use syn::{
    BinOp, Expr, ExprBinary, Type, UnOp, parse_quote,
    spanned::Spanned,
    visit::{self, Visit},
};

use super::{Builder, Dest, Outline, VarSet, drawn::compact, format, suspends, unwrapped};
use crate::lower::{
    Op,
    changes::{Changes, perhaps_changed},
    constructs::is_join,
    is_compound,
    rename::with_colon,
};

impl Builder<'_> {
    /// Lowers an expression with calls in it; gives an expression without, for the same value.
    pub(super) fn value(&mut self, expr: &Expr) -> Expr {
        if !suspends(expr) {
            return self.glue(expr);
        }
        let mut expr = expr.clone();
        match &mut expr {
            Expr::Await(awaited) => return self.awaited(&awaited.base),
            Expr::Call(call) if is_join(call).is_some() => return self.called(call),
            Expr::If(_)
            | Expr::Match(_)
            | Expr::Block(_)
            | Expr::Loop(_)
            | Expr::While(_)
            | Expr::ForLoop(_) => {
                return self.branching(&expr, None);
            }
            Expr::Return(_) | Expr::Break(_) | Expr::Continue(_) => {
                self.expr(&expr, Dest::Discard);
                return parse_quote!(::core::unreachable!());
            }
            Expr::Binary(binary) if matches!(binary.op, BinOp::And(_) | BinOp::Or(_)) => {
                // The right side is evaluated only if the left side does not decide. In parentheses,
                // `{ … } < 5` stays one expression.
                let (left, right) = (&binary.left, &binary.right);
                let lazy: Expr = match binary.op {
                    BinOp::And(_) => parse_quote!(if (#left) { (#right) } else { false }),
                    _ => parse_quote!(if (#left) { true } else { (#right) }),
                };
                let drawn = self.outline.len();
                let value = self.value(&lazy);
                if let Some(Outline::Choice { on, .. }) = self.outline.get_mut(drawn) {
                    *on = compact(&expr);
                }
                return value;
            }
            Expr::Binary(binary) if is_compound(&binary.op) => {
                let depends = self.depends_on_order(&binary.left, &binary.right);
                self.right_first(&mut binary.left, &mut binary.right);
                if depends {
                    self.only_for_numbers(binary);
                }
            }
            Expr::Binary(binary) => {
                let used = if is_comparison(&binary.op) { Use::Compared } else { Use::Value };
                self.each_in_order(vec![(&mut binary.left, used), (&mut binary.right, used)]);
            }
            Expr::Assign(assign) => self.right_first(&mut assign.left, &mut assign.right),
            Expr::Try(tried) => {
                let drawn = self.outline.len();
                *tried.expr = self.value(&tried.expr);
                if self.outline.len() > drawn {
                    self.outline.push(Outline::Try);
                }
                return self.tried(tried);
            }
            Expr::Paren(paren) => *paren.expr = self.value(&paren.expr),
            Expr::Group(group) => *group.expr = self.value(&group.expr),
            Expr::Unary(unary) => *unary.expr = self.value(&unary.expr),
            Expr::Cast(cast) => *cast.expr = self.value(&cast.expr),
            Expr::Field(field) => *field.base = self.value(&field.base),
            Expr::Reference(reference) => *reference.expr = self.value(&reference.expr),
            Expr::Index(index) => {
                self.each_in_order(vec![(&mut index.expr, Use::Borrowed), (&mut index.index, Use::Value)]);
            }
            Expr::Call(call) => {
                let used = match format::macro_name(call) {
                    Some(name) if format::borrows(&name) => Use::Borrowed,
                    _ => Use::Value,
                };
                if !suspends(&call.func) {
                    *call.func = self.glue(&call.func);
                }
                let func = suspends(&call.func).then_some(&mut *call.func);
                let args = call.args.iter_mut().map(named_argument);
                self.each_in_order(func.into_iter().chain(args).map(|part| (part, used)).collect());
            }
            Expr::MethodCall(call) => {
                let method = call.method.to_string();
                let is_of_number = OF_NUMBERS.contains(&&*method) && !self.names.only_reads(&method);
                let receiver = if is_of_number { Use::Number } else { Use::Receiver };
                let args = call.args.iter_mut().map(|arg| (arg, Use::Value));
                self.each_in_order(std::iter::once((&mut *call.receiver, receiver)).chain(args).collect());
            }
            Expr::Tuple(tuple) => self.in_order(tuple.elems.iter_mut().collect()),
            Expr::Array(array) => self.in_order(array.elems.iter_mut().collect()),
            Expr::Repeat(repeat) => *repeat.expr = self.value(&repeat.expr),
            Expr::Range(range) => {
                let parts = range.start.iter_mut().chain(&mut range.end).map(|part| &mut **part).collect();
                self.in_order(parts);
            }
            Expr::Struct(literal) => {
                let fields = literal.fields.iter_mut().map(|field| &mut field.expr);
                self.in_order(fields.chain(literal.rest.iter_mut().map(|rest| &mut **rest)).collect());
                literal.fields.iter_mut().for_each(with_colon);
            }
            _ => {}
        }
        expr
    }

    /// Lowers the arguments of a call.
    pub(super) fn operands(&mut self, mut args: Vec<Expr>) -> Vec<Expr> {
        self.in_order(args.iter_mut().collect());
        args
    }

    /// Lowers an expression whose arms each may give the value.
    pub(super) fn branching(&mut self, expr: &Expr, ty: Option<Type>) -> Expr {
        let var = self.temporary(expr.span());
        self.out.vars[var].ty = ty;
        self.label_value(var, expr);
        self.expr(expr, Dest::Var(var));
        self.path(var)
    }

    /// Lowers operands from left to right. What comes before a call is evaluated before it.
    fn in_order(&mut self, parts: Vec<&mut Expr>) {
        self.each_in_order(parts.into_iter().map(|part| (part, Use::Value)).collect());
    }

    fn each_in_order(&mut self, mut parts: Vec<(&mut Expr, Use)>) {
        let calls = parts.iter().rposition(|(part, _)| suspends(part)).unwrap_or(0);
        let later = |i: usize| parts[i + 1..=calls].iter().map(|(part, _)| &**part).collect::<Vec<_>>();
        let later: Vec<Later> = (0..calls).map(|i| self.later(&later(i))).collect();
        for (i, (part, used)) in parts.iter_mut().enumerate() {
            **part = self.value(part);
            if let Some(later) = later.get(i) {
                self.settle(part, later, *used);
            }
        }
    }

    /// The right side of an assignment is evaluated first.
    fn right_first(&mut self, left: &mut Expr, right: &mut Expr) {
        *right = self.value(right);
        if suspends(left) {
            let later = self.later(&[&*left]);
            self.settle(right, &later, Use::Value);
            *left = self.value(left);
        }
    }

    /// Whether it makes a difference which side of a compound assignment is evaluated first.
    fn depends_on_order(&self, left: &Expr, right: &Expr) -> bool {
        let is_disjoint = |changing: &Expr, reading: &Expr| {
            let changed = perhaps_changed(&self.names, |changes| changes.visit_expr(changing));
            changed.is_disjoint(&self.names.of_expr(reading).reads)
        };
        // A name, or a part of one, is the same place before and after.
        !is_field(left)
            && (!is_disjoint(right, left)
                || !is_disjoint(left, right)
                || (!is_rooted(left) && may_leave(right)))
    }

    /// Refuses a compound assignment, unless it is of numbers: of all other types Rust evaluates the left side first.
    fn only_for_numbers(&mut self, binary: &ExprBinary) {
        let (left, right) = (&binary.left, &binary.right);
        let check = quote_spanned!(left.span()=> {
            let sides = (&#left, &#right);
            ::jointlambda::private::right_first(sides.0, sides.1)
        });
        self.push(Op::Glue(parse_quote!(if false {
            #check;
            loop {}
        })));
    }

    /// Makes it sure that an operand has the value that it has now, whatever comes later. A place
    /// that nothing changes stays a place: it may not be possible to move out of it.
    fn settle(&mut self, expr: &mut Expr, later: &Later, used: Use) {
        let read = self.names.of_expr(expr).reads;
        let may_change = !read.is_disjoint(&later.perhaps);
        let changes = match used {
            Use::Value => !read.is_disjoint(&later.changed),
            Use::Number => may_change || !read.is_disjoint(&later.assigned),
            // While a method borrows a `&mut` parameter, no argument can change it.
            Use::Receiver if is_field(expr) && read.is_subset(&self.lent) => false,
            Use::Borrowed | Use::Compared | Use::Receiver => !read.is_disjoint(&later.assigned),
        };
        match expr {
            Expr::Paren(inner) => self.settle(&mut inner.expr, later, used),
            Expr::Group(inner) => self.settle(&mut inner.expr, later, used),
            Expr::Reference(reference) => self.settle(&mut reference.expr, later, Use::Borrowed),
            Expr::Range(range) => {
                for part in range.start.iter_mut().chain(&mut range.end) {
                    self.settle(part, later, Use::Value);
                }
            }
            place if is_rooted(place) && !changes => {
                self.settle_indices(place, later);
                if has_index(place) {
                    // It may panic, and does so before the call.
                    self.push(Op::Glue(parse_quote!(_ = &#place;)));
                }
                if may_change {
                    self.settle_by_type(place, used);
                }
            }
            // A cast is no place, and by value.
            other
                if can_wait(other)
                    && !changes
                    && !(may_change && matches!(used, Use::Compared | Use::Receiver)) => {}
            other => {
                let var = self.temporary(other.span());
                if let Expr::MethodCall(call) = other {
                    self.out.vars[var].reported_at = Some(call.method.span());
                }
                self.assign(var, other.clone());
                *other = self.path(var);
            }
        }
    }

    /// Settles a place that may be changed later, if its type allows that: where it is borrowed, as all but numbers and
    /// the like are, rustc has seen to it that nothing changes it.
    fn settle_by_type(&mut self, place: &mut Expr, used: Use) {
        let span = place.span();
        match used {
            Use::Compared if !is_slice(place) => {
                let copy = quote_spanned!(span=> ::jointlambda::private::Place(&#place).copied());
                let copy = self.set_aside(parse_quote!(#copy), None);
                let copy = self.path(copy);
                *place = parse_quote!(*::jointlambda::private::as_it_was(&#copy, &#place));
            }
            Use::Receiver if !is_slice(place) => {
                let check = quote_spanned!(span=> ::jointlambda::private::stays(::jointlambda::private::Place(&#place).kind()));
                self.push(Op::Glue(parse_quote!(#check;)));
            }
            _ => {}
        }
    }

    fn settle_indices(&mut self, place: &mut Expr, later: &Later) {
        match place {
            Expr::Index(index) => {
                self.settle_indices(&mut index.expr, later);
                self.settle(&mut index.index, later, Use::Value);
            }
            Expr::Field(field) => self.settle_indices(&mut field.base, later),
            Expr::Unary(unary) => self.settle_indices(&mut unary.expr, later),
            Expr::Paren(inner) => self.settle_indices(&mut inner.expr, later),
            Expr::Group(inner) => self.settle_indices(&mut inner.expr, later),
            _ => {}
        }
    }

    /// The variables that operands may change.
    fn later<E: std::borrow::Borrow<Expr>>(&self, operands: &[E]) -> Later {
        let mut later = Later::default();
        for operand in operands {
            let operand = operand.borrow();
            let assigned = Changes::of(&self.names, |changes| {
                (changes.methods, changes.counts_possible_changes) = (true, true);
                changes.visit_expr(operand);
            });
            later.assigned.extend(assigned.iter().filter_map(|ident| self.names.find(&ident.to_string())));
            let perhaps = perhaps_changed(&self.names, |changes| changes.visit_expr(operand));
            later.perhaps.extend(perhaps.into_iter().filter(|&var| self.out.vars[var].mutable));
            // What is only borrowed can be changed by none of these.
            let in_macros = Changes::of(&self.names, |changes| {
                changes.macros = true;
                changes.visit_expr(operand);
            });
            let in_macros = in_macros.iter().filter_map(|ident| self.names.find(&ident.to_string()));
            later.changed.extend(in_macros.filter(|&var| self.out.vars[var].mutable));
            let mut receivers = Receivers(Vec::new());
            receivers.visit_expr(operand);
            let called_on = receivers.0.iter().filter_map(|place| self.names.of_path(place));
            later.changed.extend(called_on.filter(|&var| {
                let var = &self.out.vars[var];
                var.mutable || var.borrows
            }));
        }
        later.changed.extend(later.assigned.iter().copied());
        later
    }
}

fn is_comparison(op: &BinOp) -> bool {
    matches!(op, BinOp::Eq(_) | BinOp::Ne(_) | BinOp::Lt(_) | BinOp::Le(_) | BinOp::Gt(_) | BinOp::Ge(_))
}

/// The variables that later operands may change.
#[derive(Default)]
struct Later {
    /// Assigned, or borrowed to be changed.
    assigned: VarSet,
    /// That, or the receiver of a method.
    changed: VarSet,
    /// Variables that can be changed, and may be: by a method that is not known, or in a macro.
    perhaps: VarSet,
}

/// What becomes of an operand.
#[derive(Clone, Copy)]
enum Use {
    /// It is moved, or copied.
    Value,
    /// It is borrowed, so that nothing changes it before.
    Borrowed,
    /// The same, but for numbers: these are copied.
    Compared,
    /// A method is called on it, which may take it by value or borrow it.
    Receiver,
    /// A method is called on it that numbers have, which takes it by value.
    Number,
}

/// Methods of numbers, which take them by value.
const OF_NUMBERS: &[&str] = &[
    "abs_diff",
    "checked_add",
    "checked_div",
    "checked_mul",
    "checked_sub",
    "clamp",
    "div_ceil",
    "max",
    "min",
    "pow",
    "powf",
    "powi",
    "rem_euclid",
    "saturating_add",
    "saturating_mul",
    "saturating_sub",
    "wrapping_add",
    "wrapping_mul",
    "wrapping_sub",
];

/// The variables that methods are called on.
struct Receivers<'a>(Vec<&'a Expr>);

impl<'a> Visit<'a> for Receivers<'a> {
    fn visit_expr_method_call(&mut self, call: &'a syn::ExprMethodCall) {
        let mut place = unwrapped(&call.receiver);
        while let Expr::Field(syn::ExprField { base: inner, .. })
        | Expr::Index(syn::ExprIndex { expr: inner, .. }) = place
        {
            place = unwrapped(inner);
        }
        self.0.push(place);
        visit::visit_expr_method_call(self, call);
    }
}

/// The value of a macro's `name = value`, or the argument itself.
fn named_argument(arg: &mut Expr) -> &mut Expr {
    match arg {
        Expr::Assign(assign) => &mut assign.right,
        other => other,
    }
}

/// Whether evaluating the operand after a later one makes no difference. This holds for places and constants.
fn can_wait(expr: &Expr) -> bool {
    match expr {
        Expr::Lit(_) | Expr::Path(_) | Expr::Closure(_) => true,
        Expr::Field(field) => can_wait(&field.base),
        Expr::Reference(reference) => can_wait(&reference.expr),
        Expr::Paren(paren) => can_wait(&paren.expr),
        Expr::Unary(unary) if matches!(unary.op, UnOp::Neg(_)) => matches!(*unary.expr, Expr::Lit(_)),
        Expr::Unary(unary) => matches!(unary.op, UnOp::Deref(_)) && can_wait(&unary.expr),
        Expr::Cast(cast) => can_wait(&cast.expr),
        Expr::Range(range) => range.start.iter().chain(&range.end).all(|part| can_wait(part)),
        _ => false,
    }
}

/// Whether a place has an index in it, as in `list[i]`.
fn has_index(place: &Expr) -> bool {
    match place {
        Expr::Index(_) => true,
        Expr::Field(field) => has_index(&field.base),
        Expr::Paren(inner) => has_index(&inner.expr),
        Expr::Group(inner) => has_index(&inner.expr),
        Expr::Unary(unary) => has_index(&unary.expr),
        _ => false,
    }
}

/// Whether the expression is a variable or a part of one.
fn is_rooted(expr: &Expr) -> bool {
    match expr {
        Expr::Path(_) => true,
        Expr::Field(field) => is_rooted(&field.base),
        Expr::Index(index) => is_rooted(&index.expr),
        Expr::Paren(inner) => is_rooted(&inner.expr),
        Expr::Group(inner) => is_rooted(&inner.expr),
        Expr::Unary(unary) => matches!(unary.op, UnOp::Deref(_)) && is_rooted(&unary.expr),
        _ => false,
    }
}

/// Whether the place is a variable or a field, with nothing to evaluate.
pub(in crate::lower) fn is_field(place: &Expr) -> bool {
    is_rooted(place) && !has_index(place)
}

/// Whether the place is several elements, so that it has no size.
fn is_slice(place: &Expr) -> bool {
    matches!(place, Expr::Index(index) if matches!(unwrapped(&index.index), Expr::Range(_)))
}

/// Whether an expression may leave what is around it.
fn may_leave(expr: &Expr) -> bool {
    struct Exits(bool);
    impl<'ast> Visit<'ast> for Exits {
        fn visit_expr(&mut self, expr: &'ast Expr) {
            self.0 |= matches!(expr, Expr::Try(_) | Expr::Return(_) | Expr::Break(_) | Expr::Continue(_));
            visit::visit_expr(self, expr);
        }
        fn visit_expr_closure(&mut self, _: &'ast syn::ExprClosure) {}
        fn visit_item(&mut self, _: &'ast syn::Item) {}
    }
    let mut exits = Exits(false);
    exits.visit_expr(expr);
    exits.0
}
