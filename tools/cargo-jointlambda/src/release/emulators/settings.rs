//! Turns the package's settings into settings for the emulators, which name no real account and no address outside of loopback.

use std::{env, path::Path};

use jointlambda_dev::{Variables, aws};
use jointlambda_settings::{File, dev::leads_outside};
use toml::{Table, Value};

use crate::{deploy::SECRET_PREFIX, platform::Provider, settings, trouble::Trouble};

/// The sections that are about real accounts.
const OF_ACCOUNTS: [&str; 3] = ["build", "deploy", "moved_from"];
/// The keys of a cloud that are about real accounts. The emulators' endpoints come from the environment.
const OF_CLOUDS: [&str; 7] = [
    "account",
    "endpoint",
    "function_endpoint",
    "functions",
    "object_endpoint",
    "qualifier",
    "table_endpoint",
];

pub(super) struct Emulated {
    /// The text for the emulators.
    pub(super) text: String,
    original: File,
}

impl Emulated {
    pub(super) fn read(path: &Path) -> Result<Self, Trouble> {
        Emulated::new(&settings::read(path)?.unwrap_or_default())
    }

    fn new(text: &str) -> Result<Self, Trouble> {
        let original = File::read(text)?;
        if original.quorum.is_some() || original.clouds.values().any(|cloud| cloud.database.is_some()) {
            return Err(without_databases());
        }

        let mut all: Table = text.trim_start_matches('\u{feff}').parse().expect("the settings were read");
        all.retain(|name, _| !OF_ACCOUNTS.contains(&name));
        for cloud in sections(&mut all, "clouds") {
            cloud.retain(|key, _| !OF_CLOUDS.contains(&key));
        }
        for source in sections(&mut all, "events") {
            if let Some(Value::String(arn)) = source.get_mut("queue") {
                let (region, name) = aws::region_and_name(arn);
                *arn = format!("arn:aws:sqs:{region}:{}:{name}", aws::ACCOUNT);
            }
        }
        if let Some(Value::Table(telemetry)) = all.get_mut("telemetry") {
            telemetry.retain(|key, value| key != "sweeper" || value.as_str().is_some_and(is_on_loopback));
        }
        Ok(Emulated { text: all.to_string(), original })
    }

    /// The variables that `deploy` would give the functions on a provider, except those that could lead to a real account.
    pub(super) fn environment(&self, provider: Provider, notes: &mut Vec<String>) -> Variables {
        let Some(root) = self.original.deploy.as_ref().and_then(|deploy| deploy.root(provider)) else {
            return Variables::new();
        };
        let given = root.variables.get("environment").cloned().unwrap_or_default();
        let mut variables: Variables = serde_json::from_value(given).unwrap_or_default();

        for name in &root.secrets {
            match env::var(format!("{SECRET_PREFIX}{name}")) {
                Ok(value) => _ = variables.insert(name.clone(), value),
                Err(_) => notes.push(format!(
                    "the functions lack the secret {name}: start `dev` with {SECRET_PREFIX}{name}"
                )),
            }
        }
        variables.retain(|name, _| !leads_outside(name));
        variables
    }
}

pub(super) fn without_databases() -> Trouble {
    Trouble::new("`dev` emulates neither PostgreSQL workers nor a quorum")
        .hint("give it a stage without them, as `--stage NAME`; workers run on this machine with `cargo run -- run --target server`")
}

fn sections<'t>(all: &'t mut Table, name: &str) -> impl Iterator<Item = &'t mut Table> {
    let named = all.get_mut(name).and_then(Value::as_table_mut).into_iter().flatten();
    named.filter_map(|(_, section)| section.as_table_mut())
}

fn is_on_loopback(url: &str) -> bool {
    let authority = url.split_once("://").and_then(|(_, rest)| rest.split('/').next()).unwrap_or_default();
    let host = authority
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok())
        .map_or(authority, |(host, _)| host);
    ["localhost", "127.0.0.1", "[::1]"].contains(&host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_of_a_real_account_is_left() {
        let emulated = Emulated::new(
            r#"
            retention = "9d"
            telemetry.sweeper = "https://localhost.real.example"
            events.jobs.queue = "arn:aws:sqs:us-east-1:111122223333:jobs"
            moved_from = [{ provider = "aws", region = "us-east-1", table = "old", endpoint = "https://real.example" }]
            [clouds.AWS]
            table = "orders"
            account = "111122223333"
            endpoint = "https://real.example"
            table_endpoint = "https://real.example"
            [deploy]
            provider = "aws"
            region = "us-east-1"
            bucket = "real.example"
            aws.environment = { COLOUR = "red", AWS_ENDPOINT_URL_S3 = "https://real.example", https_proxy = "real.example" }
            "#,
        )
        .unwrap();

        let text = &emulated.text;
        assert!(!text.contains("real.example") && !text.contains("111122223333"), "{text}");
        assert!(text.contains("9d") && text.contains("orders") && text.contains(":jobs"), "{text}");
        assert_eq!(
            emulated.environment(Provider::AWS, &mut Vec::new()),
            [("COLOUR".into(), "red".into())].into()
        );
    }

    #[test]
    fn a_collector_on_this_machine_stays() {
        assert!(
            Emulated::new("telemetry.sweeper = 'http://localhost:4318/v1'").unwrap().text.contains("4318")
        );
    }
}
