//! Encodes the variables that travel from state to state: at the end of a state, or before a part of a
//! variable is moved or a macro hides it.

use proc_macro2::{Ident, TokenStream};
use quote::{quote, quote_spanned};
use syn::Stmt;

use super::{Context, machine};
use crate::lower::{Guard, Op, SeqId, VarId, VarSet, declared_by, of_region, partly_moved};

impl<'a> Context<'a> {
    pub(super) fn seq(self, seq: SeqId) -> TokenStream {
        self.ops(&self.glue.lowered.seqs[seq].ops)
    }

    fn ops(self, ops: &[Op]) -> TokenStream {
        let (lowered, mut encoded, mut code) = (self.glue.lowered, self.encoded.clone(), TokenStream::new());

        for (at, op) in ops.iter().enumerate() {
            let early = &partly_moved(lowered, &ops[at..]) | &self.given_to_macro(op, Guard::StoreFirst);
            let early = of_region(lowered, &early, self.region);
            code.extend(Context { encoded: &encoded, ..self }.encode(&early));
            encoded.extend(early);
            let context = Context { encoded: &encoded, ..self };
            if let Op::Glue(stmt @ Stmt::Local(local)) = op
                && declared_by(lowered, stmt).iter().any(|&var| lowered.vars[var].keeps_temporaries)
            {
                // The temporaries of a `match` live until its end.
                let ((pat, value), rest) = (context.parts_of(local), context.ops(&ops[at + 1..]));
                code.extend(quote!(match #value { #pat => { #rest } }));
                break;
            }
            code.extend(context.compared(op));
        }
        code
    }

    /// The travelling variables with this guard that an operation gives to a macro.
    fn given_to_macro(self, op: &Op, guard: Guard) -> VarSet {
        let (Op::Glue(stmt), lowered) = (op, self.glue.lowered) else { return VarSet::new() };
        let given = lowered.guarded.iter().filter(|(given, own)| **own == guard && given.is_in(stmt));
        let variable =
            |name: &Ident| self.glue.hoisted.iter().copied().find(|&var| lowered.vars[var].ident == *name);
        given.filter_map(|(given, _)| variable(&given.variable)).collect()
    }

    /// The code of an operation. If that is a macro which seems to clone, the code also checks that the values have stayed the same.
    fn compared(self, op: &Op) -> TokenStream {
        let m = machine();
        self.given_to_macro(op, Guard::Compare).into_iter().fold(self.op(op), |code, var| {
            let (name, witness) = (&self.glue.lowered.vars[var].ident, self.witness(var));
            let before = super::ident(&format!("__before{var}"));
            quote_spanned! {name.span()=>
                let #before: _ = #m.snapshot(&*#witness, &#name)?;
                #code;
                #m.check_clone(&*#witness, &#before, &#name)?;
            }
        })
    }

    /// The variables in `live` that the code of this state holds, and that are not encoded yet.
    pub(super) fn not_encoded<'b>(self, live: &'b VarSet) -> impl DoubleEndedIterator<Item = &'b VarId>
    where
        'a: 'b,
    {
        live.iter().filter(move |var| self.arm.mentions.contains(var) && !self.encoded.contains(var))
    }

    /// The witness with which a variable is stored here.
    ///
    /// The code that starts a branch, or is inside a `catch`, does not return, so the variable's own witness would outlive what the variable
    /// borrows in the branch. It gets a new one. Unreachable code gives both the same type, but not the same
    /// lifetimes.
    pub(super) fn witness(self, var: VarId) -> TokenStream {
        let (own, fresh) = (self.glue.witness(var), super::ident("__fresh"));
        if self.branch.is_none() && self.held.is_none() {
            return quote!(#own);
        }
        let made = self.glue.new_witness(var);
        quote!({ let #fresh: _ = #made; if false { loop {} #own.is_like(&#fresh); } #fresh })
    }

    /// Encodes the variables that are bound here, so that they can travel.
    pub(super) fn encode(self, live: &VarSet) -> TokenStream {
        let m = machine();
        let encoded = self.not_encoded(live).map(|&var| {
            let (name, witness) = (&self.glue.lowered.vars[var].ident, self.witness(var));
            quote_spanned!(name.span()=> #m.keep(&*#witness, &#name)?;)
        });
        quote!(#(#encoded)*)
    }

    pub(super) fn indices(self, live: &VarSet) -> TokenStream {
        let live = live.iter().map(|&var| self.glue.index(var));
        quote!(&[#(#live),*])
    }
}
