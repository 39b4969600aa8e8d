//! Reads the answers, and adds their functions and clouds to the module that has asked.
//!
//! The order of both is in the hash. A constant or a marked `use` keeps its position, so that an item can move to another
//! file under open runs. The others follow by name, because rustfmt reorders imports.

use std::collections::{BTreeMap, HashMap};

use jointlambda_providers::Provider;
use proc_macro2::{Group, Ident, Span, TokenStream, TokenTree};
use quote::format_ident;
use syn::{
    LitInt, LitStr, Path, Signature, Visibility,
    parse::{Parse, ParseStream},
    spanned::Spanned as _,
};

use super::{Import, Marked, Questions, lookups::function_path, text_of};
use crate::{
    attr,
    diagnostics::Diagnostics,
    source::{CloudItem, FnItem, Item, Role, Source},
    subroutines,
    value::between_commas,
};

enum Answer {
    /// The name has no description.
    Missing,
    /// The item has an error of its own.
    Broken,
    Cloud(Provider, LitStr),
    Function(Box<Described>),
}

struct Described {
    /// It is the same for all paths to one function.
    id: LitInt,
    doc: String,
    keys: TokenStream,
    sig: Signature,
}

impl Described {
    /// Whether a marked `use` gives one of its keys another value. A function without `on` runs on the first cloud.
    fn is_changed_by(&self, marked: &Marked, first_cloud: Option<&Ident>) -> bool {
        let texts = |keys: &TokenStream| -> Vec<String> {
            let text = |key: Vec<TokenTree>| {
                key.iter().map(ToString::to_string).collect::<String>().replace(' ', "")
            };
            between_commas(keys.clone()).into_iter().map(text).collect()
        };

        let mut own = texts(&self.keys);
        if !attr::names(&self.keys).iter().any(|key| key == "on") {
            own.extend(first_cloud.map(|cloud| format!("on={cloud}")));
        }
        texts(&marked.keys).iter().any(|key| !own.contains(key))
    }
}

impl Parse for Answer {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let id = input.parse()?;
        Ok(match &*input.parse::<Ident>()?.to_string() {
            "cloud" => match (Provider::named(&input.parse::<LitStr>()?.value()), input.parse()?) {
                (Some(provider), region) => Answer::Cloud(provider, region),
                (None, _) => Answer::Missing,
            },
            "function" => {
                let doc = input.parse::<LitStr>()?.value();
                let keys = input.parse::<Group>()?.stream();
                Answer::Function(Box::new(Described { id, doc, keys, sig: input.parse()? }))
            }
            _ => Answer::Broken,
        })
    }
}

/// The answers by the text of their questions, each with the name under which it is imported.
struct Answers<'q> {
    questions: &'q Questions,
    all: HashMap<&'q str, (Ident, Answer)>,
}

pub(super) fn adopt(
    source: &mut Source,
    questions: &Questions,
    tokens: &[TokenTree],
    diagnostics: &mut Diagnostics,
) {
    let all = questions.0.iter().zip(tokens).enumerate().map(|(at, ((text, question), answer))| {
        // Errors then point at the line that has asked.
        let span = question.path.segments.last().span();
        let answer = match moved(answer.clone(), span) {
            TokenTree::Group(answer) => syn::parse2(answer.stream()).unwrap_or(Answer::Missing),
            _ => Answer::Missing,
        };
        (text.as_str(), (format_ident!("__function{at}", span = Span::call_site().located_at(span)), answer))
    });
    let answers = Answers { questions, all: all.collect() };

    if answers.all.values().any(|(_, answer)| matches!(answer, Answer::Broken)) {
        diagnostics.leave_to_rustc();
    }

    answers.add_functions(source, diagnostics);
    answers.fill_aliases(source, diagnostics);
    answers.add_used_clouds(source, diagnostics);
}

impl Answers<'_> {
    fn function(&self, path: &Path) -> Option<(&Ident, &Described)> {
        match self.all.get(&*text_of(path))? {
            (handle, Answer::Function(described)) => Some((handle, described)),
            _ => None,
        }
    }

    fn add_functions(&self, source: &mut Source, diagnostics: &mut Diagnostics) {
        // Where each function is among the items, by its id.
        let mut positions: HashMap<&LitInt, usize> = HashMap::new();
        let first_cloud = source.clouds().next().map(|cloud| cloud.ident.clone());
        for item in std::mem::take(&mut source.items) {
            if let Item::Other(other) = &item
                && let Some(marked) = &other.marked
            {
                for name in &marked.names {
                    let path = Path::from(name.clone());
                    let Some((handle, described)) = self.function(&path) else {
                        self.refuse(&path, NO_FUNCTION, diagnostics);
                        continue;
                    };
                    // A call by another path names neither this alias nor its keys, so it stays a function of its own.
                    if *name == described.sig.ident || !described.is_changed_by(marked, first_cloud.as_ref())
                    {
                        positions.entry(&described.id).or_insert(source.items.len());
                    }
                    source.items.push(self.imported(described, handle, path, Some(marked), diagnostics));
                }
            }
            source.items.push(item);
        }

        let marked: Vec<Path> = source
            .fns()
            .filter_map(|item| item.import.as_ref())
            .flat_map(|import| import.paths.clone())
            .collect();
        let mut by_name = BTreeMap::new();
        for (text, question) in self.questions.0.iter().filter(|(_, question)| question.is_called) {
            match self.function(&question.path) {
                Some(found @ (_, described)) => {
                    subroutines::mark(&mut source.declared, question.callers.iter().copied());
                    by_name.insert((described.sig.ident.to_string(), text), (found, &question.path));
                }
                None => source.missing.push(text.clone()),
            }
        }

        for ((handle, described), path) in by_name.into_values().filter(|(_, path)| !marked.contains(path)) {
            match positions.get(&described.id).map(|&at| &mut source.items[at]) {
                Some(Item::Function(item)) => {
                    item.import.iter_mut().for_each(|import| import.paths.push(path.clone()))
                }
                _ => {
                    positions.insert(&described.id, source.items.len());
                    source.items.push(self.imported(described, handle, path.clone(), None, diagnostics));
                }
            }
        }
    }

    /// The item for a function of another module. A marked `use` gives it its name, and replaces some of its keys.
    fn imported(
        &self,
        described: &Described,
        handle: &Ident,
        path: Path,
        marked: Option<&Marked>,
        diagnostics: &mut Diagnostics,
    ) -> Item {
        let own_keys = marked.map(|marked| marked.keys.clone()).unwrap_or_default();
        let replaced = attr::names(&own_keys);
        let replaced: Vec<_> = replaced.iter().map(String::as_str).collect();

        let inherited = attr::without(&described.keys, &replaced);
        let all_clouds = attr::function(described.keys.clone(), diagnostics).clouds();
        let kept_clouds = attr::function(inherited.clone(), diagnostics).clouds();
        let clouds =
            all_clouds.into_iter().enumerate().filter(|(_, name)| kept_clouds.contains(name)).collect();

        let mut sig = described.sig.clone();
        if let Some(name) = path.get_ident().filter(|_| marked.is_some()) {
            sig.ident = name.clone();
        }

        let keys = quote::quote!(#inherited #own_keys);
        Item::Function(Box::new(FnItem {
            role: Role::Function(Box::new(attr::function(keys.clone(), diagnostics))),
            marker: marked
                .map_or_else(|| Ident::new("function", path.span()), |marked| marked.marker.clone()),
            keys,
            doc: described.doc.clone(),
            vis: Visibility::Inherited,
            sig,
            body: None,
            attributes: TokenStream::new(),
            cfg: None,
            tokens: TokenStream::new(),
            import: Some(Import {
                id: described.id.clone(),
                handle: handle.clone(),
                origin: function_path(&self.questions.0[&text_of(&path)]),
                paths: vec![path],
                clouds,
                has_own_timeout: replaced.contains(&"timeout"),
            }),
        }))
    }

    /// Gives each `const NAME: Cloud = path;` its provider and region.
    fn fill_aliases(&self, source: &mut Source, diagnostics: &mut Diagnostics) {
        for item in &mut source.items {
            if let Item::Cloud(CloudItem { alias: Some(path), value, .. }) = item {
                match &self.all[&*text_of(path)] {
                    (_, Answer::Cloud(provider, region)) => *value = Some((*provider, region.clone())),
                    _ => self.refuse(path, NO_CLOUD, diagnostics),
                }
            }
        }
    }

    /// Adds the clouds that come by `use`. Beside a constant, only those count that a key names.
    fn add_used_clouds(&self, source: &mut Source, diagnostics: &mut Diagnostics) {
        let has_constant = source.clouds().next().is_some();
        let named = source.clouds_named();

        for (text, question) in &self.questions.0 {
            if let (Some(name), (_, Answer::Cloud(provider, region))) =
                (question.path.get_ident(), &self.all[&**text])
                && (!has_constant || named.contains(name))
                && source.clouds().all(|cloud| cloud.ident != *name)
            {
                source.items.push(Item::Cloud(CloudItem::imported(name.clone(), *provider, region.clone())));
            }
        }

        if !has_constant && source.clouds().count() > 1 {
            let homeless = source.workflows().filter(|(_, args)| args.home.ident().is_none());
            for (item, _) in homeless {
                let options = crate::suggest::one_of(source.clouds().map(|cloud| &cloud.ident));
                diagnostics.error(
                    &item.marker,
                    format!(
                        "with imported clouds, `home` must say which cloud stores the runs\n\
                         note: the home is the first cloud by default, but rustfmt reorders imports\n\
                         help: write `#[workflow(home = …)]` with {options}"
                    ),
                );
            }
        }
    }

    fn refuse(&self, path: &Path, why: &str, diagnostics: &mut Diagnostics) {
        let text = text_of(path);
        if !matches!(self.all[&*text], (_, Answer::Broken)) {
            diagnostics.error(path, format!("`{text}` {why}"));
        }
    }
}

const NO_FUNCTION: &str = "is no shared `#[function]`\n\
    help: write `#[jointlambda::function]` above its `async fn`, or `#[function(shared)]` if that is in the module of another workflow";
const NO_CLOUD: &str = "is no shared cloud\n\
    note: jointlambda reads the clouds at compile time, and a macro cannot read a plain constant of another module\n\
    help: declare it in a `workflow!` or a `#[workflow_mod]` module that has no workflow, or write `Cloud::aws(\"…\")` here";

/// Gives all tokens one span.
fn moved(mut tree: TokenTree, span: Span) -> TokenTree {
    if let TokenTree::Group(group) = &tree {
        tree = Group::new(
            group.delimiter(),
            group.stream().into_iter().map(|inner| moved(inner, span)).collect(),
        )
        .into();
    }
    tree.set_span(span);
    tree
}
