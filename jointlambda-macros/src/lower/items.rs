//! Checks items inside blocks with calls. The glue is cut at each call, so such an item moves to the
//! beginning of the glue, where all pieces see it. If code outside the block would then see the item, too, it
//! is refused.

use std::collections::{HashMap, HashSet};

use proc_macro2::{Ident, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{
    Block, Item, ItemImpl, Pat, Stmt, TraitItem, UseTree,
    visit::{self, Visit},
};

use super::{
    build::block_suspends,
    format::{captures, unraw},
};
use crate::{diagnostics::Diagnostics, model::Model};

/// Refuses items that would be visible outside the block that declares them.
pub(super) fn check(model: &Model, params: &[Pat], body: &Block, diagnostics: &mut Diagnostics) {
    let mut own = Own::default();
    own.visit_block(body);
    if !own.is_there {
        return;
    }
    let functions = model.functions.iter().map(|function| (&function.params, &function.output));
    let mut signatures = Words::new();
    for (params, output) in functions.chain([(&model.workflow.params, &model.workflow.output)]) {
        params.iter().for_each(|param| count(param.ty.to_token_stream(), &mut signatures));
        count(output.to_token_stream(), &mut signatures);
    }
    let mut written = Words::new();
    params.iter().for_each(|param| count(param.to_token_stream(), &mut written));
    count(body.to_token_stream(), &mut written);
    Whole { written: &mut written }.visit_block(body);
    Blocks { written, signatures, own: own.names, diagnostics, is_inner: false }.visit_block(body);
}

/// How often each name is written.
type Words = HashMap<String, usize>;

fn count(tokens: TokenStream, words: &mut Words) {
    for token in tokens {
        match token {
            TokenTree::Ident(ident) => *words.entry(unraw(&ident)).or_default() += 1,
            TokenTree::Group(group) => count(group.stream(), words),
            TokenTree::Literal(literal) => {
                for (_, name) in captures(&literal.to_string()) {
                    *words.entry(name.to_owned()).or_default() += 1;
                }
            }
            TokenTree::Punct(_) => {}
        }
    }
}

fn items(block: &Block) -> impl Iterator<Item = &Item> {
    block.stmts.iter().filter_map(|stmt| match stmt {
        Stmt::Item(item) => Some(item),
        _ => None,
    })
}

/// The items of the body.
#[derive(Default)]
struct Own {
    is_there: bool,
    names: HashSet<String>,
}

impl<'ast> Visit<'ast> for Own {
    fn visit_item(&mut self, item: &'ast Item) {
        self.is_there = true;
        let mut names = Vec::new();
        declared(item, &mut names);
        self.names.extend(names.into_iter().map(unraw));
    }
}

/// Removes names from the counts if they are declared in a block without calls. Such a block stays whole, so
/// nothing outside sees its items.
struct Whole<'a> {
    written: &'a mut Words,
}

impl<'ast> Visit<'ast> for Whole<'_> {
    fn visit_block(&mut self, block: &'ast Block) {
        let mut names = Vec::new();
        items(block).for_each(|item| _ = declared(item, &mut names));
        if names.is_empty() || block_suspends(block) {
            return visit::visit_block(self, block);
        }
        let mut inside = Words::new();
        count(block.to_token_stream(), &mut inside);
        for word in names.into_iter().map(unraw) {
            if let (Some(written), Some(inside)) = (self.written.get_mut(&word), inside.remove(&word)) {
                *written -= inside;
            }
        }
    }

    fn visit_item(&mut self, _: &'ast Item) {}
}

struct Blocks<'a> {
    written: Words,
    /// The names in the types of signatures. The glue has these types, too.
    signatures: Words,
    /// The names of all items in the body.
    own: HashSet<String>,
    diagnostics: &'a mut Diagnostics,
    /// Whether the next block is inside the function's own block.
    is_inner: bool,
}

impl Blocks<'_> {
    fn item(&mut self, item: &Item, inside: &Words) {
        if matches!(item, Item::Macro(_)) {
            return self.diagnostics.error(
                item,
                "a macro that is declared between calls is not seen after them\n\
                 note: jointlambda splits the workflow function at each call, so the code after a call is outside the scope of your `macro_rules!`\n\
                 help: declare your macro outside the workflow function",
            );
        }
        let mut names = Vec::new();
        let are_known = declared(item, &mut names);
        let is_in_types =
            matches!(item, Item::Struct(_) | Item::Enum(_) | Item::Union(_) | Item::Type(_) | Item::Const(_));
        if let Some(name) =
            names.iter().find(|name| is_in_types && self.signatures.contains_key(&unraw(name)))
        {
            return self.diagnostics.error(
                *name,
                format!("`{name}` is also in the signature of a function, and means something else there\nhelp: give one of the two another name"),
            );
        }
        if !self.is_inner {
            return;
        }
        if !are_known {
            return self.diagnostics.error(
                item,
                "a glob import in a block with calls would also be visible outside that block\nhelp: import each name explicitly, or move the `use` to the beginning of the workflow function",
            );
        }
        if let Item::Use(import) = item {
            self.traits(&import.tree, inside);
        }
        for name in names {
            let word = unraw(name);
            if self.written.get(&word) > inside.get(&word) {
                self.diagnostics.error(
                    name,
                    format!("`{name}` is declared in a block with calls, and the name is also used outside that block\n\
                        note: the items of a block with calls become visible in the whole workflow function, so the other code would get this `{name}`\n\
                        help: rename the item, or declare it at the beginning of the workflow function"),
                );
                // Report a name once, even if several items have it.
                self.written.remove(&word);
            }
        }
    }
}

impl Blocks<'_> {
    /// An import that nothing names is there for the methods of a trait. Those of `std` are known by their names.
    fn traits(&mut self, tree: &UseTree, inside: &Words) {
        let (of, is_named) = match tree {
            UseTree::Path(path) if ["std", "core", "alloc"].iter().any(|name| path.ident == name) => return,
            UseTree::Path(path) => return self.traits(&path.tree, inside),
            UseTree::Group(group) => return group.items.iter().for_each(|tree| self.traits(tree, inside)),
            UseTree::Name(name) => (&name.ident, inside.get(&unraw(&name.ident)) > Some(&1)),
            UseTree::Rename(name) => {
                (&name.ident, name.rename != "_" && inside.get(&unraw(&name.rename)) > Some(&1))
            }
            UseTree::Glob(_) => return,
        };
        if !is_named {
            self.diagnostics.error(
                of,
                format!("the methods of `{of}` would also be in scope outside this block, which has calls\n\
                    note: an import in a block with calls becomes visible in the whole workflow function, and could change which methods other code calls\n\
                    help: move the `use` to the beginning of the workflow function, or out of that function"),
            );
        }
    }

    /// The code between calls is a copy of the function's, so an `impl` can only be about what is copied, too.
    fn implementation(&mut self, item: &ItemImpl) {
        let mut about = Words::new();
        count(item.self_ty.to_token_stream(), &mut about);
        if let Some((of, _)) = &item.trait_ {
            count(of.to_token_stream(), &mut about);
        }
        if !about.keys().any(|name| self.own.contains(name)) {
            self.diagnostics.error(
                &item.self_ty,
                "an `impl` in the workflow function must be for a type or a trait that is declared there too\nhelp: move the `impl` out of the workflow function",
            );
        }
    }
}

impl<'ast> Visit<'ast> for Blocks<'_> {
    fn visit_block(&mut self, block: &'ast Block) {
        let mut items = items(block).peekable();
        if items.peek().is_some() && block_suspends(block) {
            let mut inside = Words::new();
            count(block.to_token_stream(), &mut inside);
            Whole { written: &mut inside }.visit_block(block);
            items.for_each(|item| self.item(item, &inside));
        }
        let is_inner = std::mem::replace(&mut self.is_inner, true);
        visit::visit_block(self, block);
        self.is_inner = is_inner;
    }

    fn visit_item(&mut self, item: &'ast Item) {
        if let Item::Impl(item) = item {
            self.implementation(item);
        }
    }
}

/// Adds the names that an item declares. Returns `false` if they cannot be known.
fn declared<'a>(item: &'a Item, names: &mut Vec<&'a Ident>) -> bool {
    fn imported<'a>(tree: &'a UseTree, names: &mut Vec<&'a Ident>) -> bool {
        match tree {
            UseTree::Path(path) => return imported(&path.tree, names),
            UseTree::Name(name) => names.push(&name.ident),
            UseTree::Rename(name) if name.rename == "_" => {}
            UseTree::Rename(name) => names.push(&name.rename),
            UseTree::Group(group) => return group.items.iter().all(|tree| imported(tree, names)),
            UseTree::Glob(_) => return false,
        }
        true
    }
    match item {
        Item::Const(item) => names.push(&item.ident),
        Item::Static(item) => names.push(&item.ident),
        Item::Fn(item) => names.push(&item.sig.ident),
        Item::Struct(item) => names.push(&item.ident),
        Item::Enum(item) => names.push(&item.ident),
        Item::Union(item) => names.push(&item.ident),
        Item::Type(item) => names.push(&item.ident),
        Item::Trait(item) => {
            names.push(&item.ident);
            // Where the trait is in scope, its methods are.
            names.extend(item.items.iter().filter_map(|item| match item {
                TraitItem::Fn(method) => Some(&method.sig.ident),
                _ => None,
            }));
        }
        Item::Mod(item) => names.push(&item.ident),
        Item::Use(item) => return imported(&item.tree, names),
        _ => {}
    }
    true
}
