//! The address of the database that holds the rows, objects and events of a cloud. It has no password.

use std::fmt;

use jointlambda_providers::{Provider, Storage};
use serde::{Deserialize as _, Deserializer, de};

use crate::Mistake;

/// The schemes of such addresses.
const SCHEMES: [&str; 2] = ["postgres://", "postgresql://"];
/// The right form, for messages.
const FORM: &str = "write `postgres://USER@HOST/DATABASE`";
/// Each process connects to all shards.
const MOST_SHARDS: usize = 16;

/// The provider whose clouds are databases. In a deployment, any cloud of a workflow can be one.
pub(crate) fn provider() -> Option<Provider> {
    Provider::ALL.iter().copied().find(|provider| provider.row().storage == Storage::Database)
}

/// The name of the variable with the full address of a cloud's database, password included.
pub fn variable(cloud: &str) -> String {
    format!("JOINTLAMBDA_DATABASE_{}", in_capitals(cloud))
}

/// The name of the variable that overrides a cloud's `listen_database`.
pub fn listen_variable(cloud: &str) -> String {
    format!("JOINTLAMBDA_LISTEN_DATABASE_{}", in_capitals(cloud))
}

fn in_capitals(cloud: &str) -> String {
    cloud.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' }).collect()
}

/// The variable that an address such as `$DATABASE_URL` names.
pub fn variable_in(address: &str) -> Option<&str> {
    let is_name = |name: &&str| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    address.strip_prefix('$').filter(is_name)
}

/// Looks up a variable of the environment.
pub type Variables<'v> = &'v dyn Fn(&str) -> Option<String>;

/// The content of the variable that an address names, if it is set. It may have a password.
pub fn from_variable(address: &str, variables: Variables<'_>) -> Option<String> {
    variables(variable_in(address)?).filter(|address| !address.is_empty())
}

/// The URLs in an address: one, or those of several shards with spaces between them.
pub fn urls(address: &str) -> Vec<&str> {
    let words: Vec<_> = address.split_whitespace().collect();
    // One address may have spaces, too: in its password, or as `host=db dbname=runs`.
    let begins_one = |word: &&str| {
        let is_scheme = |(scheme, _): (&str, _)| scheme.bytes().all(|byte| byte.is_ascii_alphabetic());
        word.split_once("://").is_some_and(is_scheme) || variable_in(word).is_some()
    };
    if words.iter().skip(1).any(begins_one) { words } else { vec![address] }
}

/// Like [`urls`], and checks the list. `place` says where it is written.
///
/// # Errors
/// It is too long, has a URL twice, or has something else. The message does not repeat it.
pub fn shards(address: &str, place: impl Fn() -> String) -> Result<Vec<&str>, Mistake> {
    let all = urls(address);
    if all.len() > MOST_SHARDS {
        return Err(Mistake::new(
            format!("{} has {} shards", place(), all.len()),
            format!("list at most {MOST_SHARDS}"),
        ));
    }
    for (at, url) in all.iter().enumerate().filter(|_| all.len() > 1) {
        let wrong =
            |why: &str, hint: &str| Err(Mistake::new(format!("shard {} of {} {why}", at + 1, place()), hint));
        if Url::of(url).is_none() {
            return wrong("is not a PostgreSQL URL", &format!("{FORM}; or name one variable with all URLs"));
        }
        if all[..at].contains(url) {
            return wrong("is listed twice", "give each shard a database of its own");
        }
    }
    Ok(all)
}

/// Reads an address, or a list of URLs as one address.
pub(crate) fn one_or_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    struct Urls;

    impl<'de> de::Visitor<'de> for Urls {
        type Value = Option<String>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a URL, or a list of URLs")
        }

        fn visit_unit<E>(self) -> Result<Self::Value, E> {
            Ok(None)
        }

        fn visit_str<E>(self, address: &str) -> Result<Self::Value, E> {
            Ok(Some(address.to_owned()))
        }

        fn visit_seq<A: de::SeqAccess<'de>>(self, urls: A) -> Result<Self::Value, A::Error> {
            Ok(Some(Vec::<String>::deserialize(de::value::SeqAccessDeserializer::new(urls))?.join(" ")))
        }
    }

    deserializer.deserialize_any(Urls)
}

/// The parts of a URL of PostgreSQL.
#[derive(Clone, Copy)]
pub struct Url<'a> {
    /// The name of the database.
    pub name: &'a str,
    /// Whether it has a password.
    pub has_password: bool,
    has_host: bool,
    hosts: &'a str,
    parameters: &'a str,
}

impl<'a> Url<'a> {
    /// Splits a URL. `None` if it has another scheme.
    pub fn of(address: &'a str) -> Option<Self> {
        let rest = SCHEMES.iter().find_map(|scheme| address.strip_prefix(scheme))?;
        // A password may contain `?`, `/` and `@`.
        let before_query = rest.split('?').next().unwrap_or_default();
        let end_of_user =
            before_query.rfind('@').or_else(|| rest.rfind('@').filter(|&at| rest[..at].contains(':')));
        let (user, rest) = end_of_user.map_or(("", rest), |at| (&rest[..at], &rest[at + 1..]));
        let (path, parameters) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, name) = path.rsplit_once('/').unwrap_or((path, ""));

        let pairs = pairs(parameters);
        let has_password =
            user.contains(':') || pairs.iter().any(|(key, _)| key.to_lowercase().starts_with("password"));
        let has_host = !hosts.is_empty() || pairs.iter().any(|(key, _)| key == "host");
        Some(Url { name, has_password, has_host, hosts, parameters })
    }

    /// Its servers, each as `HOST:PORT`.
    pub(crate) fn servers(self) -> Vec<String> {
        let pairs = pairs(self.parameters);
        let parameter = |wanted: &str| pairs.iter().find(|(key, _)| key == wanted).map(|(_, value)| &**value);
        let server = |host: &str| match host.rsplit_once(':') {
            Some((_, port)) if port.parse::<u16>().is_ok() => host.to_lowercase(),
            _ => format!("{}:{}", host.to_lowercase(), parameter("port").unwrap_or("5432")),
        };
        parameter("host").unwrap_or(self.hosts).split(',').map(server).collect()
    }

    /// The schema that it names, if that is a valid name.
    pub fn schema(self) -> Option<String> {
        let (_, name) = pairs(self.parameters).into_iter().rfind(|(key, _)| key == "schema")?;
        is_schema(&name).then_some(name)
    }
}

/// The keys and values in the query of a URL. Unlike in a form, a `+` is no space.
fn pairs(query: &str) -> Vec<(String, String)> {
    form_urlencoded::parse(query.replace('+', "%2B").as_bytes()).into_owned().collect()
}

/// The parameters of a URL that are for jointlambda, and that `psql` refuses.
pub const OWN_PARAMETERS: [&str; 5] =
    ["schema", "connection_limit", "pgbouncer", "notify", "durable_storage"];

/// What [`is_schema`] accepts, for messages.
pub const SCHEMA_NAME: &str = "1 to 63 lower-case letters, digits and `_`";

/// Whether a text can be the name of the schema.
pub fn is_schema(name: &str) -> bool {
    (1..=63).contains(&name.len())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
}

/// Rewrites jointlambda's SQL, which names the schema `jl`, for another schema.
///
/// # Panics
/// If [`is_schema`] refuses the name.
pub fn in_schema(sql: &str, schema: Option<&str>) -> String {
    let Some(schema) = schema else { return sql.to_owned() };
    assert!(is_schema(schema), "the name was checked when it was read");
    [("", "."), (" ", " "), (" ", ";"), ("'", "'")].iter().fold(sql.to_owned(), |sql, (before, after)| {
        sql.replace(&format!("{before}jl{after}"), &format!("{before}\"{schema}\"{after}"))
    })
}

/// The name of the first database in an address. `place` says where the address is written.
///
/// # Errors
/// The text is not a PostgreSQL URL, or has a password. The message does not repeat it.
pub(crate) fn name_at(
    address: &str,
    cloud: &str,
    variables: Variables<'_>,
    place: impl Fn() -> String,
) -> Result<String, Mistake> {
    if variable_in(address).is_some() {
        let wrong = |why: &str, hint: &str| Mistake::new(format!("{} is `{address}`, {why}", place()), hint);
        let content = from_variable(address, variables).or_else(|| variables(&variable(cloud)));
        let content = content.ok_or_else(|| wrong("which is not set", "set that variable"))?;
        let url = Url::of(urls(&content)[0]).filter(|url| !url.name.is_empty());
        return url
            .map(|url| url.name.to_owned())
            .ok_or_else(|| wrong("which is not a PostgreSQL URL", FORM));
    }
    let names = shards(address, &place)?
        .into_iter()
        .map(|url| name_in(url, &variable(cloud), "DATABASE_URL", &place));
    Ok(names.collect::<Result<Vec<_>, _>>()?.swap_remove(0))
}

/// Checks the address at which the processes of a cloud listen. A variable need not be set, because only some processes listen.
pub(crate) fn check_listen_address(
    address: &str,
    cloud: &str,
    place: impl Fn() -> String,
) -> Result<(), Mistake> {
    if variable_in(address).is_some() {
        return Ok(());
    }
    shards(address, &place)?
        .into_iter()
        .try_for_each(|url| name_in(url, &listen_variable(cloud), "DIRECT_URL", &place).map(drop))
}

/// The name of the database in a URL. `for_secrets` is the variable that may hold the URL with its password, and `usual` is the
/// name that users tend to give to such a variable of their own.
fn name_in(
    address: &str,
    for_secrets: &str,
    usual: &str,
    place: impl Fn() -> String,
) -> Result<String, Mistake> {
    // Do not quote the text: it may contain a password.
    let url = Url::of(address);
    let url = url.ok_or_else(|| Mistake::new(format!("{} is not a PostgreSQL URL", place()), FORM))?;
    if url.has_password {
        let hint = format!(
            "remove it; it comes from PGPASSWORD, PGPASSFILE, or the whole URL in {for_secrets}; or write '${usual}' to read the URL from {usual}; \
             the settings are meant to be committed, so they must hold no secret"
        );
        return Err(Mistake::new(format!("{} has a password", place()), hint));
    }
    if address.split_whitespace().skip(1).any(|word| word.contains('=')) {
        return Err(Mistake::new(format!("{} is not a PostgreSQL URL", place()), FORM));
    }
    if url.name.is_empty() || !url.has_host || !address.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Mistake::new(format!("{} is `{}`", place(), address.escape_debug()), FORM));
    }
    Ok(url.name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::Url;

    #[test]
    fn parameters_are_percent_decoded_and_keep_a_plus() {
        let url = Url::of("postgres:///runs?host=%2Frun%2Fa+b&port=5433&schema=my%5Fruns").unwrap();
        assert_eq!(url.servers(), ["/run/a+b:5433"]);
        assert_eq!(url.schema().as_deref(), Some("my_runs"));

        assert!(!url.has_password);
        assert!(Url::of("postgres://db/runs?pass%77ord=x").unwrap().has_password);
    }
}
