//! Turns the sections of `jointlambda.toml` into the settings of each cloud, and follows `same_as`.

use std::net::Ipv4Addr;

use jointlambda_providers::{Provider, Row, Storage, naming::Naming};

use crate::{
    CloudSettings, Declared, Endpoints, Mistake, Section, Sections,
    database::{self, Variables},
    places,
};

/// The longest stage, in bytes. It is short because names of functions have little room.
const STAGE_BYTES: usize = 12;
/// How to write a stage, as a hint.
pub const STAGE_RULE: &str = "write at most 12 lower-case letters and digits, with single `-` between them, and without `-q` before a digit";

/// The settings of each cloud of a workflow, in the declared order. `place` says where the sections are
/// written, for messages.
///
/// # Errors
/// A cloud is missing or not in the workflow, lacks a key, has a key that its provider does not know, or
/// differs from the workflow's declaration without a stage. Two clouds have different stages, or a stage puts them in one region.
pub fn resolve(
    sections: &Sections,
    declared: &[Declared<'_>],
    place: &str,
) -> Result<Vec<CloudSettings>, Mistake> {
    resolve_with(sections, declared, place, &|_| None)
}

/// Like [`resolve`], with the `variables` that an address such as `$DATABASE_URL` may name.
///
/// # Errors
/// Those of [`resolve`]. Or such a variable is not set, or is not a PostgreSQL URL.
pub fn resolve_with(
    sections: &Sections,
    declared: &[Declared<'_>],
    place: &str,
    variables: Variables<'_>,
) -> Result<Vec<CloudSettings>, Mistake> {
    let find = |name: &str| declared.iter().find(|def| def.name == name);
    check_clouds(sections, declared, place)?;
    let section_of = |cloud: &str| {
        let hint = || format!("add `[clouds.{cloud}]`");
        sections
            .get(cloud)
            .ok_or_else(|| Mistake::new(format!("{place} has no settings for the cloud `{cloud}`"), hint()))
    };
    let each = declared.iter().map(|own| {
        let section = section_of(own.name)?;
        let Some(other) = &section.same_as else { return settings(own, section, place, variables) };
        let others = || match declared {
            [_] => "this workflow runs on one cloud, so give that its own settings".to_owned(),
            _ => format!("name one of {}", names(declared.iter().filter(|def| def.name != own.name))),
        };
        let refuse = |why: String, hint: String| {
            let what = format!("`[clouds.{}]` in {place} is to be the same as `{other}`, {why}", own.name);
            Err(Mistake::new(what, hint))
        };
        if let Some(key) = section.beside_same_as() {
            return refuse(
                format!("and has `{key}` of its own"),
                format!("remove `same_as`, or everything else of `[clouds.{}]`", own.name),
            );
        }
        if other == own.name {
            return refuse("which it is anyway".to_owned(), others());
        }
        let Some(real) = find(other) else {
            return refuse("which the workflow does not have".to_owned(), others());
        };
        let section = section_of(real.name)?;
        match &section.same_as {
            Some(next) if next == own.name => refuse(
                format!("which is the same as `{next}` itself"),
                "say where one of the two is, and remove its `same_as`".to_owned(),
            ),
            Some(next) => refuse(
                format!("which is the same as `{next}` itself"),
                format!("write `same_as = \"{next}\"`"),
            ),
            None => settings(real, section, place, variables),
        }
    });
    let all = each.collect::<Result<Vec<_>, Mistake>>()?;
    check_stages(&all, place)?;
    places::check_regions(sections, declared, place)?;
    Ok(all)
}

/// Checks that each section is for one of these clouds.
///
/// # Errors
/// One is not, so its settings would be ignored.
pub fn check_clouds(sections: &Sections, declared: &[Declared<'_>], place: &str) -> Result<(), Mistake> {
    let Some(cloud) = sections.keys().find(|name| declared.iter().all(|def| def.name != *name)) else {
        return Ok(());
    };
    Err(Mistake::new(
        format!("{place} has a cloud `{cloud}`, which the workflow does not have"),
        format!("remove `[clouds.{cloud}]`; it has {}", names(declared.iter())),
    ))
}

/// Checks that all clouds have one stage. Otherwise two stages could share a table or a role.
fn check_stages(all: &[CloudSettings], place: &str) -> Result<(), Mistake> {
    let Some([one, other]) = all.windows(2).find(|pair| pair[0].stage != pair[1].stage) else {
        return Ok(());
    };
    Err(Mistake::new(
        format!("`[clouds.{}]` and `[clouds.{}]` in {place} have different stages", one.name, other.name),
        "write the same `stage` in both, and check that no other stage has their tables and buckets; \
         otherwise two stages could share a table",
    ))
}

/// The cloud at the place that its section names. `of` says where a key is written.
fn locate<'d>(
    def: &Declared<'d>,
    section: &'d Section,
    of: impl Fn(&str) -> String,
) -> Result<Declared<'d>, Mistake> {
    let keys = [("provider", &section.provider, def.provider.id()), ("region", &section.region, def.region)];
    let first_difference = keys
        .into_iter()
        .find_map(|(key, theirs, ours)| Some((key, theirs.as_ref().filter(|theirs| *theirs != ours)?, ours)));
    let Some((key, theirs, ours)) = first_difference else { return Ok(*def) };

    if !section.may_relocate() {
        let hint = match section.database {
            Some(_) => {
                "change the one that is wrong; a cloud with `database` needs no `provider` and no `region`"
            }
            None => {
                "change the one that is wrong; a region that runs are still in needs a cloud of its own, and only a stage may put a \
                 cloud elsewhere"
            }
        };
        return Err(Mistake::new(format!("{} is `{theirs}`, and `{ours}` in the workflow", of(key)), hint));
    }

    if key == "provider" {
        let provider = places::provider_for_stage(theirs, || of(key))?;
        if section.region.is_none() {
            return Err(Mistake::new(
                format!("{} is missing", of("region")),
                format!("a cloud on another provider needs one, such as `{}`", provider.row().region),
            ));
        }
    }

    let real = def.located_by(section);
    check_region(real.provider, real.region, || of("region"))?;
    Ok(real)
}

/// The settings of a cloud without `same_as`.
fn settings(
    def: &Declared<'_>,
    section: &Section,
    place: &str,
    variables: Variables<'_>,
) -> Result<CloudSettings, Mistake> {
    let of = |key: &str| format!("`{key}` of `[clouds.{}]` in {place}", def.name);
    let def = &locate(def, section, of)?;
    let row = def.provider.row();

    // Check the stage before the names: it is part of them, and a wrong stage makes them wrong too.
    if let Some(stage) = section.stage.as_ref().filter(|stage| !is_stage(stage)) {
        return Err(Mistake::new(format!("{} is `{stage}`", of("stage")), STAGE_RULE));
    }
    let needed = |key: &str, value: &Option<String>| {
        let hint = if key == "table" {
            "add it and `bucket`; or add `database`, to run this cloud on PostgreSQL"
        } else {
            "add it"
        };
        let missing = || Mistake::new(format!("`[clouds.{}]` in {place} has no `{key}`", def.name), hint);
        value.clone().ok_or_else(missing)
    };
    if row.storage == Storage::Database || section.database.is_some() {
        return server(def, section, &needed("database", &section.database)?, variables, of);
    }
    if section.listen_database.is_some() {
        return Err(Mistake::new(
            format!("{} is set without `database`", of("listen_database")),
            "remove it",
        ));
    }
    let (table, bucket) = (needed("table", &section.table)?, needed("bucket", &section.bucket)?);
    check_table(def.provider, &table, || of("table"))?;
    check_name(row, &row.bucket_name, &bucket, || of("bucket"))?;
    if let Some(residents) = &section.resident_bucket {
        check_name(row, &row.bucket_name, residents, || of("resident_bucket"))?;
    }
    let endpoints = [
        ("endpoint", &section.endpoint),
        ("function_endpoint", &section.function_endpoint),
        ("table_endpoint", &section.table_endpoint),
        ("object_endpoint", &section.object_endpoint),
    ];
    for (key, url) in endpoints {
        check_endpoint(url.as_deref(), || of(key))?;
    }
    if let Some(account) = &section.account {
        let has_length = row.account_digits.map_or(!account.is_empty(), |digits| account.len() == digits);
        if !has_length || !account.bytes().all(|byte| byte.is_ascii_digit()) {
            let hint = match row.account_digits {
                Some(digits) => format!("write its {digits} digits, in quotes"),
                None => "write its digits, in quotes".to_owned(),
            };
            return Err(Mistake::new(format!("{} is `{account}`", of("account")), hint));
        }
    }
    let is_alias = |name: &str| row.alias_name.is_some_and(|naming| naming.takes(name));
    if let Some(qualifier) = section.qualifier.as_ref().filter(|name| !is_alias(name)) {
        let hint = match row.alias_name {
            Some(Naming { words, .. }) => format!(
                "write {words}: each function gets an alias of that name; versions of two functions have nothing in \
                 common"
            ),
            None => "remove it: functions there are invoked by no alias".to_owned(),
        };
        return Err(Mistake::new(format!("{} is `{qualifier}`", of("qualifier")), hint));
    }
    if let Some(card) = section.gpu_type.as_ref().filter(|card| !row.gpu_types.contains(&card.as_str())) {
        let hint = match row.gpu_types {
            [] => format!("remove it: jointlambda deploys no GPU on {}", row.function_service),
            all => format!("write one of `{}`", all.join("`, `")),
        };
        return Err(Mistake::new(format!("{} is `{card}`", of("gpu_type")), hint));
    }
    Ok(CloudSettings {
        // Where an instance identifies a table, the account is no part of the table's place.
        account: section.account.clone().filter(|_| !row.has_instances),
        table,
        bucket,
        resident_bucket: section.resident_bucket.clone(),
        endpoints: Endpoints {
            functions: section.function_endpoint.clone().or_else(|| section.endpoint.clone()),
            tables: section.table_endpoint.clone().or_else(|| section.endpoint.clone()),
            objects: section.object_endpoint.clone().or_else(|| section.endpoint.clone()),
        },
        stage: section.stage.clone(),
        qualifier: section.qualifier.clone(),
        ..CloudSettings::new(def.name, def.provider, def.region)
    })
}

/// The settings of a cloud that is a server, whatever provider the workflow declares.
pub(crate) fn server(
    def: &Declared<'_>,
    section: &Section,
    address: &str,
    variables: Variables<'_>,
    of: impl Fn(&str) -> String,
) -> Result<CloudSettings, Mistake> {
    if let Some(key) = section.beside_database() {
        let hint =
            format!("remove it, or `database`: rows, objects and events of `{}` are in that", def.name);
        return Err(Mistake::new(format!("{} is set together with `database`", of(key)), hint));
    }
    let name = database::name_at(address, def.name, variables, || of("database"))?;
    let provider = database::provider().unwrap_or(def.provider);
    check_table(provider, &name, || format!("the name at the end of {}", of("database")))?;
    if let Some(direct) = &section.listen_database {
        database::check_listen_address(direct, def.name, || of("listen_database"))?;
    }

    Ok(CloudSettings {
        table: name,
        listen_database: section.listen_database.clone(),
        endpoints: Endpoints { tables: Some(address.to_owned()), ..Endpoints::default() },
        stage: section.stage.clone(),
        ..CloudSettings::new(def.name, provider, def.region)
    })
}

impl Section {
    /// A key of a cloud's services. None may stand beside `database`.
    fn beside_database(&self) -> Option<&'static str> {
        let all = [
            ("account", &self.account),
            ("profile", &self.profile),
            ("table", &self.table),
            ("bucket", &self.bucket),
            ("resident_bucket", &self.resident_bucket),
            ("endpoint", &self.endpoint),
            ("function_endpoint", &self.function_endpoint),
            ("table_endpoint", &self.table_endpoint),
            ("object_endpoint", &self.object_endpoint),
            ("qualifier", &self.qualifier),
            ("gpu_type", &self.gpu_type),
        ];
        let functions = (!self.functions.is_empty()).then_some("functions");
        all.into_iter().find_map(|(key, value)| value.as_ref().map(|_| key)).or(functions)
    }

    /// A key of a cloud. None may stand beside `same_as`.
    fn beside_same_as(&self) -> Option<&'static str> {
        let all = [
            ("provider", &self.provider),
            ("region", &self.region),
            ("database", &self.database),
            ("listen_database", &self.listen_database),
            ("stage", &self.stage),
        ];
        all.into_iter()
            .find_map(|(key, value)| value.as_ref().map(|_| key))
            .or_else(|| self.beside_database())
    }
}

fn names<'d>(clouds: impl Iterator<Item = &'d Declared<'d>>) -> String {
    clouds.map(|def| format!("`{}`", def.name)).collect::<Vec<_>>().join(", ")
}

/// Checks that a provider can have a region of this name. The region may be new and unknown here. `place`
/// says where the name is written.
pub(crate) fn check_region(
    provider: Provider,
    region: &str,
    place: impl Fn() -> String,
) -> Result<(), Mistake> {
    let row = provider.row();
    check_name(row, &row.region_name, region, place)
}

/// Checks that a provider can have a table of this name. `place` says where the name is written.
pub(crate) fn check_table(
    provider: Provider,
    table: &str,
    place: impl Fn() -> String,
) -> Result<(), Mistake> {
    let row = provider.row();
    if row.has_instances && table.split('/').filter(|part| !part.is_empty()).count() != 2 {
        let hint = format!("write `INSTANCE/TABLE`: on {} a table is in an instance", row.name);
        return Err(Mistake::new(format!("{} is `{table}`", place()), hint));
    }
    let (instance, name) = table.split_once('/').filter(|_| row.has_instances).unwrap_or(("", table));
    if let Some(naming) = &row.instance_name {
        check_name(row, naming, instance, &place)?;
    }
    check_name(row, &row.table_name, name, place)
}

/// Checks that rows may go to the address of a provider's tables. `place` says where the address is written.
pub(crate) fn check_service(
    provider: Provider,
    address: Option<&str>,
    place: impl Fn() -> String,
) -> Result<(), Mistake> {
    match (provider.row().storage, address) {
        (Storage::Database, Some(address)) if database::variable_in(address).is_some() => Ok(()),
        (Storage::Database, Some(address)) => {
            database::name_at(address, "moved_from", &|_| None, place).map(drop)
        }
        (Storage::Database, None) => {
            Err(Mistake::new(format!("{} is missing", place()), "write the URL of its database"))
        }
        _ => check_endpoint(address, place),
    }
}

pub(crate) fn check_name(
    row: &Row,
    naming: &Naming,
    name: &str,
    place: impl Fn() -> String,
) -> Result<(), Mistake> {
    if naming.takes(name) {
        return Ok(());
    }
    Err(Mistake::new(format!("{} is `{name}`", place()), format!("{} takes {}", row.name, naming.words)))
}

/// Checks that rows may go to an address. `place` says where it is written.
///
/// # Errors
/// Others could read the rows on the way: the text is neither an `https://` URL nor an address of this
/// machine.
pub fn check_endpoint(url: Option<&str>, place: impl FnOnce() -> String) -> Result<(), Mistake> {
    let Some(url) = url.filter(|url| !is_private(url)) else { return Ok(()) };
    let hint = "write an `https://` URL: it receives all data and signatures, so `http://` is allowed only for this machine";
    Err(Mistake::new(format!("{} is `{url}`", place()), hint))
}

/// Whether requests to an address are encrypted, or stay on this machine. A text with blanks or control
/// characters is no address.
fn is_private(url: &str) -> bool {
    // If the address has a user name, the part before a `:` may be that name and not the host.
    let is_here = |rest: &str| {
        let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
        let host = host.rsplit_once(':').filter(|(_, port)| is_port(port)).map_or(host, |(host, _)| host);
        matches!(host, "localhost" | "[::1]") || host.parse::<Ipv4Addr>().is_ok_and(|ip| ip.is_loopback())
    };
    let is_encrypted = url.starts_with("https://");
    url.bytes().all(|byte| byte.is_ascii_graphic())
        && (is_encrypted || url.strip_prefix("http://").is_some_and(is_here))
}

/// Whether a text can be a stage, which becomes part of names.
pub fn is_stage(stage: &str) -> bool {
    let is_word = |word: &str| {
        !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
    };
    // The stage `dev-q1` would have the table of the first quorum of `dev`.
    let is_of_quorum =
        stage.split("-q").skip(1).any(|rest| rest.starts_with(|next: char| next.is_ascii_digit()));

    stage.len() <= STAGE_BYTES && stage.split('-').all(is_word) && !is_of_quorum
}
