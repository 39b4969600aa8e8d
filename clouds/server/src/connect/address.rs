//! The connection settings of a database: the address from the settings, and the password, which the settings
//! never have.

use std::{collections::BTreeMap, env, net::IpAddr, num::NonZeroU16, path::PathBuf, time::Duration};

use percent_encoding::percent_decode_str;
use tokio_postgres::{
    Config,
    config::{Host, SslMode, TargetSessionAttrs},
};

use super::{hosts, trust::Trust};
use jointlambda_deploy::{CloudSettings, Mistake};
use jointlambda_settings::database::{
    OWN_PARAMETERS, SCHEMA_NAME, is_schema, listen_variable, shards, variable, variable_in,
};

/// How long a connection may take to open.
const CONNECT: Duration = Duration::from_secs(5);
/// A connection that does not answer for this long counts as dead.
const SILENCE: Duration = Duration::from_secs(20);

/// The place of a database in the list of the settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Shard {
    pub(crate) index: usize,
    pub(crate) of: usize,
}

impl Shard {
    /// A database without others. It needs no row.
    pub(crate) const ONLY: Self = Shard { index: 0, of: 1 };
}

impl std::fmt::Display for Shard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {}", self.index + 1, self.of)
    }
}

/// How to connect to a database.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Address {
    pub(crate) config: Config,
    pub(crate) trust: Trust,
    pub(crate) shard: Shard,
    /// The schema, if it is not `jl`.
    pub(crate) schema: Option<String>,
    /// How many connections a process may have, beside those of the queue.
    pub(crate) connection_limit: Option<usize>,
    /// Whether the address says that a pooler is in between.
    pub(crate) is_pooled: bool,
    /// Whether processes wake each other.
    pub(crate) notifies: bool,
    /// Whether the storage keeps confirmed writes without PostgreSQL's `fsync`.
    pub(crate) has_durable_storage: bool,
    /// Where notifications are sent and heard.
    pub(crate) listen: Listen,
}

/// Nobody can listen through a pooler, so the settings may name a second address for notifications.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Listen {
    /// At the database's own address.
    Same,
    /// At this address of the same database.
    Direct(Box<Address>),
    /// The settings name this variable for the address, and the variable is not set.
    Unset(String),
}

impl Address {
    /// The configuration for a new connection to one of its hosts. A password file is read each time, so that its password can be
    /// rotated.
    pub(crate) fn of_host(&self, host: usize) -> Config {
        let mut config = hosts::only(&self.config, host);
        if config.get_password().is_none()
            && let Some(password) = password(&config)
        {
            config.password(password);
        }
        config
    }
}

/// How to connect to each shard, by the settings and the environment.
///
/// # Errors
/// The address cannot be read. Or it is from the settings, and allows connections to another machine without
/// encryption.
pub(crate) fn of(settings: &CloudSettings) -> Result<Vec<Address>, Mistake> {
    let own = variable(&settings.name);
    let written = settings.database().unwrap_or_default();

    let all = match of_environment(&own, written) {
        Some(all) => all?,
        None => of_settings(written, &format!("`database` of the cloud `{}`", settings.name), &own)?,
    };
    with_listen_addresses(all, settings)
}

/// Gives each shard its address for notifications, if the settings or the environment have one.
///
/// # Errors
/// Such an address is not valid, or there is not one for each shard.
pub(crate) fn with_listen_addresses(
    all: Vec<Address>,
    settings: &CloudSettings,
) -> Result<Vec<Address>, Mistake> {
    let own = listen_variable(&settings.name);
    let written = settings.listen_database.as_deref().unwrap_or_default();
    let place = format!("`listen_database` of the cloud `{}`", settings.name);

    let direct = match (of_environment(&own, written), variable_in(written)) {
        (Some(direct), _) => direct?,
        // Functions on a cloud read the same settings, and never listen.
        (None, Some(name)) => {
            return Ok(all
                .into_iter()
                .map(|one| Address { listen: Listen::Unset(name.to_owned()), ..one })
                .collect());
        }
        (None, None) if written.is_empty() => return Ok(all),
        (None, None) => of_settings(written, &place, &own)?,
    };
    if direct.len() != all.len() {
        return Err(Mistake::new(
            format!(
                "{place} and its `database` differ in their number of URLs: {} and {}",
                direct.len(),
                all.len()
            ),
            "list one URL for each shard, in the same order",
        ));
    }

    let pair = |(one, direct)| Address { listen: Listen::Direct(Box::new(direct)), ..one };
    Ok(all.into_iter().zip(direct).map(pair).collect())
}

/// The address in the variable `own`, or else in the variable that the written address names. `None` if neither is set.
fn of_environment(own: &str, written: &str) -> Option<Result<Vec<Address>, Mistake>> {
    [Some(own), variable_in(written)].into_iter().flatten().find_map(|name| {
        let address = env::var(name).ok().filter(|address| !address.is_empty())?;
        Some(trusted(&address, &format!("{name} in the environment")))
    })
}

/// An address that is written at `place` in the settings, and that the variable `own` would override.
fn of_settings(address: &str, place: &str, own: &str) -> Result<Vec<Address>, Mistake> {
    let all = trusted(address, place)?;
    // A pull request may change the settings. Check what the driver has read: a text can say it in many ways.
    if all.iter().any(|one| one.config.get_ssl_mode() != SslMode::Require && !stays_here(&one.config)) {
        return Err(Mistake::new(
            format!("{place} allows connections to another machine without encryption"),
            format!(
                "remove `sslmode`, or others on the network could read your data and the password; in a network of your own, {own} may hold such a URL"
            ),
        ));
    }
    Ok(all)
}

/// An address that comes from where secrets are kept, and so may turn encryption off. `place` is for messages.
pub(crate) fn trusted(address: &str, place: &str) -> Result<Vec<Address>, Mistake> {
    let all = shards(address, || place.to_owned())?;
    let one = |(index, address): (usize, &&str)| {
        Ok(Address { shard: Shard { index, of: all.len() }, ..with_environment(address, place)? })
    };
    all.iter().enumerate().map(one).collect()
}

fn with_environment(address: &str, place: &str) -> Result<Address, Mistake> {
    let mut address =
        read(address).map_err(|why| Mistake::new(format!("{place} is not a PostgreSQL URL"), why))?;
    let config = &mut address.config;
    if config.get_user().is_none() {
        config
            .user(env::var("PGUSER").or_else(|_| env::var("USER")).unwrap_or_else(|_| "postgres".to_owned()));
    }
    if config.get_hosts().len() > 1 {
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
    }
    config.connect_timeout(CONNECT).tcp_user_timeout(SILENCE).keepalives_idle(SILENCE);
    if config.get_application_name().is_none() {
        config.application_name("jointlambda");
    }
    Ok(address)
}

/// Whether some bytes are the address of a database. For fuzzing.
pub fn is_address(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| read(text).is_ok())
}

/// Whether some bytes are a password file with a line for the user `jl` of `db:5432/runs`. For fuzzing.
pub fn is_password_file(bytes: &[u8]) -> bool {
    let is_for_it = |line: &str| password_in(line, ["db", "5432", "runs", "jl"]).is_some();
    str::from_utf8(bytes).is_ok_and(|text| text.lines().any(is_for_it))
}

/// Reads an address, without the environment. The error does not repeat the text, which may have a password.
fn read(address: &str) -> Result<Address, String> {
    let Parameters { rest, mode, mut taken } = Parameters::of(address);
    let mut config = rest.parse::<Config>().map_err(|error| jointlambda_runtime::error::chain(&error))?;
    if config.get_hosts().is_empty() || config.get_dbname().is_none() {
        return Err("write `postgres://USER@HOST/DATABASE`".to_owned());
    }
    let trust = Trust {
        is_any_host: mode == Some("verify-ca"),
        authorities: taken.remove("sslrootcert"),
        certificate: taken.remove("sslcert"),
        key: taken.remove("sslkey"),
    };
    if mode.is_none() {
        let is_plain = stays_here(&config) && trust.certificate.is_none();
        config.ssl_mode(if is_plain { SslMode::Disable } else { SslMode::Require });
    }
    let schema = taken.remove("schema");
    if schema.as_deref().is_some_and(|name| !is_schema(name)) {
        return Err(format!("`schema` takes {SCHEMA_NAME}"));
    }
    let limit = taken.get("connection_limit").map(|number| number.parse::<NonZeroU16>()).transpose();
    let limit = limit.map_err(|_| "`connection_limit` takes a number from 1 to 65535")?;
    let flag = |key: &str, default: bool| {
        let value = taken.get(key).map_or(Ok(default), |value| value.parse());
        value.map_err(|_| format!("`{key}` takes `true` or `false`"))
    };
    Ok(Address {
        config,
        trust,
        shard: Shard::ONLY,
        schema,
        connection_limit: limit.map(|limit| limit.get().into()),
        is_pooled: flag("pgbouncer", false)?,
        notifies: flag("notify", true)?,
        has_durable_storage: flag("durable_storage", false)?,
        listen: Listen::Same,
    })
}

/// The parameters of an address that tokio-postgres does not know: our own, and some of `libpq`, which providers put
/// into their addresses.
struct Parameters<'a> {
    /// The address without them.
    rest: String,
    /// `sslmode` as it is written.
    mode: Option<&'a str>,
    taken: BTreeMap<&'a str, String>,
}

impl<'a> Parameters<'a> {
    fn of(address: &'a str) -> Self {
        let is_url = address.starts_with("postgres://") || address.starts_with("postgresql://");
        // A password may have a `?`, too.
        let host = address.find('@').unwrap_or(0);
        let (start, parameters) = match address[host..].find('?') {
            _ if !is_url => ("", address),
            Some(at) => address.split_at(host + at + 1),
            None => (address, ""),
        };
        let (mut mode, mut taken, mut kept) = (None, BTreeMap::new(), Vec::new());
        for parameter in if is_url { parameters.split('&').collect() } else { words(parameters) } {
            match parameter.split_once('=') {
                Some(("sslmode", written)) => {
                    mode = Some(written.trim_matches('\''));
                    // The driver leaves all checks to `trust.rs`.
                    let is_checked = matches!(mode, Some("verify-ca" | "verify-full"));
                    kept.push(if is_checked { "sslmode=require" } else { parameter });
                }
                Some((key, value))
                    if OWN_PARAMETERS.contains(&key)
                        || ["sslrootcert", "sslcert", "sslkey"].contains(&key) =>
                {
                    let value = if is_url {
                        percent_decode_str(value).decode_utf8_lossy()
                    } else {
                        value.trim_matches('\'').into()
                    };
                    taken.insert(key, value.into_owned());
                }
                _ => kept.push(parameter),
            }
        }
        let rest = format!("{start}{}", kept.join(if is_url { "&" } else { " " }));
        Parameters { rest, mode, taken }
    }
}

/// The pairs of an address like `host=db dbname=runs`. A value in quotes may have spaces.
fn words(address: &str) -> Vec<&str> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let is_between = |letter: char| {
        if is_escaped {
            is_escaped = false;
            return false;
        }
        is_escaped = letter == '\\';
        is_quoted ^= letter == '\'';
        !is_quoted && letter.is_whitespace()
    };
    address.split(is_between).filter(|word| !word.is_empty()).collect()
}

/// Whether all connections stay on this machine. The driver connects to `hostaddr` if there is one, whatever
/// the host is.
fn stays_here(config: &Config) -> bool {
    config.get_hosts().iter().all(is_here) && config.get_hostaddrs().iter().all(IpAddr::is_loopback)
}

/// Whether a host is this machine.
fn is_here(host: &Host) -> bool {
    match host {
        Host::Tcp(name) => {
            name == "localhost" || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
        }
        #[cfg(unix)]
        Host::Unix(_) => true,
    }
}

/// Finds the password for a server in the environment, like `libpq`.
fn password(config: &Config) -> Option<String> {
    if let Some(password) = env::var("PGPASSWORD").ok().filter(|password| !password.is_empty()) {
        return Some(password);
    }
    let file = env::var_os("PGPASSFILE").map(PathBuf::from);
    let file = file.or_else(|| Some(PathBuf::from(env::var_os("HOME")?).join(".pgpass")))?;
    let text = match jointlambda_encoding::read(&file) {
        Err(error) if error.kind() == std::io::ErrorKind::InvalidData => {
            tracing::warn!(file = %file.display(), %error, "failed to read the password file");
            return None;
        }
        read => read.ok()?,
    };
    let host = match config.get_hosts().first()? {
        Host::Tcp(name) => name.clone(),
        #[cfg(unix)]
        Host::Unix(_) => "localhost".to_owned(),
    };
    let port = config.get_ports().first().copied().unwrap_or(5432).to_string();
    let wanted = [&*host, &port, config.get_dbname()?, config.get_user()?];
    text.lines().find_map(|line| password_in(line, wanted))
}

/// The password in a line of such a file, if the line matches the server. The form is
/// `HOST:PORT:DATABASE:USER:PASSWORD`, and `*` matches anything.
fn password_in(line: &str, wanted: [&str; 4]) -> Option<String> {
    if line.starts_with('#') {
        return None;
    }
    let (mut fields, mut field, mut letters) = (Vec::new(), String::new(), line.chars());
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => field.extend(letters.next()),
            ':' if fields.len() < wanted.len() => fields.push(std::mem::take(&mut field)),
            letter => field.push(letter),
        }
    }
    let is_it = fields.len() == wanted.len()
        && fields.iter().zip(wanted).all(|(field, wanted)| field == "*" || field == wanted);
    is_it.then_some(field)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The mode of an address in the settings, or of the one that the environment gives.
    fn mode(address: &str, given: Option<&str>) -> Result<SslMode, Mistake> {
        let address = given.map_or_else(
            || of_settings(address, "the settings", &variable("HOME")),
            |given| trusted(given, "the environment"),
        );
        address.map(|all| all[0].config.get_ssl_mode())
    }

    #[test]
    fn connections_that_leave_this_machine_are_encrypted() {
        for (address, expected) in [
            ("postgres://localhost/runs", SslMode::Disable),
            ("postgres://localhost/runs?hostaddr=::1", SslMode::Disable),
            ("postgres://127.0.0.1/runs?sslmode=prefer", SslMode::Prefer),
            ("postgres://db/runs", SslMode::Require),
            ("postgres://localhost,db/runs", SslMode::Require),
            ("postgres://localhost/runs?host=db", SslMode::Require),
            ("postgres://localhost/runs?hostaddr=192.0.2.1", SslMode::Require),
            ("postgres://db/runs?ssl%6dode=disable", SslMode::Require),
        ] {
            assert_eq!(mode(address, None), Ok(expected), "{address}");
        }
    }

    #[test]
    fn only_the_environment_can_turn_off_encryption_for_another_machine() {
        for address in [
            "postgres://db/runs?sslmode=disable",
            "postgres://db/runs?sslmode=prefer",
            "postgres://db/runs?sslmode=%64isable",
            "postgres://db/runs?sslmode=require&ssl%6dode=disable",
            "postgres://localhost/runs?sslmode=disable&host=db",
            "postgres://localhost/runs?sslmode=disable&hostaddr=192.0.2.1",
        ] {
            let why = mode(address, None).unwrap_err().to_string();
            assert!(why.contains("without encryption") && why.contains("JOINTLAMBDA_DATABASE_HOME"), "{why}");
            assert_ne!(mode("postgres://db/runs", Some(address)).unwrap(), SslMode::Require, "{address}");
        }
    }

    #[test]
    fn addresses_are_understood_as_providers_give_them_out() {
        let of = |address: &str| {
            let Parameters { rest, mode, mut taken } = Parameters::of(address);
            rest.parse::<Config>().unwrap_or_else(|error| panic!("{address}: {error}"));
            (rest, mode.is_some(), taken.remove("sslrootcert"))
        };
        let file = |name: &str| Some(name.to_owned());
        for (address, rest, has_mode, authorities) in [
            ("postgres://jl@db/runs", "postgres://jl@db/runs", false, None),
            (
                "postgresql://jl:a?b@db/runs?sslmode=verify-full&sslrootcert=%2Fetc%2Fmy%20ca.pem&channel_binding=require",
                "postgresql://jl:a?b@db/runs?sslmode=require&channel_binding=require",
                true,
                file("/etc/my ca.pem"),
            ),
            ("postgres://db/runs?sslrootcert=a+b.pem", "postgres://db/runs?", false, file("a+b.pem")),
            ("postgres://db/runs?sslrootcert=system", "postgres://db/runs?", false, file("system")),
            ("postgres://db/runs?sslmode=disable", "postgres://db/runs?sslmode=disable", true, None),
            (
                "host=db  password='sslmode=a \\' b' sslmode='verify-ca' sslrootcert=ca.pem dbname=runs",
                "host=db password='sslmode=a \\' b' sslmode=require dbname=runs",
                true,
                file("ca.pem"),
            ),
        ] {
            assert_eq!(of(address), (rest.to_owned(), has_mode, authorities), "{address}");
        }
    }

    #[test]
    fn a_wrong_parameter_is_named_without_the_address() {
        for parameter in [
            "schema=a;b",
            "schema=",
            "connection_limit=0",
            "connection_limit=many",
            "pgbouncer=yes",
            "notify=off",
        ] {
            let why = read(&format!("postgres://jl:hunter2@db/runs?{parameter}")).unwrap_err();
            let (key, _) = parameter.split_once('=').unwrap();
            assert!(why.starts_with(&format!("`{key}` takes")) && !why.contains("hunter2"), "{why}");
        }
    }

    #[test]
    fn each_shard_listens_at_its_own_direct_url() {
        let listened = |direct: &str| {
            let mut settings = CloudSettings::new("HOME", jointlambda_providers::Provider::SERVER, "home");
            settings.listen_database = Some(direct.to_owned());

            let all = with_listen_addresses(
                trusted("postgres://pooler/a postgres://pooler/b", "the test")?,
                &settings,
            )?;
            Ok::<_, Mistake>(Vec::from_iter(all.into_iter().map(|one| match one.listen {
                Listen::Direct(direct) => direct.config.get_dbname().unwrap().to_owned(),
                other => format!("{other:?}"),
            })))
        };

        assert_eq!(listened("postgres://db/c postgres://db/d").unwrap(), ["c", "d"]);
        assert_eq!(listened("$NOT_SET_ANYWHERE").unwrap(), [r#"Unset("NOT_SET_ANYWHERE")"#; 2]);
        assert!(listened("postgres://db/c").unwrap_err().what.contains("1 and 2"));
        assert!(
            listened("postgres://db/c?sslmode=disable postgres://db/d")
                .unwrap_err()
                .what
                .contains("without encryption")
        );
    }

    #[test]
    fn a_password_is_found_by_its_server() {
        let wanted = ["db", "5432", "runs", "jl"];
        assert_eq!(password_in("db:5432:runs:jl:se:c\\\\ret", wanted).as_deref(), Some("se:c\\ret"));
        assert_eq!(password_in("*:*:*:jl:secret", wanted).as_deref(), Some("secret"));
        for other in ["db:5433:runs:jl:secret", "# db:5432:runs:jl:secret", "db:5432:runs:jl", ""] {
            assert_eq!(password_in(other, wanted), None, "{other}");
        }
    }
}
