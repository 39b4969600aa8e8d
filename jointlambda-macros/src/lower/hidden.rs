//! Refuses names that hide a function, or a word of the language, inside the workflow function.
//!
//! Later passes go by name: `f(x).await` is a call of the function `f`, even if something else has that name.
//! So a name is refused where Rust would see another `f`. A variable that a macro declares is also refused,
//! because no pass can know of it.

use std::collections::BTreeSet;

use proc_macro2::Ident;
use syn::{Block, Fields, Item, Pat, UseTree, visit::Visit};

use super::{
    constructs::is_word,
    format::{evaluates, unraw},
    imported::is_known_crate,
    rename::{self, Misnamed},
};
use crate::{crate_name::is_ours, diagnostics::Diagnostics};

/// Refuses bindings and items that hide one of the `callees`.
pub(super) fn check(
    params: &[Pat],
    body: &Block,
    callees: &BTreeSet<String>,
    constants: &BTreeSet<String>,
    diagnostics: &mut Diagnostics,
) {
    let Misnamed { hiding, by_macros } = rename::misnamed(params, body, callees, constants);
    for ident in hiding {
        diagnostics.error(&ident, message(&ident, "this variable"));
    }
    let mut told = BTreeSet::new();
    for ident in by_macros.iter().filter(|ident| told.insert(ident.to_string())) {
        diagnostics.error(
            ident,
            format!("`{ident}` seems to be declared by a macro, and code after a call would not see it\n\
                note: jointlambda cannot see a variable that your macro declares, and so does not store it\n\
                help: let your macro return the value, and declare the variable with `let` or change it by an assignment"),
        );
    }
    Items { callees, refuses_others: true, diagnostics }.visit_block(body);
}

/// Refuses only the variables that hide one of the `callees`, and the items of their names.
pub(super) fn check_names(
    params: &[Pat],
    body: &Block,
    callees: &BTreeSet<String>,
    diagnostics: &mut Diagnostics,
) {
    for ident in rename::misnamed(params, body, callees, &BTreeSet::new()).hiding {
        diagnostics.error(&ident, message(&ident, "this variable"));
    }
    Items { callees, refuses_others: false, diagnostics }.visit_block(body);
}

fn message(ident: &Ident, what: &str) -> String {
    let name = unraw(ident);
    let whose = match &*name {
        "join_all" | "try_join_all" => "of `futures`",
        name if is_word(name) => "of jointlambda",
        _ => "of this workflow",
    };
    format!(
        "{what} hides the function `{name}` {whose}, which is called by that name\n\
         note: plain Rust would call your local item or variable, but a deployed workflow would call the function\n\
         help: rename one of the two"
    )
}

struct Items<'a> {
    callees: &'a BTreeSet<String>,
    /// Whether it also refuses globs and macros, which may hide any name.
    refuses_others: bool,
    diagnostics: &'a mut Diagnostics,
}

impl Items<'_> {
    fn value(&mut self, ident: &Ident) {
        if self.callees.contains(&unraw(ident)) {
            self.diagnostics.error(ident, message(ident, "this"));
        }
    }

    /// Whether a crate is where the callees come from.
    fn is_exempt(&self, root: &Ident) -> bool {
        is_ours(root) || is_known_crate(root) && self.callees.iter().all(|name| name.ends_with("join_all"))
    }

    fn import(&mut self, tree: &UseTree, within: Option<&Ident>) {
        match tree {
            UseTree::Path(path) if within.is_none() && self.is_exempt(&path.ident) => {}
            UseTree::Path(path) => self.import(&path.tree, Some(&path.ident)),
            UseTree::Name(name) => self.value(&name.ident),
            UseTree::Rename(name) => self.value(&name.rename),
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.import(tree, within)),
            UseTree::Glob(glob) => {
                let of_a_type = within.is_some_and(|name| unraw(name).starts_with(char::is_uppercase));
                if !of_a_type && self.refuses_others {
                    self.diagnostics.error(
                        glob,
                        "a glob import in the workflow function may hide a function that the workflow calls\n\
                         note: jointlambda cannot see which names a `use …::*` imports\n\
                         help: import each name explicitly, or move the `use` out of the workflow function",
                    );
                }
            }
        }
    }
}

impl<'ast> Visit<'ast> for Items<'_> {
    fn visit_item(&mut self, item: &'ast Item) {
        match item {
            Item::Fn(item) => self.value(&item.sig.ident),
            Item::Const(item) => self.value(&item.ident),
            Item::Static(item) => self.value(&item.ident),
            Item::Struct(item) if !matches!(item.fields, Fields::Named(_)) => self.value(&item.ident),
            Item::Use(item) => self.import(&item.tree, None),
            Item::Macro(item) if self.refuses_others => {
                if let Some(ident) = item.ident.as_ref().filter(|ident| evaluates(&unraw(ident), 0)) {
                    self.diagnostics.error(
                        ident,
                        format!("`{ident}!` means the standard macro\n\
                            note: jointlambda looks for calls inside this macro, so it must know what the macro does\n\
                            help: give your macro another name"),
                    );
                }
            }
            _ => {}
        }
    }
}
