//! A stage inherits the options of `jointlambda.toml`, except those that name production.
//!
//! A client reads only one file, so the file of a stage must be complete. `init --stage NAME` copies the inherited options into
//! that file, and the tool's other commands refuse the file while it says nothing about one of them. A stage does not inherit
//! these options:
//!
//! - in `[clouds.NAME]`: `provider`, `region`, `account`, `profile`, `stage`, `table`, `bucket`, `resident_bucket`, `database`,
//!   `listen_database`, `function_endpoint`, `table_endpoint`, `object_endpoint`, and the `mounts` of functions;
//! - in `[deploy]`: `provider`, `region` and `bucket`;
//! - in `[deploy.aws]` and `[deploy.aliyun]`: `public_urls`, `secret_arn`, `secret_arns`, `entry_secret_arns`, `secret_key_arn`,
//!   `secret_key_arns`, and the values of `secrets`;
//! - in `[quorum]`: `generation` and `lost`;
//! - everything in `[events.NAME]`, `[stores.NAME]` and `[[moved_from]]`.
//!
//! To leave out more, name it in the stage's `without`, as in `without = ["deadline", "deploy.aws.environment"]`.
//!
//! The tool refuses a stage that shares its state bucket, or a cloud's table or bucket, with `jointlambda.toml`.

use toml::{Table, Value};

use crate::{File, Mistake};

/// The options that name the package's own deployment, and so are not inherited. A `*` stands for any name.
pub(crate) const OWN: [&str; 29] = [
    "clouds.*.account",
    "clouds.*.bucket",
    "clouds.*.database",
    "clouds.*.function_endpoint",
    "clouds.*.functions.*.mounts",
    "clouds.*.listen_database",
    "clouds.*.object_endpoint",
    "clouds.*.profile",
    "clouds.*.provider",
    "clouds.*.region",
    "clouds.*.resident_bucket",
    "clouds.*.stage",
    "clouds.*.table",
    "clouds.*.table_endpoint",
    "deploy.*.entry_secret_arns",
    "deploy.*.public_urls",
    "deploy.*.secret_arn",
    "deploy.*.secret_arns",
    "deploy.*.secret_key_arn",
    "deploy.*.secret_key_arns",
    "deploy.bucket",
    "deploy.provider",
    "deploy.region",
    "events",
    "moved_from",
    "quorum.generation",
    "quorum.lost",
    "stores",
    "without",
];

/// An option of the package's settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Inherited {
    /// Its key, after those of the tables around it.
    pub path: Vec<String>,
    /// Its value, which is no table.
    pub value: Value,
}

impl Inherited {
    /// Its path, for a pattern to match.
    pub fn keys(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }
}

/// The options of the `package` that a `stage` inherits, and about which the stage's file says nothing.
pub fn missing(stage: &Table, package: &Table) -> Vec<Inherited> {
    let mut options = Vec::new();
    collect(package, &mut Vec::new(), &mut options);

    options.retain(|option| !decides(stage, &option.path));
    options
}

/// Whether a `stage` needs no value for an option: it has one, leaves the option out, or never inherits it.
pub fn decides(stage: &Table, path: &[String]) -> bool {
    let path = Vec::from_iter(path.iter().map(String::as_str));
    let without = stage.get("without").and_then(Value::as_array).into_iter().flatten();

    without.filter_map(Value::as_str).chain(OWN).any(|pattern| is_below(&path, pattern))
        || is_decided(stage, &path)
}

/// Refuses the settings of a stage that name a bucket or a table of another deployment. Each file comes with its name.
///
/// # Errors
/// Both files name one bucket or one table, so a release of the stage would change the other deployment.
pub fn check_apart(stage: (&str, &File), other: (&str, &File)) -> Result<(), Mistake> {
    let is_shared = |(_, bucket): &(String, &String)| buckets(other.1).any(|(_, theirs)| theirs == *bucket);
    let of_bucket = buckets(stage.1).find(is_shared).map(|(section, bucket)| (section, "bucket", bucket));
    let Some((section, kind, name)) = of_bucket.or_else(|| shared_table(stage.1, other.1)) else {
        return Ok(());
    };

    let has_residents = stage.1.clouds.values().any(|cloud| cloud.resident_bucket.as_ref() == Some(name));
    let keys = match section.as_str() {
        "deploy" => "`bucket`",
        _ if has_residents => "`resident_bucket`",
        _ => "`table` and `bucket`",
    };
    let other_account =
        if kind == "table" { "; if the stage is in another account, name that as `account`" } else { "" };
    Err(Mistake::new(
        format!("`[{section}]` in {} has the {kind} `{name}`, which belongs to {}", stage.0, other.0),
        format!(
            "remove {keys} from that section, and run `cargo jointlambda init` with the stage's `--stage`{other_account}"
        ),
    ))
}

/// A table that both files name, with its section. Another account or region may have a table of the same name.
fn shared_table<'f>(stage: &'f File, other: &File) -> Option<(String, &'static str, &'f String)> {
    stage.clouds.iter().find_map(|(name, own)| {
        let (table, theirs) = (own.table.as_ref()?, other.clouds.get(name)?);
        let is_elsewhere =
            own.region != theirs.region || own.account.is_some() && own.account != theirs.account;
        (own.table == theirs.table && !is_elsewhere).then(|| (format!("clouds.{name}"), "table", table))
    })
}

/// The buckets that a file names, each with its section.
fn buckets(file: &File) -> impl Iterator<Item = (String, &String)> {
    let of_state = file.deploy.iter().map(|deploy| ("deploy".to_owned(), &deploy.bucket));
    let of_clouds = file.clouds.iter().flat_map(|(name, cloud)| {
        cloud
            .bucket
            .iter()
            .chain(&cloud.resident_bucket)
            .map(move |bucket| (format!("clouds.{name}"), bucket))
    });
    of_state.chain(of_clouds)
}

fn collect(table: &Table, path: &mut Vec<String>, options: &mut Vec<Inherited>) {
    for (key, value) in table {
        path.push(key.clone());
        match value {
            Value::Table(inner) => collect(inner, path, options),
            _ => options.push(Inherited { path: path.clone(), value: value.clone() }),
        }
        path.pop();
    }
}

pub(crate) fn is_below(path: &[&str], pattern: &str) -> bool {
    let mut keys = path.iter();
    pattern.split('.').all(|wanted| keys.next().is_some_and(|key| wanted == "*" || wanted == *key))
}

/// Whether a stage has this option, or another one that excludes it.
fn is_decided(stage: &Table, path: &[&str]) -> bool {
    let has =
        |path: &[&str]| path[1..].iter().fold(stage.get(path[0]), |value, key| value?.get(key)).is_some();
    let clouds = stage.get("clouds").and_then(Value::as_table).into_iter().flat_map(Table::values);
    let has_workers = || clouds.into_iter().any(|cloud| cloud.get("database").is_some());

    has(path)
        || match *path {
            ["state"] | ["workflows", _, "state"] => has(&["quorum"]),
            ["quorum", ..] => has(&["state"]),
            ["clouds", cloud, "same_as"] => has(&["clouds", cloud]),
            ["clouds", cloud, ..] => {
                has(&["clouds", cloud, "same_as"]) || has(&["clouds", cloud, "database"])
            }
            ["deploy", ..] => has_workers(),
            _ => false,
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKAGE: &str = r#"
        state = "home"
        deadline = "90d"
        moved_from = [{ provider = "aws", region = "us-east-1", table = "old" }]
        clouds.AWS = { table = "orders", bucket = "orders-1", account = "111122223333", qualifier = "live" }
        clouds.ALI.same_as = "AWS"
        events.uploads.bucket = "incoming"
        [deploy]
        provider = "aws"
        region = "us-east-1"
        bucket = "orders-state"
        aws = { url_authorization = "AWS_IAM", secrets = ["KEY"], secret_arn = "arn", environment.A = "1" }
    "#;

    fn missing_in(stage: &str) -> Vec<String> {
        let options = missing(&stage.parse().unwrap(), &PACKAGE.parse().unwrap());
        let mut keys = Vec::from_iter(options.iter().map(|option| option.path.join(".")));
        keys.sort();
        keys
    }

    #[test]
    fn a_stage_inherits_all_but_what_names_production() {
        let expected = [
            "clouds.ALI.same_as",
            "clouds.AWS.qualifier",
            "deadline",
            "deploy.aws.environment.A",
            "deploy.aws.secrets",
            "deploy.aws.url_authorization",
            "state",
        ];
        assert_eq!(missing_in(""), expected);
    }

    #[test]
    fn a_difference_is_written_as_another_value_or_with_without() {
        let stage = r#"
            without = ["deadline", "deploy.aws.environment", "clouds.AWS.qualifier"]
            quorum.stores = []
            clouds.ALI.table = "ins/tab"
            deploy.aws = { url_authorization = "NONE" }
        "#;
        assert_eq!(missing_in(stage), ["deploy.aws.secrets"]);
    }

    #[test]
    fn a_stage_may_name_no_store_of_production() {
        let check = |stage: &str| {
            let [stage, package] = [stage, PACKAGE].map(|text| File::read(text).unwrap());
            check_apart(("dev.toml", &stage), ("main.toml", &package)).map_err(|mistake| mistake.what)
        };

        assert_eq!(
            check("clouds.AWS = { table = 'orders', bucket = 'orders-2', account = '999988887777' }"),
            Ok(())
        );
        assert!(
            check("clouds.AWS = { table = 'orders', bucket = 'orders-2' }")
                .unwrap_err()
                .contains("has the table")
        );
        assert!(check("clouds.AWS.bucket = 'orders-1'").unwrap_err().contains("belongs to main.toml"));

        let copied = "deploy = { provider = 'aws', region = 'us-east-1', bucket = 'orders-state' }";
        assert!(check(copied).unwrap_err().starts_with("`[deploy]` in dev.toml"));
    }
}
