//! Finds the names that a module with a workflow must ask about. The list depends only on the module's tokens, so it is
//! the same again when the answers come.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use proc_macro2::{Ident, TokenStream};
use quote::ToTokens as _;
use syn::{FnArg, ItemUse, Path, Signature, UseTree, ext::IdentExt as _};

use super::{
    awaited::{self, Awaited},
    text_of,
};
use crate::{
    attr,
    diagnostics::Diagnostics,
    lower::is_word,
    scan::RawItem,
    source::{Declares, Source},
    subroutines::{self, has_word},
};

/// Crates that have no `#[function]`, and whose futures get an error of their own.
const KNOWN_CRATES: [&str; 6] = ["std", "core", "alloc", "tokio", "futures", "futures_util"];
/// Names that are in scope without being items of the module.
const NO_ITEMS: [&str; 6] = ["self", "drop", "align_of", "align_of_val", "size_of", "size_of_val"];
const PRIMITIVES: [&str; 17] = [
    "bool", "char", "str", "f32", "f64", "i8", "i16", "i32", "i64", "i128", "isize", "u8", "u16", "u32",
    "u64", "u128", "usize",
];

/// An item that stands for functions which another macro declares: a `use` with `#[function]`, or a function whose
/// attribute is left to rustc.
pub(crate) struct Marked {
    pub(crate) marker: Ident,
    pub(crate) names: Vec<Ident>,
    /// The keys that replace those of the functions.
    pub(crate) keys: TokenStream,
    pub(crate) is_use: bool,
}

impl Marked {
    /// `None` if the item is no `use`.
    pub(crate) fn of_use(
        raw: &RawItem,
        marker: &Ident,
        keys: TokenStream,
        diagnostics: &mut Diagnostics,
    ) -> Option<Self> {
        let import: ItemUse = syn::parse2(raw.to_token_stream()).ok()?;
        if has_glob(&import.tree) {
            diagnostics.error(
                &import.tree,
                "`#[function]` places the functions that a `use` names\nhelp: name them, or remove the attribute",
            );
        }

        attr::check_replacing(&keys, diagnostics);
        Some(Marked { marker: marker.clone(), names: leaves(&import.tree), keys, is_use: true })
    }
}

/// The questions of a module, by the text of their paths.
pub(crate) struct Questions(pub(super) BTreeMap<String, Question>);

pub(super) struct Question {
    pub(super) path: Path,
    /// The path of the `use` that brings a called name, if there is exactly one.
    pub(super) origin: Option<Path>,
    /// Whether a workflow or a subroutine calls it.
    pub(super) is_called: bool,
    /// The positions of the `async` functions and methods that call it.
    pub(super) callers: BTreeSet<usize>,
}

impl Questions {
    pub(crate) fn of(source: &Source) -> Self {
        let mut questions = Questions(BTreeMap::new());
        let scope = Scope::of(source);

        let marked = source.others().filter_map(|other| other.marked.as_ref());
        for name in marked.flat_map(|marked| &marked.names) {
            questions.add(name.clone().into());
        }
        for alias in source.clouds().filter_map(|cloud| cloud.alias.clone()) {
            questions.add(alias);
        }

        for (item, _) in source.workflows() {
            questions.add_calls(&scope, &item.sig, &item.body.to_token_stream(), None);
            for at in subroutines::mentioned_by(&source.declared, item) {
                let one = &source.declared[at];
                questions.add_calls(&scope, &one.sig, &one.body.to_token_stream(), Some(at));
            }
        }

        for question in questions.0.values_mut().filter(|question| question.is_called) {
            question.origin = question.path.get_ident().and_then(|name| scope.origins.get(name)).cloned();
        }

        questions.add_clouds(source, &scope);
        questions
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn add(&mut self, path: Path) -> &mut Question {
        let question =
            || Question { path: path.clone(), origin: None, is_called: false, callers: BTreeSet::new() };
        self.0.entry(text_of(&path)).or_insert_with(question)
    }

    fn add_calls(&mut self, scope: &Scope<'_>, sig: &Signature, body: &TokenStream, caller: Option<usize>) {
        // A path under `cfg` may not exist, and a subroutine cannot have one.
        if caller.is_some() && body.to_string().replace(' ', "").contains("#[cfg") {
            return;
        }

        let takes_closures = |name: &str| {
            let mut named = scope.source.declared.iter().filter(|one| one.sig.ident == name);
            named.any(|one| {
                has_word(
                    &one.sig.to_token_stream(),
                    &["AsyncFn", "AsyncFnMut", "AsyncFnOnce", "Future", "IntoFuture"],
                )
            })
        };
        let Awaited { called, own } = awaited::find(body, &takes_closures);
        let is_param = |name: &str| {
            let is_named = |input: &FnArg| matches!(input, FnArg::Typed(param) if has_word(&param.pat.to_token_stream(), &[name]));
            sig.inputs.iter().any(is_named)
        };

        for path in called {
            let first = path.segments[0].ident.to_string();
            let is_own = own.contains(&first) || path.get_ident().is_some() && is_param(&first);
            if self.0.contains_key(&text_of(&path)) || !is_own && scope.may_be_function(&path) {
                let question = self.add(path);
                question.is_called = true;
                question.callers.extend(caller);
            }
        }
    }

    /// Asks for the constants that may be clouds. The keys of an imported function may name any of them.
    fn add_clouds(&mut self, source: &Source, scope: &Scope<'_>) {
        if !self.is_empty() || source.clouds().next().is_none() {
            for (name, _) in
                scope.imported.values().filter(|(name, is_conditional)| is_constant(name) && !is_conditional)
            {
                self.add(name.clone().into());
            }
        }

        for name in source.clouds_named() {
            let is_imported = scope.has_glob || scope.imported.contains_key(&name.to_string());
            if is_imported && source.clouds().all(|cloud| cloud.ident != name) {
                self.add(name.into());
            }
        }
    }
}

/// The names that a module declares and imports.
struct Scope<'s> {
    source: &'s Source,
    functions: HashSet<String>,
    /// Each with whether its `use` has a `cfg`.
    imported: BTreeMap<String, (Ident, bool)>,
    /// The paths from which it imports names, unless a `cfg` chooses among several.
    origins: HashMap<Ident, Path>,
    /// The names that come from the [`KNOWN_CRATES`].
    known: HashSet<String>,
    has_glob: bool,
}

impl<'s> Scope<'s> {
    fn of(source: &'s Source) -> Self {
        let others = source.others().filter_map(|other| match &other.declares {
            Some(Declares::Fn { ident, .. }) => Some(ident),
            _ => None,
        });
        let functions =
            source.fns().map(|item| &item.sig.ident).chain(others).map(Ident::to_string).collect();
        let mut scope = Scope {
            source,
            functions,
            imported: BTreeMap::new(),
            origins: HashMap::new(),
            known: HashSet::new(),
            has_glob: false,
        };

        let imports = source.others().filter(|other| other.declares.is_none());
        for import in imports.filter_map(|other| syn::parse2::<ItemUse>(other.tokens.clone()).ok()) {
            let is_conditional = import.attrs.iter().any(|attribute| attribute.path().is_ident("cfg"));
            scope.add(&import.tree, is_conditional);

            for name in leaves(&import.tree)
                .into_iter()
                .filter(|name| !is_conditional && !scope.known.contains(&name.to_string()))
            {
                let Some(segments) = origin(&import.tree, &name) else { continue };
                let segments = segments.into_iter().map(syn::PathSegment::from).collect();
                scope.origins.insert(name, Path { leading_colon: import.leading_colon, segments });
            }
        }
        scope
    }

    fn add(&mut self, tree: &UseTree, is_conditional: bool) {
        match tree {
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.add(tree, is_conditional)),
            UseTree::Path(path) if is_known_crate(&path.ident) => {
                self.known.extend(leaves(tree).iter().map(Ident::to_string));
            }
            _ => {
                self.has_glob |= has_glob(tree);
                self.imported
                    .extend(leaves(tree).into_iter().map(|name| (name.to_string(), (name, is_conditional))));
            }
        }
    }

    fn may_be_function(&self, path: &Path) -> bool {
        let names: Vec<_> = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        let is_of_type = names.iter().any(|name| name.starts_with(char::is_uppercase));
        let is_ours =
            names.last().is_some_and(|name| is_word(name) || name == "join_all" || name == "try_join_all");
        if is_of_type || is_ours || self.known.contains(&names[0]) {
            return false;
        }

        match &names[..] {
            [_] if path.leading_colon.is_some() => false,
            [name] if NO_ITEMS.contains(&&**name) && !self.imported.contains_key(name) => false,
            [name] => !self.functions.contains(name) && (self.has_glob || self.imported.contains_key(name)),
            [module, name] if module == "self" => !self.functions.contains(name),
            _ => !is_known_crate(&path.segments[0].ident) && !PRIMITIVES.contains(&&*names[0]),
        }
    }
}

fn is_known_crate(root: &Ident) -> bool {
    crate::crate_name::is_ours(root) || KNOWN_CRATES.iter().any(|name| root == name)
}

/// The path from which a `use` imports a name.
fn origin(tree: &UseTree, name: &Ident) -> Option<Vec<Ident>> {
    match tree {
        UseTree::Path(path) => Some([vec![path.ident.clone()], origin(&path.tree, name)?].concat()),
        UseTree::Group(group) => group.items.iter().find_map(|tree| origin(tree, name)),
        UseTree::Name(leaf) => (leaf.ident == *name).then(|| vec![leaf.ident.clone()]),
        UseTree::Rename(leaf) => (leaf.rename == *name).then(|| vec![leaf.ident.clone()]),
        UseTree::Glob(_) => None,
    }
}

fn is_constant(name: &Ident) -> bool {
    !name.unraw().to_string().contains(char::is_lowercase)
}

/// The names that a `use` brings.
pub(super) fn leaves(tree: &UseTree) -> Vec<Ident> {
    match tree {
        UseTree::Path(path) => {
            let own = |name: Ident| if name == "self" { path.ident.clone() } else { name };
            leaves(&path.tree).into_iter().map(own).collect()
        }
        UseTree::Group(group) => group.items.iter().flat_map(leaves).collect(),
        UseTree::Name(name) => vec![name.ident.clone()],
        UseTree::Rename(name) if name.rename != "_" => vec![name.rename.clone()],
        UseTree::Rename(_) | UseTree::Glob(_) => Vec::new(),
    }
}

fn has_glob(tree: &UseTree) -> bool {
    match tree {
        UseTree::Path(path) => has_glob(&path.tree),
        UseTree::Group(group) => group.items.iter().any(has_glob),
        UseTree::Glob(_) => true,
        UseTree::Name(_) | UseTree::Rename(_) => false,
    }
}
