//! Waits in the glue. A state ends with the value to wait for, and the next state begins with the result. A
//! witness connects the types of the two.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::{Expr, spanned::Spanned};

use super::{Context, Glue, ident, ident_at, index, machine, rewrite};
use crate::lower::{Bound, NodeId, NodeKind, Op, StateId, VarId, VarSet, Wait, of_region, slept};

/// The name of the witness for the wait at a node.
pub(super) fn waited(node: NodeId) -> Ident {
    ident(&format!("__w{node}"))
}

impl Glue<'_> {
    /// Declares the witnesses of all waits.
    pub(super) fn waits(&self) -> TokenStream {
        let ops = self.lowered.seqs.iter().flat_map(|seq| &seq.ops);
        let witness = |op: &Op| match op {
            Op::Wait { node, on, .. } => {
                let witness = waited(*node);
                quote_spanned!(on.span()=> let #witness: _ = __private::waited();)
            }
            _ => TokenStream::new(),
        };
        ops.map(witness).collect()
    }

    /// What each wait is for, by its node.
    pub(super) fn forms(&self) -> TokenStream {
        let forms = self.lowered.seqs.iter().flat_map(|seq| &seq.ops).filter_map(|op| {
            let Op::Wait { node, .. } = op else { return None };
            let (number, witness) = (index(*node), waited(*node));
            Some(quote!((#number, #witness.form())))
        });
        quote!(::std::vec![#(#forms),*])
    }

    /// The types of answers from outside, each with the code that reads it.
    pub(super) fn answers(&self) -> TokenStream {
        let types = self.lowered.answers.iter();
        let types = types.map(|ty| quote_spanned!(ty.span()=> __private::Probe::<#ty>::new().answer_type()));
        quote!(::std::vec![#(#types),*])
    }
}

impl Context<'_> {
    /// Ends the state with a wait.
    pub(super) fn wait(self, node: NodeId, on: &Expr, taken: Option<VarId>, resume: StateId) -> TokenStream {
        let lowered = self.glue.lowered;
        let live = of_region(lowered, &lowered.states[resume].live_in, self.region);
        // A wait moves the variable that it takes. If later code reads that variable, rustc reports it in the
        // plain function. This order keeps rustc from reporting it in the glue, too.
        let (gone, kept): (VarSet, VarSet) = live.iter().partition(|&&var| Some(var) == taken);
        let (gone, encode, live) = (self.encode(&gone), self.encode(&kept), self.indices(&live));
        let span = on.span().resolved_at(Span::mixed_site());
        let value = rewrite::expr(&self, on);
        // If this is another `sleep` than jointlambda's, the checks in `names` report it.
        let value = match slept(on) {
            _ if matches!(
                lowered.nodes[node].kind,
                NodeKind::Join { wait: Some(Wait::Child | Wait::Message | Wait::Send | Wait::Write), .. }
            ) =>
            {
                value
            }
            Some(_) => quote_spanned!(span=> __private::Given(#value).slept()),
            None => quote_spanned!(span=> __private::Given(#value).future()),
        };
        let (wait, number) = (ident("__wait"), index(node));
        let (m, witness) = (ident_at(&machine(), span), ident_at(&waited(node), span));
        let leave = self.leave(quote_spanned!(span=> #m.wait(#number, #live, &#witness, #wait)));
        quote!({ #gone let #wait: _ = #value; #encode #leave })
    }

    /// Begins a state with the result of a wait.
    pub(super) fn waited(self, var: VarId, node: NodeId) -> TokenStream {
        let (m, name, witness) = (machine(), &self.glue.lowered.vars[var].ident, waited(node));
        quote!(let #name = #witness.end(#m.take_branches()?)?;)
    }

    /// Bounds the fan-out that was opened last.
    pub(super) fn bound(self, bound: Option<(Bound, VarId)>) -> TokenStream {
        let Some((bound, by)) = bound else { return TokenStream::new() };
        let (m, by) = (machine(), &self.glue.lowered.vars[by].ident);
        match bound {
            Bound::AtMost => quote!(#m.at_most(#by);),
            Bound::Chunks => quote!(#m.chunks(#by);),
            Bound::Within => quote!(#m.within(__private::Given(#by).span())?;),
        }
    }
}
