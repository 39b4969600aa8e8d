//! The reference of settings, from the doc comments of the types that read `jointlambda.toml`.

use std::{collections::BTreeMap, fmt::Write as _, fs, path::Path};

use jointlambda_test_support::{WORKSPACE, generated::assert_page};
use syn::{Attribute, GenericArgument, Item, ItemStruct, PathArguments, Type};

use crate::rustdoc::{markdown, source};

const FOLDER: &str = "base/settings/src";
/// These files describe what programs tell each other, and have types with the names of sections.
const OTHER_FILES: [&str; 3] = ["agent.rs", "description.rs", "dev.rs"];
/// Only deployed functions get these fields. `File::read` refuses them in the file.
const REFUSED: [(&str, &str); 2] = [("Placement", "policies"), ("Placement", "state")];

/// The modules whose comments are sections of the page, after the options.
const TOPICS: [(&str, &str); 5] = [
    ("What a stage inherits", "stage.rs"),
    ("A stage in another place", "places.rs"),
    ("Previews", "preview.rs"),
    ("Credentials", "credentials.rs"),
    ("Environment variables", "environment.rs"),
];

#[test]
fn the_reference_of_settings_is_their_rustdoc() {
    let mut page = Page { types: Types::read(), described: BTreeMap::new(), text: String::new() };
    page.add_section("File", "", "# Settings and environment");

    for (heading, file) in TOPICS {
        let text = markdown(&source(Path::new(FOLDER).join(file)).attrs, 2);
        _ = write!(page.text, "## {heading}\n\n{text}\n\n");
    }
    assert_page("settings.md", "the rustdoc in base/settings", &page.text);
}

struct Page {
    types: Types,
    /// The first section of each type. A later section of that type only refers to the first one.
    described: BTreeMap<String, String>,
    text: String,
}

impl Page {
    /// Adds the options of a struct, and then the sections inside of it. `path` is what the names of those sections begin with.
    fn add_section(&mut self, name: &str, path: &str, heading: &str) {
        let item = self.types.as_written(name).clone();
        let level = heading.chars().take_while(|sign| *sign == '#').count();
        let comment = markdown(&item.attrs, level);

        // The options stand before the first heading of the comment.
        let (introduction, subsections) = comment.split_at(comment.find("\n##").unwrap_or(comment.len()));
        _ = write!(self.text, "{heading}\n\n{}\n\n", introduction.trim());

        // As in the file, plain options come before sections.
        let mut fields = Vec::from_iter(&item.fields);
        fields.sort_by_key(|field| self.types.table_in(&field.ty).is_some());

        let mut inner = Vec::new();
        for field in fields {
            let key = field.ident.as_ref().expect("the fields of a section have names");
            if REFUSED.contains(&(name, key.to_string().as_str())) {
                continue;
            }
            let mut label = format!("`{key}`");

            if let Some(table) = self.types.table_in(&field.ty) {
                label = table.header(&format!("{path}{key}"));
                inner.push((format!("{path}{key}{}.", table.suffix()), label.clone(), table.of));
            } else if serde_words(&field.attrs).contains("flatten") {
                "any other option".clone_into(&mut label);
            }

            let text = markdown(&field.attrs, 0).replace('\n', "\n  ").replace("\n  \n", "\n\n");
            assert!(!text.is_empty(), "`{key}` of `{name}` needs a doc comment");
            _ = writeln!(self.text, "- {label}: {text}");
        }
        self.text.push('\n');

        if !subsections.is_empty() {
            _ = write!(self.text, "{}\n\n", subsections.trim());
        }

        for (path, header, name) in inner {
            match self.described.get(&name) {
                Some(first) => _ = write!(self.text, "{header} has the same options as {first}.\n\n"),
                None => {
                    self.described.insert(name.clone(), header.clone());
                    self.add_section(&name, &path, &format!("## {header}"));
                }
            }
        }
    }
}

/// The text inside of the attributes `#[serde(…)]`.
fn serde_words(attributes: &[Attribute]) -> String {
    let lists = attributes.iter().filter_map(|attribute| attribute.meta.require_list().ok());
    lists.filter(|list| list.path.is_ident("serde")).map(|list| list.tokens.to_string()).collect()
}

/// The structs and the aliases that a section may have as its type, by their names.
#[derive(Default)]
struct Types {
    structs: BTreeMap<String, ItemStruct>,
    aliases: BTreeMap<String, Type>,
}

impl Types {
    fn read() -> Self {
        let entries = fs::read_dir(Path::new(WORKSPACE).join(FOLDER)).expect("it is there").flatten();
        let files = entries.filter(|entry| !OTHER_FILES.iter().any(|name| entry.file_name() == *name));
        let paths = files.map(|entry| entry.path()).filter(|path| path.is_file());

        let mut types = Types::default();
        for item in paths.chain(["base/providers/src/deployed.rs".into()]).flat_map(|path| source(path).items)
        {
            match item {
                // A span of time is written as a text.
                Item::Struct(item) if item.ident != "Span" => {
                    types.structs.insert(item.ident.to_string(), item);
                }
                Item::Type(item) => _ = types.aliases.insert(item.ident.to_string(), *item.ty),
                _ => {}
            }
        }
        types
    }

    /// The struct whose fields are the options. With `try_from`, serde reads another struct first.
    fn as_written(&self, name: &str) -> &ItemStruct {
        let words = serde_words(&self.structs[name].attrs);
        let other = words.split_once("try_from").and_then(|(_, rest)| rest.split('"').nth(1));
        &self.structs[other.unwrap_or(name)]
    }

    /// `None` if a field of this type is a plain option.
    fn table_in(&self, of: &Type) -> Option<Table> {
        let Type::Path(path) = of else { return None };
        let segment = path.path.segments.last()?;
        let name = segment.ident.to_string();

        let PathArguments::AngleBracketed(arguments) = &segment.arguments else {
            return match self.aliases.get(&name) {
                Some(alias) => self.table_in(alias),
                None => self.structs.contains_key(&name).then_some(Table { of: name, count: Count::One }),
            };
        };

        let GenericArgument::Type(inner) = arguments.args.last()? else { return None };
        let table = self.table_in(inner)?;
        Some(match name.as_str() {
            "BTreeMap" => Table { count: Count::ByName, ..table },
            "Vec" => Table { count: Count::List, ..table },
            _ => table,
        })
    }
}

/// A field that is written as one or more sections.
struct Table {
    /// The name of the struct.
    of: String,
    count: Count,
}

#[derive(PartialEq)]
enum Count {
    One,
    ByName,
    List,
}

impl Table {
    fn suffix(&self) -> &'static str {
        if self.count == Count::ByName { ".NAME" } else { "" }
    }

    fn header(&self, path: &str) -> String {
        match self.count {
            Count::List => format!("`[[{path}]]`"),
            Count::One | Count::ByName => format!("`[{path}{}]`", self.suffix()),
        }
    }
}
