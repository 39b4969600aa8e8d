//! The glue is one function with a `match` over the states, so that rustc infers the type of each variable
//! from its assignments.
//!
//! A state takes the variables that it mentions out of the machine, runs the user's code, and
//! leaves by a call, a fan-out, another state, or the end of its branch. The first stretch of a
//! branch is written inside the loop that starts the branches; there, leaving is a `break` with
//! the step that the branch begins with.
//!
//! A `let` of ours whose value has tokens of the user has a type, if only `_`, and a `match` is located at its value. Otherwise rustc
//! reads the position of the macro to check them, and so checks the glue again whenever the length of the file changes.
//!
//! The glue names no type of a variable. Each variable has a zero-sized witness, `Var<_>`, and rustc infers its type from what is
//! put in and taken out. The states are in source order for that reason. One further state names all variables, so that the
//! runtime can add the shapes of their types to the hash.
//!
//! The first stretch of a branch can borrow elements and captured variables. What later states of the branch need from outside is
//! encoded once, in the fan-out's *frame*.
//!
//! rustc checks the user's code in the workflow function, and again in the glue. So that one mistake gives one error, the glue
//! gets its types through a constant that cannot be evaluated if the function has errors.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::{Stmt, spanned::Spanned};

mod catching;
mod checks;
mod choices;
mod encode;
mod lock;
mod shown;
mod waits;

use super::{
    aliases::Aliases,
    names,
    rewrite::{self, Exits},
    tables::index,
};
use crate::{
    hash::Tables,
    lower::{
        Arm, Bound, JumpId, List, Lowered, NodeId, Op, Outcomes, Over, RegionId, SeqId, StateId, Target,
        Turns, Var, VarId, VarSet, advanced, arm_of, declared_by, downcast, held, mentioned_in, of_fork,
        of_region, rereads, restored_names,
    },
    model::Model,
    params,
};

mod numbers;

pub(super) struct Glue<'a> {
    model: &'a Model,
    lowered: &'a Lowered,
    pub(super) aliases: Aliases<'a>,
    /// What each state mentions, by state.
    arms: List<StateId, Arm>,
    /// The variables that live from state to state.
    hoisted: Vec<VarId>,
    /// The variables whose numbers need a type from other states.
    numbers: VarSet,
    /// The variables that branches see before their first calls.
    shared: VarSet,
}

/// Where a sequence is emitted.
#[derive(Clone, Copy)]
struct Context<'a> {
    glue: &'a Glue<'a>,
    arm: &'a Arm,
    region: RegionId,
    /// The branch that is being started, if any.
    branch: Option<RegionId>,
    /// The variables that were encoded before a part of them was moved.
    encoded: &'a VarSet,
    /// Set inside a `catch`, where the code is in a closure: the variables that outlive a panic of it.
    held: Option<&'a VarSet>,
}

fn ident(name: &str) -> Ident {
    Ident::new(name, Span::mixed_site())
}

fn machine() -> Ident {
    ident("__m")
}

/// The name of the value that states types. Lowering uses it, too.
fn typed() -> Ident {
    ident("__typed")
}

/// The name of the variable that says whether the run ends with an `Err`.
fn is_err() -> Ident {
    ident("__is_err")
}

/// A name of ours with the user's span, so that rustc's errors point at the user's code.
fn ident_at(name: &Ident, span: Span) -> Ident {
    Ident::new(&name.to_string(), span.resolved_at(Span::mixed_site()))
}

impl<'a> Glue<'a> {
    pub(super) fn new(model: &'a Model, lowered: &'a Lowered) -> Self {
        let live = lowered.order.iter().flat_map(|&state| &lowered.states[state].live_in);
        let hoisted: VarSet = live.copied().collect();
        let arms = lowered.states.ids().map(|state| arm_of(lowered, state)).collect();
        let (numbers, shared) = (numbers::find(lowered, &arms), numbers::shared(lowered, &hoisted));
        Glue {
            model,
            lowered,
            aliases: Aliases::of(model),
            arms,
            hoisted: hoisted.into_iter().collect(),
            numbers,
            shared,
        }
    }

    /// The glue function.
    pub(super) fn expand(&self) -> TokenStream {
        let (m, copies, typed) = (machine(), ident("__copies"), typed());
        let vars = self.hoisted.iter().map(|&var| {
            let (witness, made) = (self.witness(var), self.new_witness(var));
            quote!(let #witness: _ = #made;)
        });
        let branches = self.lowered.regions.ids().map(returns);
        let witnesses = self.hoisted.iter().map(|&var| self.witness(var)).chain(branches);
        let rereads = rereads(self.model, self.lowered);
        let of_whole = rereads.iter().filter(|one| one.is_seen && !one.is_deep && one.field.is_empty());
        let read_again: VarSet = of_whole.map(|one| one.var).collect();
        // By then the types of all variables are known.
        let kinds = self.hoisted.iter().map(|&var| {
            let def = &self.lowered.vars[var];
            let span = def.ident.span().resolved_at(Span::mixed_site());
            let witness = ident_at(&self.witness(var), span);
            let mark = if def.is_list {
                quote!(#witness.mark_list_of_texts(); #witness.mark_list();)
            } else {
                quote!(#witness.mark_texts(); #witness.mark();)
            };
            let owned = quote_spanned!(span=> #mark __private::is_owned(#witness.ownership()););
            let alone = quote_spanned!(span=> __private::is_not_shared(#witness.sharing()););
            let whole = quote_spanned!(span=> __private::is_whole(#witness.memory()););
            let ordered = read_again.contains(&var);
            let ordered = ordered.then(|| quote_spanned!(span=> __private::is_ordered(#witness.order());));
            // Only a `mut` range can be exhausted.
            match (&def.user, def.mutable) {
                (None, _) => owned,
                (_, false) if def.is_element => quote!(#mark #alone),
                (_, false) => quote!(#owned #alone #ordered),
                (_, true) => quote!(#owned #alone #whole #ordered),
            }
        });
        let returns = self.lowered.regions.with_ids().map(|(region, def)| {
            let (witness, workflow) = (returns(region), &self.model.workflow.type_ident);
            let ty = def.output.as_ref().map(|ty| quote!(::<#ty, _>));
            match def.parent {
                None => quote!(let #witness = __private::output::<#workflow>(&#copies);),
                Some(_) => {
                    let none = quote!(u16::MAX);
                    let copies = ident_at(&copies, def.span);
                    quote_spanned!(def.span=> let #witness: _ = __private::var #ty (&#copies, #none);)
                }
            }
        });
        let items = &self.lowered.items;
        let names = names::expand_checks(self.model, self.lowered);
        let (waits, answers, forms) = (self.waits(), self.answers(), self.forms());
        let states = self.lowered.order.iter().map(|&state| self.state(state));
        let numbers = self.witnesses_of_numbers();
        let likes = (0..self.lowered.compared).map(|number| ident(&format!("__like{number}")));
        let (workflow, is_err, shapes) = (&self.model.workflow.type_ident, is_err(), ident("__shapes"));
        let marks = self.lowered.regions.ids().skip(1).map(self::returns).collect::<Vec<_>>();
        let advanced = advanced(self.lowered, &self.model.advancing_methods);
        let advanced =
            advanced.into_iter().filter(|var| self.hoisted.contains(var)).map(|var| self.index(var));
        let rereads = self.rereads(&rereads);
        let comparers = self.comparers();
        let doubtful = self.doubtful();
        let allowed = super::lints::allowed_in_glue(self.model, self.lowered);
        let downcasts = self.downcasts(&copies).unwrap_or_else(|| self.stored_errors());
        let shown = self.shown();
        let stored = self.stored_types();
        let checked = self.hoisted.iter().map(|&var| self.witness(var)).chain(marks.iter().cloned());
        quote! {
            #[cfg(all(clippy, not(rust_analyzer)))]
            fn __glue(#m: &mut __private::Machine) -> ::core::result::Result<__private::Step, __private::Fault> {
                // Without the glue, nothing else would use the clouds and limits of a workflow that is only called directly.
                const _: fn() = || _ = (&__DEFINITION, &__CODE);
                #m.unknown_state()
            }
            #[cfg(not(any(clippy, rust_analyzer)))]
            #allowed
            fn __glue(#m: &mut __private::Machine) -> ::core::result::Result<__private::Step, __private::Fault> {
                #(#items)*
                #names
                let #m: &mut <__private::Machine as __private::Sound<__COMPILES>>::Itself = #m;
                let (#copies, #typed) = (__private::Copies::default(), #m.typed());
                #(#vars)*
                #numbers
                #(#returns)*
                #waits
                #(let #likes = __private::like();)*
                use __private::{
                    AnyArgs as _, AnyBoth as _, AnyFuture as _, AnyGiven as _, AnyKind as _, AnyPlace as _, Compare as _,
                    NeverErr as _, NoCompensations as _,
                };
                let #is_err = __private::Probe::<<#workflow as __private::Workflow>::Output>::new().is_err();
                match #m.state() {
                    #(#states)*
                    __private::SHAPES => {
                        let #shapes = ::std::vec![#(#witnesses.shape()),*];
                        // If the workflow function has errors, types are unknown, and the checks would guess them.
                        #(let #checked = #typed.of(&#checked);)*
                        #(#marks.mark_texts(); #marks.mark();)*
                        #(#kinds)*
                        #downcasts
                        let #shapes = __private::Types {
                            shapes: #shapes,
                            answers: #answers,
                            waits: #forms,
                            advanced: &[#(#advanced),*],
                            rereads: #rereads,
                            comparers: #comparers,
                            doubtful: #doubtful,
                        };
                        ::core::result::Result::Ok(__private::Step::Types(#shapes))
                    }
                    #shown
                    #stored
                    _ => #m.unknown_state(),
                }
            }
        }
    }

    /// An expression that creates a witness of a variable.
    fn new_witness(&self, var: VarId) -> TokenStream {
        let (def, index) = (&self.lowered.vars[var], self.index(var));
        let span = def.reported_at.unwrap_or(def.ident.span());
        let copies = ident_at(&ident("__copies"), span);
        if def.is_list {
            return quote_spanned!(span=> __private::list(&#copies, #index));
        }
        let ty = def.ty.as_ref().map(|ty| quote!(::<#ty, _>));
        quote_spanned!(span=> __private::var #ty (&#copies, #index))
    }

    /// Refuses a downcast, if a function or a variable has an error that loses its type.
    fn downcasts(&self, copies: &Ident) -> Option<TokenStream> {
        let span = downcast(self.model, self.lowered)?.resolved_at(Span::mixed_site());
        let outputs = self.model.functions.iter().map(|function| &function.output);
        let outputs = outputs.map(|ty| quote!(__private::var::<#ty, _>(&#copies, 0)));
        let all = outputs.chain(self.hoisted.iter().map(|&var| self.witness(var).into_token_stream()));
        let kind = Ident::new("__kind", span);
        Some(all.map(|witness| quote_spanned!(span=> let #kind = #witness.errors(); __private::may_downcast(#kind);)).collect())
    }

    /// The tables that go with the glue.
    pub(super) fn tables(&self) -> Tables {
        let reads = self.lowered.states.ids().map(|state| self.reads(state)).collect();
        let names = self.hoisted.iter().map(|&var| {
            self.lowered.vars[var].user.clone().unwrap_or_else(|| "a value computed before a call".to_owned())
        });
        Tables { reads, vars: names.collect() }
    }

    /// The variables that the glue reads if it begins in this state.
    fn reads(&self, state: StateId) -> Vec<u16> {
        let mut seen = std::collections::BTreeSet::new();
        let mut reads = VarSet::new();
        let mut todo = vec![state];
        while let Some(state) = todo.pop() {
            if seen.insert(state) {
                reads.extend(self.taken(state));
                todo.extend(self.arms[state].gotos.iter().copied());
            }
        }
        reads.into_iter().map(|var| self.index(var)).collect()
    }

    fn index(&self, var: VarId) -> u16 {
        index(self.hoisted.binary_search(&var).expect("only hoisted variables are in the machine"))
    }

    fn witness(&self, var: VarId) -> Ident {
        format_ident!("__v{var}", span = Span::mixed_site())
    }

    /// The variables that a state takes out of the machine.
    fn taken(&self, state: StateId) -> impl Iterator<Item = VarId> {
        self.lowered.states[state].live_in.intersection(&self.arms[state].mentions).copied()
    }

    fn state(&self, id: StateId) -> TokenStream {
        let (state, arm) = (&self.lowered.states[id], &self.arms[id]);
        let (number, m) = (index(id), machine());
        let take = |var: VarId| {
            let (def, witness) = (&self.lowered.vars[var], self.witness(var));
            let name = &def.ident;
            let mutable = (def.mutable && self.lowered.owns(state.region, var)).then(|| quote!(mut));
            quote_spanned!(name.span()=> let #mutable #name: _ = #m.take(&#witness)?;)
        };
        let held = held(self.lowered, id);
        let takes = self.taken(id).filter(|var| !held.contains(var)).map(take);
        let declared = arm
            .mentions
            .iter()
            .filter(|var| {
                !state.live_in.contains(var) && !arm.binds.contains(var) && !arm.declares.contains(var)
            })
            .map(|&var| {
                let Var { ident, mutable, text, ty, .. } = &self.lowered.vars[var];
                let mutable = mutable.then(|| quote!(mut));
                let ty = ty.as_ref().map(|ty| quote!(: #ty));
                let text = text.as_ref().map(|text| quote!(= #text));
                let number = self.after_declaration(var);
                quote!(let #mutable #ident #ty #text; #number)
            });
        let encoded = VarSet::new();
        let context = Context {
            glue: self,
            arm,
            region: state.region,
            branch: None,
            encoded: &encoded,
            held: state.handler.map(|_| &held),
        };
        let body = context.seq(state.seq);
        let mut code = quote!(#(#takes)* #(#declared)* #body);
        if let Some(handler) = state.handler {
            let (takes, guarded) = (held.iter().copied().map(take), context.guarded(handler, &code));
            code = quote!(#(#takes)* #guarded);
        }
        let notes = self.stored_notes(state.region);
        let code = names::restore(quote!(#notes #code), &restored_names(self.lowered, id, arm));
        quote!(#number => { #code })
    }
}

/// The name of the witness for the type that a region returns.
fn returns(region: RegionId) -> Ident {
    ident(&format!("__r{region}"))
}

impl<'a> Context<'a> {
    fn op(self, op: &Op) -> TokenStream {
        let m = machine();
        match op {
            Op::Outcome { pat, ty, is_caught } => {
                let ty = self.glue.aliases.name(ty);
                if *is_caught {
                    quote!(let #pat = #m.caught::<#ty>()?;)
                } else {
                    quote!(let #pat: #ty = #m.outcome()?;)
                }
            }
            Op::Branches { var, from } => self.branches(*var, from),
            Op::Glue(stmt @ Stmt::Local(local)) if local.init.is_none() && !self.is_used(stmt) => {
                TokenStream::new()
            }
            Op::Glue(Stmt::Local(local)) if self.is_ours(local) => {
                let (pat, value) = self.parts_of(local);
                quote!(let #pat: _ = #value;)
            }
            Op::Glue(stmt) => {
                let (glue, number) = (rewrite::stmt(&self, stmt), self.glue.after_let(stmt));
                quote!(#glue #number)
            }
            Op::LetElse { local, otherwise } => self.let_else(local, *otherwise),
            Op::If { cond, then, otherwise, value } => {
                let (cond, then, otherwise) =
                    (rewrite::expr(&self, cond), self.seq(*then), self.seq(*otherwise));
                self.given_to(*value, quote!(if #cond { #then } else { #otherwise }))
            }
            Op::Match { scrutinee, arms, value } => {
                let scrutinee = rewrite::expr(&self, scrutinee);
                let arms = arms.iter().map(|(pat, seq)| {
                    let (pat, body) = (rewrite::pat(&self, pat), self.seq(*seq));
                    quote!(#pat => { #body })
                });
                let span = Span::call_site().located_at(scrutinee.span());
                self.given_to(*value, quote_spanned!(span=> match #scrutinee { #(#arms)* }))
            }
            Op::Block { body, value } => {
                let body = self.seq(*body);
                self.given_to(*value, quote!({ #body }))
            }
            Op::Value(expr) => {
                let value = rewrite::expr(&self, expr);
                // Otherwise `match … { … } - 1` would be two.
                quote!((#value))
            }
            Op::BeginTurn(depth) => quote!(#m.begin_turn(#depth)?;),
            Op::Goto(target) => self.goto(*target),
            Op::Call { node, function, args, resume } => self.call(*node, *function, args, *resume),
            Op::Fork { node, over, bound, resume } => self.fork(*node, over, *bound, *resume),
            Op::Wait { node, on, taken, resume } => self.wait(*node, on, *taken, *resume),
            Op::Return(expr) => {
                let value = rewrite::expr(&self, expr);
                self.return_value(value)
            }
        }
    }

    /// Whether the state uses a variable that it declares without a value.
    fn is_used(self, declaration: &Stmt) -> bool {
        !declared_by(self.glue.lowered, declaration).is_disjoint(&self.arm.mentions)
    }

    /// Leaves the glue, or the first stretch of the branch, with the `Result` of a step. The step has no `?`,
    /// which is slow to compile.
    fn leave(self, step: TokenStream) -> TokenStream {
        match self.branch {
            None => quote!(return #step;),
            Some(region) => {
                let label = branch_label(region);
                quote!(break #label #step;)
            }
        }
    }

    fn branches(self, var: VarId, from: &Outcomes) -> TokenStream {
        let (m, name) = (machine(), &self.glue.lowered.vars[var].ident);
        match from {
            Outcomes::Map { region, fallible } => {
                let returned = returns(*region);
                let all = quote!(#m.branches(&#returned)?);
                let awaits_ok = self.glue.lowered.regions[*region].awaits_ok;
                let all = if awaits_ok || *fallible { quote!(__private::Given(#all).all_ok()) } else { all };
                quote!(let #name = #all;)
            }
            Outcomes::Caught(from) => {
                let (value, failed) = (self.branches(var, from), ident("__failed"));
                quote! {
                    let #name = match #m.failure() {
                        ::core::option::Option::None => { #value ::core::result::Result::Ok(#name) }
                        ::core::option::Option::Some(#failed) => ::core::result::Result::Err(#failed),
                    };
                }
            }
            Outcomes::Tuple { regions, .. } | Outcomes::UntilErr { regions } => {
                let (outcomes, count) = (ident("__outcomes"), regions.len());
                let (fallible, taken) = match from {
                    Outcomes::Tuple { fallible, .. } => (*fallible, quote!(take_branches())),
                    _ => (true, quote!(take_branches_or_err(#count))),
                };
                let parts = regions.iter().enumerate().map(|(i, &region)| {
                    let returned = returns(region);
                    quote!(#m.branch(&#outcomes, #i, &#returned)?)
                });
                let all = quote!((#(#parts,)*));
                let all = if fallible { quote!(__private::Given(#all).all_ok()) } else { all };
                quote!(let #outcomes = #m.#taken?; let #name = #all;)
            }
            Outcomes::Winner { regions } => {
                let returned = returns(regions[0]);
                let others = regions[1..].iter().map(|&region| returns(region));
                quote!(#(__private::Both(&#returned, &#others).agree();)* let #name = #m.winner(&#returned)?;)
            }
            Outcomes::Waited(node) => self.waited(var, *node),
        }
    }

    fn call(self, node: NodeId, function: usize, args: &[syn::Expr], resume: StateId) -> TokenStream {
        let (m, node) = (machine(), index(node));
        let params = &self.glue.model.functions[function].params;
        let check = checks::args_check();
        // One statement, so that what the arguments borrow lives until they are encoded.
        let args = args.iter().zip(params).map(|(arg, param)| {
            let (ty, typed, value) = (self.glue.aliases.name(&param.ty), typed(), rewrite::expr(&self, arg));
            let borrow = quote!(&#typed.of::<#ty>(#value));
            match checks::compared_in(&param.ty) {
                Some((method, _)) => quote!(#check.#method(#borrow)),
                None => params::sending(&param.ty, borrow),
            }
        });
        let live = of_region(self.glue.lowered, &self.glue.lowered.states[resume].live_in, self.region);
        let (encode, live, encoded) = (self.encode(&live), self.indices(&live), ident("__args"));
        let leave = self.leave(quote!(#m.call(#node, #live, #check.passed(#encoded))));
        quote!({
            let #check = __private::ArgsCheck::default();
            let #encoded = __private::Args((#(#args,)*)).encoded();
            #encode
            #leave
        })
    }

    fn goto(self, target: Target) -> TokenStream {
        let m = machine();
        let live = of_region(self.glue.lowered, &self.glue.lowered.states[target.state].live_in, self.region);
        // The last variable first: it may borrow an earlier one.
        let passed = self.not_encoded(&live).rev().map(|&var| {
            let (name, witness) = (&self.glue.lowered.vars[var].ident, self.witness(var));
            if self.holds(var) {
                return quote_spanned!(name.span()=> #m.keep(&*#witness, &#name)?;);
            }
            quote_spanned!(name.span()=> #m.pass(&*#witness, #name);)
        });
        let turns = match target.turns {
            Turns::Keep => TokenStream::new(),
            Turns::Enter(depth) => quote!(#m.enter(#depth);),
            Turns::Next(depth) => quote!(#m.turn(#depth)?;),
            Turns::Leave(depth) => quote!(#m.leave(#depth);),
        };
        let state = index(target.state);
        let leave = self.leave(quote!(#m.goto(#state)));
        quote!(#(#passed)* #turns #leave)
    }

    fn fork(self, node: NodeId, over: &Over, bound: Option<(Bound, VarId)>, resume: StateId) -> TokenStream {
        let (m, node) = (machine(), index(node));
        let live = of_fork(self.glue.lowered, self.region, over, resume);
        let (encode, live) = (self.encode(&live), self.indices(&live));
        let start = |seq: SeqId| {
            let region = self.glue.lowered.seqs[seq].region;
            let label = branch_label(region);
            let body = Context { region, branch: Some(region), ..self }.seq(seq);
            let step = ident("__step");
            let start = quote! {
                let #step = #label: { #body };
                #m.branch_begins_with(#step)?;
            };
            // The arms of a `select!` are ordered when they start.
            let region = &self.glue.lowered.regions[region];
            match region.awaits_ok && region.only_sleeps.is_none() {
                true => quote!(if !#m.is_decided() { #start }),
                false => start,
            }
        };
        let (mut bound, close) = (self.bound(bound), self.leave(quote!(#m.close())));
        let region_of = |&branch: &SeqId| &self.glue.lowered.regions[self.glue.lowered.seqs[branch].region];
        if over.branches().first().map(region_of).is_some_and(|region| region.fails_fast) {
            bound.extend(quote!(#m.fail_fast();));
        }
        match over {
            Over::Items { items, pat, branch } => {
                let (written, items) = (items, rewrite::expr(&self, items));
                let (element, list) = (ident("__element"), ident("__items"));
                let start = start(*branch);
                let starts = quote! {{
                    let mut #list = ::core::iter::IntoIterator::into_iter(#list);
                    while let ::core::option::Option::Some(#element) = #m.next_item(&mut #list)? {
                        let #pat = #element;
                        #start
                    }
                }};
                if self.awaits_ok(*branch) {
                    let first = match &**written {
                        syn::Expr::Tuple(tuple) => tuple.elems.first().map(|first| first.span()),
                        _ => None,
                    };
                    let first = ident_at(&ident("__first"), first.unwrap_or_else(Span::mixed_site));
                    return quote! {
                        let (#first, #list): _ = #items;
                        #encode
                        if #m.open_first(#node, #live, #first)? { #starts }
                        #close
                    };
                }
                quote! {
                    let #list: _ = #items;
                    #encode
                    #m.open(#node, #live)?;
                    #bound
                    #starts
                    #close
                }
            }
            Over::Branches(branches) => {
                let starts = branches.iter().map(|&branch| start(branch));
                let (frozen, thawed) = self.frozen(branches);
                let arms = branches.iter().map(|&branch| {
                    self.glue.lowered.regions[self.glue.lowered.seqs[branch].region].only_sleeps
                });
                let sleeps = arms
                    .collect::<Option<Vec<bool>>>()
                    .map(|arms| (0..arms.len()).filter(move |&arm| arms[arm]));
                let open = match (branches.first(), sleeps) {
                    (_, Some(sleeps)) => quote!(#m.open_select(#node, #live, &[#(#sleeps),*])?;),
                    (Some(&branch), _) if self.awaits_ok(branch) => quote!(#m.open_first(#node, #live, 1)?;),
                    _ => quote!(#m.open(#node, #live)?;),
                };
                quote! {
                    #encode
                    #open
                    #bound
                    #frozen
                    #({ #starts })*
                    #thawed
                    #close
                }
            }
        }
    }
}

impl Context<'_> {
    /// Whether the fan-in of a branch waits only for the first branches that return `Ok`.
    fn awaits_ok(self, branch: SeqId) -> bool {
        let lowered = self.glue.lowered;
        let region = &lowered.regions[lowered.seqs[branch].region];
        region.awaits_ok && !region.fails_fast
    }

    /// Makes the variables that branches share immutable. The other branches, and the code after the join,
    /// would not see a change that one branch makes.
    /// Returns the code before the branches, and that after them.
    fn frozen(self, branches: &[SeqId]) -> (TokenStream, TokenStream) {
        let lowered = self.glue.lowered;
        let shared = branches.iter().flat_map(|&branch| {
            &mentioned_in(lowered, branch) - &lowered.regions[lowered.seqs[branch].region].loans
        });
        let shared = shared.filter(|&var| lowered.vars[var].mutable && lowered.owns(self.region, var));
        let each = shared.collect::<VarSet>().into_iter().map(|var| {
            let (name, borrow) =
                (&lowered.vars[var].ident, format_ident!("__frozen{var}", span = Span::mixed_site()));
            match self.holds(var) {
                true => (quote!(let #borrow: _ = &#name;), quote!(::core::hint::black_box(#borrow);)),
                false => (quote!(let #name: _ = #name;), TokenStream::new()),
            }
        });
        each.unzip()
    }
}

/// A value, coerced to its type if that is known.
fn stated(ty: Option<&syn::Type>, value: TokenStream) -> TokenStream {
    let typed = typed();
    ty.map_or_else(|| value.clone(), |ty| quote!(#typed.of::<#ty>(#value)))
}

fn branch_label(region: RegionId) -> syn::Lifetime {
    syn::Lifetime::new(&format!("'__branch{region}"), Span::mixed_site())
}

impl Exits for Context<'_> {
    fn return_value(&self, value: TokenStream) -> TokenStream {
        let (m, returned, name) = (machine(), returns(self.region), ident("__returned"));
        let region = &self.glue.lowered.regions[self.region];
        let return_code = match (region.awaits_ok, region.parent) {
            (true, _) => quote!(#m.end(&#returned, #name, __counts)),
            (false, Some(_)) => quote!(#m.give_back(&#returned, #name)),
            (false, None) => {
                let is_err = is_err();
                quote!(#m.end(&#returned, __private::Given(#name).returned(), #is_err))
            }
        };
        let leave = self.leave(return_code);
        let value = stated(region.output.as_ref(), value);
        let counts = region.awaits_ok.then(|| quote!(let __counts = __private::Probe::of(&#name).is_err();));
        quote!(let #name: _ = #value; #counts #leave)
    }

    fn after_assignment(&self, place: &syn::Expr) -> TokenStream {
        self.notes(place)
    }

    fn lowered(&self) -> &Lowered {
        self.glue.lowered
    }

    fn jump(&self, jump: JumpId) -> TokenStream {
        let jump = &self.glue.lowered.jumps[jump];
        let value = jump.value.as_ref().map(|(var, value)| {
            let (var, value) = (&self.glue.lowered.vars[*var], rewrite::expr(self, value));
            let (name, value) = (&var.ident, stated(var.ty.as_ref(), value));
            quote!(let #name: _ = #value;)
        });
        let goto = self.goto(jump.target);
        quote!(#value #goto)
    }
}
