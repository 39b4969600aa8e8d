//! `for element in &mut list` with calls. A mutable borrow cannot be stored, so the loop counts, and its body names
//! `list[index]`.

use syn::{Expr, ExprForLoop, Pat, PatIdent, parse_quote_spanned, spanned::Spanned};

use super::{Builder, binding, can_be_lent};
use crate::lower::{constructs::lent, unwrapped};

impl Builder<'_> {
    /// The same loop over indexes. `None` if it does not change the elements of a place.
    pub(super) fn by_index(&mut self, looped: &ExprForLoop) -> Option<ExprForLoop> {
        let (list, counter, element) = match (unwrapped(&looped.expr), &*looped.pat) {
            (Expr::MethodCall(call), Pat::Tuple(pair))
                if call.method == "enumerate" && pair.elems.len() == 2 =>
            {
                (&*call.receiver, Some(&pair.elems[0]), &pair.elems[1])
            }
            (list, element) => (list, None, element),
        };
        let Pat::Ident(PatIdent { ident, by_ref: None, mutability: None, .. }) = element else { return None };
        let var = *self.names.of_pat(element).binds.first()?;

        let mut list = changed_list(list)?.clone();
        self.pin_down(&mut list);
        let index = self.temporary(ident.span());
        let pat = binding(&self.out.vars[index].ident);
        let index = self.path(index);

        let mut body = looped.body.clone();
        self.lend(&mut body, (var, ident), &parse_quote_spanned!(ident.span()=> #list[#index]));
        body.stmts.splice(
            ..0,
            counter.map(|counter| parse_quote_spanned!(counter.span()=> let #counter = #index;)),
        );

        let indexes =
            parse_quote_spanned!(looped.expr.span()=> 0..::jointlambda::private::count_elements(&#list));
        Some(ExprForLoop { pat: Box::new(pat), expr: indexes, body, ..looped.clone() })
    }
}

/// The place in `&mut place` or `place.iter_mut()`.
fn changed_list(list: &Expr) -> Option<&Expr> {
    let place = match unwrapped(list) {
        Expr::MethodCall(call) if call.method == "iter_mut" => &call.receiver,
        other => lent(other)?,
    };
    (can_be_lent(place) && !matches!(unwrapped(place), Expr::Call(_))).then_some(place)
}
