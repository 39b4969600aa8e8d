//! Tests that a user can name each type in the documented signatures of `jointlambda`. It compares names, and resolves no paths.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use syn::{Attribute, Fields, ImplItem, Item, MetaList, TraitItem, Type, UseTree, Visibility, visit::Visit};

use crate::structure::{files, is_for_tests, workspace};

/// The crates whose items `jointlambda` exports, with their folders.
const CRATES: [(&str, &str); 8] = [
    ("jointlambda", "src"),
    ("jointlambda_runtime", "jointlambda-runtime/src"),
    ("jointlambda_providers", "base/providers/src"),
    ("jointlambda_local", "clouds/local/src"),
    ("jointlambda_server", "clouds/server/src"),
    ("jointlambda_deploy", "clouds/deploy/src"),
    ("jointlambda_sql", "clouds/sql/src"),
    ("jointlambda_testing", "tools/testing/src"),
];
/// The files whose documented items a user can name.
const ROOTS: [&str; 5] =
    ["src/lib.rs", "src/http.rs", "src/server.rs", "src/deployed.rs", "tools/testing/src/lib.rs"];
/// The crates of others that have a type with the name of one of ours.
const FOREIGN: [&str; 2] = ["serde_json", "std"];

/// The last segments of all paths in some syntax.
#[derive(Default)]
struct Names(BTreeSet<String>);

impl Visit<'_> for Names {
    fn visit_path(&mut self, path: &syn::Path) {
        if FOREIGN.iter().all(|name| path.segments[0].ident != name) {
            self.0.extend(path.segments.last().map(|last| last.ident.to_string()));
        }
        syn::visit::visit_path(self, path);
    }

    fn visit_use_tree(&mut self, tree: &UseTree) {
        match tree {
            UseTree::Name(name) => _ = self.0.insert(name.ident.to_string()),
            tree => syn::visit::visit_use_tree(self, tree),
        }
    }

    fn visit_attribute(&mut self, _: &Attribute) {}
}

fn is_documented(attributes: &[Attribute]) -> bool {
    let is_hidden = |list: &MetaList| list.tokens.to_string().contains("hidden");
    !attributes.iter().any(|attribute| attribute.meta.require_list().is_ok_and(is_hidden))
}

fn is_shown(visibility: &Visibility, attributes: &[Attribute]) -> bool {
    matches!(visibility, Visibility::Public(_)) && is_documented(attributes)
}

fn items(file: &Path) -> Vec<Item> {
    syn::parse_file(&fs::read_to_string(file).unwrap()).unwrap().items
}

/// What the documentation of some source shows.
#[derive(Default)]
struct Api {
    types: BTreeSet<String>,
    /// The names in the signatures of each item.
    signatures: BTreeMap<String, Names>,
    /// The names of its `pub use` items, by the first segment of their paths.
    exported: BTreeMap<String, Names>,
}

impl Api {
    fn read(files: impl IntoIterator<Item = PathBuf>) -> Self {
        let mut api = Api::default();
        files.into_iter().flat_map(|file| items(&file)).for_each(|item| api.add(&item));
        api
    }

    fn of_type(&mut self, name: &syn::Ident) -> &mut Names {
        self.types.insert(name.to_string());
        self.of(name)
    }

    fn of(&mut self, name: &syn::Ident) -> &mut Names {
        self.signatures.entry(name.to_string()).or_default()
    }

    fn add(&mut self, item: &Item) {
        match item {
            Item::Use(it)
                if is_shown(&it.vis, &it.attrs)
                    && let UseTree::Path(path) = &it.tree =>
            {
                self.exported.entry(path.ident.to_string()).or_default().visit_use_tree(&path.tree);
            }
            Item::Mod(it) if is_shown(&it.vis, &it.attrs) => {
                it.content.iter().flat_map(|(_, items)| items).for_each(|item| self.add(item));
            }
            // `pin_project!` declares structs.
            Item::Macro(it) if let Ok(file) = it.mac.parse_body::<syn::File>() => {
                file.items.iter().for_each(|item| self.add(item))
            }
            Item::Fn(it) if is_shown(&it.vis, &it.attrs) => self.of(&it.sig.ident).visit_signature(&it.sig),
            Item::Type(it) if is_shown(&it.vis, &[]) => self.of_type(&it.ident).visit_type(&it.ty),
            Item::Struct(it) if is_shown(&it.vis, &[]) => {
                let (names, fields) = (self.of_type(&it.ident), it.fields.iter());
                fields.filter(|one| is_shown(&one.vis, &one.attrs)).for_each(|one| names.visit_type(&one.ty));
            }
            Item::Enum(it) if is_shown(&it.vis, &[]) => {
                let (names, variants) = (self.of_type(&it.ident), it.variants.iter());
                let fields = variants.filter(|one| is_documented(&one.attrs)).map(|one| &one.fields);
                fields.flat_map(Fields::iter).for_each(|field| names.visit_type(&field.ty));
            }
            Item::Trait(it) if is_shown(&it.vis, &[]) => {
                let names = self.of_type(&it.ident);
                for member in &it.items {
                    if let TraitItem::Fn(method) = member
                        && is_documented(&method.attrs)
                    {
                        names.visit_signature(&method.sig);
                    }
                }
            }
            Item::Impl(it) if it.trait_.is_none() && is_documented(&it.attrs) => {
                let Type::Path(own) = &*it.self_ty else { return };
                let names = self.of(&own.path.segments.last().unwrap().ident);
                for member in &it.items {
                    match member {
                        ImplItem::Fn(one) if is_shown(&one.vis, &one.attrs) => {
                            names.visit_signature(&one.sig)
                        }
                        ImplItem::Const(one) if is_shown(&one.vis, &one.attrs) => names.visit_type(&one.ty),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
}

#[test]
fn each_type_in_a_documented_signature_is_exported() {
    let crates = CRATES.map(|(name, folder)| {
        let mut sources = Vec::new();
        files(&workspace().join(folder), &mut sources);
        sources.retain(|file| !is_for_tests(file) && !file.parent().unwrap().ends_with("private"));
        (name, Api::read(sources))
    });
    // A name means the item of the crate that uses it, or else that of the first crate which has one.
    let owner = |user: &str, name: &str| {
        let nearest = crates.iter().filter(|(own, _)| *own == user).chain(&crates);
        nearest.into_iter().find(|(_, api)| api.signatures.contains_key(name))
    };
    let mut exported = BTreeSet::new();
    for root in ROOTS {
        let (own, _) = CRATES.into_iter().find(|(_, folder)| root.starts_with(folder)).unwrap();
        let api = Api::read([workspace().join(root)]);
        exported.extend(api.signatures.into_keys().map(|name| (own, name)));
        for (from, Names(names)) in api.exported {
            let from = if from.starts_with("jointlambda") { &from } else { own };
            exported.extend(names.into_iter().filter_map(|name| Some((owner(from, &name)?.0, name))));
        }
    }
    assert!(exported.contains(&("jointlambda_runtime", "Client".to_owned())));
    let mut missing = Vec::new();
    for (user, item) in &exported {
        for name in &owner(user, item).unwrap().1.signatures[item].0 {
            if let Some((of, api)) = owner(user, name)
                && api.types.contains(name)
                && !exported.contains(&(*of, name.clone()))
            {
                missing.push(format!("`{name}` in `{item}`"));
            }
        }
    }
    assert!(missing.is_empty(), "export these in src/lib.rs, or hide what has them: {missing:#?}");
}
