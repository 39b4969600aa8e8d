//! The code for `show(…)`: the state that describes the variables, and the notes of a branch that changes one.

use proc_macro2::TokenStream;
use quote::quote;
use syn::Expr;

use super::{Context, Glue, index, machine, returns};
use crate::lower::{Op, Over, RegionId, VarId, path_ident};

impl Glue<'_> {
    /// The state that returns the variables of `show(…)`.
    pub(super) fn shown(&self) -> Option<TokenStream> {
        let shown = self.hoisted.iter().filter(|var| self.lowered.shown.contains(var)).map(|&var| {
            let witness = self.witness(var);
            let loans = self.loans_of(var);
            quote!(__private::shown(&#witness, ::std::vec![#(#loans),*]))
        });
        let step = quote!(__private::Step::Shown(::std::vec![#(#shown),*]));
        (!self.lowered.shown.is_empty())
            .then(|| quote!(__private::SHOWN => ::core::result::Result::Ok(#step),))
    }

    /// Describes each branch that a variable is lent to.
    fn loans_of(&self, var: VarId) -> Vec<TokenStream> {
        let mut loans = Vec::new();
        for op in self.lowered.seqs.iter().flat_map(|seq| &seq.ops) {
            let Op::Fork { node, over: Over::Branches(branches), .. } = op else { continue };
            for (branch, &seq) in (0_u32..).zip(branches) {
                let id = self.lowered.seqs[seq].region;
                let region = &self.lowered.regions[id];
                if !region.loans.contains(&var) {
                    continue;
                }

                // The branch of a `catch` is the only one, so its fan-in follows at once.
                let position = region
                    .returned_loans
                    .iter()
                    .position(|returned| *returned == var)
                    .filter(|_| !region.awaits_ok);
                let pointer = match position.map(|position| format!("/1/{position}")) {
                    Some(pointer) => quote!(::core::option::Option::Some(#pointer)),
                    None => quote!(::core::option::Option::None),
                };
                let returned = returns(id);
                let node = index(*node);
                loans.push(quote!(__private::lent(&#returned, #node, #branch, #pointer)));
            }
        }
        loans
    }

    /// The shown variables that are lent to a branch.
    fn shown_in(&self, region: RegionId) -> impl Iterator<Item = VarId> {
        let lent = self.lowered.regions[region].loans.intersection(&self.lowered.shown).copied();
        lent.filter(|var| self.hoisted.contains(var))
    }

    /// The first statements of a state, which pass on the notes of its branch.
    pub(super) fn stored_notes(&self, region: RegionId) -> TokenStream {
        let m = machine();
        self.shown_in(region)
            .map(|var| self.index(var))
            .map(|index| quote!(#m.note_stored(#index);))
            .collect()
    }
}

impl Context<'_> {
    /// The statements that follow an assignment to this place.
    pub(super) fn notes(self, place: &Expr) -> TokenStream {
        if let Expr::Tuple(places) = place {
            return places.elems.iter().map(|place| self.notes(place)).collect();
        }

        let m = machine();
        let name = path_ident(place);
        let assigned =
            self.glue.shown_in(self.region).filter(|&var| Some(&self.glue.lowered.vars[var].ident) == name);
        assigned.map(|var| self.witness(var)).map(|witness| quote!(#m.note(&*#witness, &#name);)).collect()
    }
}
