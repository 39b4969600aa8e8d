//! A stage named `pr-123`, `mr-123` or `preview-123` is a *preview*, and needs no file.
//!
//! Every checkout derives the same stores and state bucket for a preview, from `jointlambda.toml` and the stage's name. So if you
//! change the names of the stores in that file, the deployed previews are left behind.
//!
//! A preview inherits what any stage does, including `environment`, and stays in production's account. But it gets none of
//! production's policies, KMS keys, VPCs, reserved concurrency, alarm recipients or trace collector. It has no sources of events,
//! and each release pauses its schedules. A preview that would use production's database is refused.
//!
//! To give previews such options, another account or a database, run `init --stage pr`, and commit its file before you deploy any
//! preview. Each `pr-…` then follows that file instead of `jointlambda.toml`. The previews' own Terraform goes into
//! `terraform.pr`.
//!
//! `init --stage pr-123` writes the settings of one preview, for example for a client in your service.
//!
//! After `destroy --stores`, OSS holds the names of a preview's buckets for up to eight hours. Until then, deploy a reopened pull
//! request as `pr-123-2`.

// Any change to how the names are derived leaves the deployed previews behind.

use sha2::{Digest as _, Sha256};
use toml::{Table, Value};

use crate::{
    FILE, File, Mistake, bucket_name,
    deploy::file_name,
    stage::{self, is_below},
};

/// What the name of a preview begins with. Any other stage needs a file, so that a misspelt one does not become a deployment.
const KINDS: [&str; 3] = ["pr", "mr", "preview"];

/// The options that no preview inherits. They take events or traffic from another deployment, or name its stores.
const OF_ONE_DEPLOYMENT: [&str; 9] = [
    "clouds.*.object_endpoint",
    "clouds.*.stage",
    "clouds.*.table_endpoint",
    "deploy.*.public_urls",
    "events",
    "moved_from",
    "quorum.generation",
    "quorum.lost",
    "without",
];

/// The options that a preview does not inherit from production, besides those that no stage does. They would open production's
/// resources to the code of a pull request, use up its capacity, or notify its operators.
const OF_PRODUCTION: [&str; 12] = [
    "deploy.*.alarm_arns",
    "deploy.*.alarm_contact_groups",
    "deploy.*.kms_key_arns",
    "deploy.*.kms_key_ids",
    "deploy.*.log_action_policy",
    "deploy.*.policies",
    "deploy.*.policy_arns",
    "deploy.*.reserved_concurrency",
    "deploy.*.security_group_ids",
    "deploy.*.subnet_ids",
    "deploy.*.vpcs",
    "telemetry.sweeper",
];

/// The keys that say where a deployment is, or from which its names follow. A stage with a file gets them from `init`.
const PLACE: [&str; 7] = ["account", "bucket", "profile", "provider", "region", "resident_bucket", "table"];

/// A stage that needs no file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preview<'s> {
    stage: &'s str,
    kind: &'s str,
}

impl<'s> Preview<'s> {
    /// `None` unless the stage has a name such as `pr-123` or `pr-123-2`.
    pub fn named(stage: &'s str) -> Option<Self> {
        let (kind, number) = stage.split_once('-')?;
        let is_number = number.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
        (KINDS.contains(&kind) && is_number && crate::is_stage(stage)).then_some(Preview { stage, kind })
    }

    /// The stage whose file is the base of this preview, if that file exists. Otherwise the base is the package's own file.
    pub fn kind(&self) -> &'s str {
        self.kind
    }

    /// The settings of this preview. `base` is the text of the file of `base_stage`, which is [its kind](Self::kind) or none.
    ///
    /// # Errors
    /// The base cannot be read, or the preview would use production's database.
    pub fn settings(&self, base: &str, base_stage: Option<&str>) -> Result<String, Mistake> {
        let file = File::read(base)?;
        let has_database = file.clouds.values().any(|cloud| cloud.database.is_some());
        if base_stage.is_none() && (has_database || !file.stores.is_empty()) {
            return Err(Mistake::new(
                format!("the stage `{}` would use the database in {FILE}", self.stage),
                format!(
                    "run `cargo jointlambda init --stage {}`, and name a database for all previews in that file",
                    self.kind
                ),
            ));
        }

        let mut own: Table = base.parse().expect("the settings are TOML");
        retain(&mut own, &mut Vec::new(), &|path| is_inherited(path, base_stage.is_none()));

        let clouds =
            own.get_mut("clouds").and_then(Value::as_table_mut).into_iter().flat_map(Table::iter_mut);
        for cloud in clouds.filter_map(|(_, cloud)| cloud.as_table_mut()) {
            self.name_stores(cloud, file.stage());
        }
        if let Some(Value::String(bucket)) = own.get_mut("deploy").and_then(|deploy| deploy.get_mut("bucket"))
        {
            *bucket = self.bucket(bucket);
        }

        Ok(format!("# The stage `{}`, derived from {}.\n{own}", self.stage, file_name(base_stage)))
    }

    fn name_stores(&self, cloud: &mut Table, base_stage: Option<&str>) {
        if cloud.contains_key("table") || cloud.contains_key("database") {
            cloud.insert("stage".to_owned(), self.stage.into());
        }

        let Some(Value::String(bucket)) = cloud.get_mut("bucket") else { return };
        let digits = self.digits(bucket);
        *bucket = self.bucket(bucket);

        let of_residents = bucket_name::of_residents(bucket);
        if let Some(residents) = cloud.get_mut("resident_bucket") {
            *residents = of_residents.into();
        }

        let Some(Value::String(table)) = cloud.get_mut("table") else { return };
        *table = match table.split_once('/') {
            // The name of an instance has 16 bytes with the suffix of a quorum, and all accounts of a region share those names.
            Some((_, table)) => format!("jl-{digits}/{table}"),
            None => {
                let without_stage = base_stage.and_then(|stage| table.strip_suffix(stage)?.strip_suffix('-'));
                format!("{}-{}", without_stage.unwrap_or(table), self.stage)
            }
        };
    }

    fn bucket(&self, of_base: &str) -> String {
        format!("{}-{}-{}", bucket_name::label(of_base), self.stage, self.digits(of_base))
    }

    /// No other account has the base's bucket, so no other account derives these digits.
    fn digits(&self, bucket_of_base: &str) -> String {
        let digest = Sha256::digest(format!("{}\n{}", bucket_name::stem(bucket_of_base), self.stage));
        digest[..5].iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

/// Whether the file of this stage is the base of previews.
pub fn is_kind(stage: &str) -> bool {
    KINDS.contains(&stage)
}

/// Whether a preview must not get this option from production, although other stages inherit it.
pub fn reaches_production(path: &[String]) -> bool {
    let path = Vec::from_iter(path.iter().map(String::as_str));
    OF_PRODUCTION.iter().any(|pattern| is_below(&path, pattern))
}

fn is_inherited(path: &[&str], is_of_production: bool) -> bool {
    let is_in = |patterns: &[&str]| patterns.iter().any(|pattern| is_below(path, pattern));
    let is_place = path.last().is_some_and(|key| PLACE.contains(key));

    !is_in(&OF_ONE_DEPLOYMENT)
        && !(is_of_production && (is_in(&OF_PRODUCTION) || is_in(&stage::OWN) && !is_place))
}

/// Keeps the options and the sections whose paths pass a test.
fn retain(table: &mut Table, path: &mut Vec<String>, is_kept: &impl Fn(&[&str]) -> bool) {
    table.retain(|key, value| {
        path.push(key.to_owned());
        let stays = is_kept(&Vec::from_iter(path.iter().map(String::as_str)));
        if let Value::Table(inner) = value {
            retain(inner, path, is_kept);
        }
        path.pop();
        stays
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKAGE: &str = r#"
        deadline = "90d"
        moved_from = [{ provider = "aws", region = "us-east-1", table = "old" }]
        clouds.AWS = { table = "orders", bucket = "orders-0123456789", account = "111122223333" }
        clouds.ALI = { table = "jl-0a0a0a0a0a/orders", bucket = "orders-9876543210", table_endpoint = "https://prod.example" }
        clouds.NEAR.same_as = "AWS"
        events.uploads.bucket = "incoming"
        [deploy]
        provider = "aws"
        region = "us-east-1"
        bucket = "orders-state-5555555555"
        [deploy.aws]
        url_authorization = "AWS_IAM"
        environment.SHOP = "north"
        secret_arn = "arn:prod"
        policy_arns = ["arn:prod"]
        alarm_arns = ["arn:prod"]
        public_urls.orders = "https://prod.example"
    "#;

    fn derive(stage: &str, base: &str, base_stage: Option<&str>) -> String {
        Preview::named(stage).unwrap().settings(base, base_stage).unwrap()
    }

    #[test]
    fn only_numbered_previews_need_no_file() {
        for stage in ["pr-1", "mr-77", "preview-1234", "pr-123-2"] {
            assert!(Preview::named(stage).is_some(), "{stage}");
        }
        for stage in ["pr", "pr-", "pr--1", "pr-x", "rp-1", "prod-1", "prdo", "pr-1234567890"] {
            assert_eq!(Preview::named(stage), None, "{stage}");
        }
    }

    /// A deployed preview is found by these names.
    #[test]
    fn the_names_of_a_preview_never_change() {
        let file = File::read(&derive("pr-123", PACKAGE, None)).unwrap();
        let names = ["AWS", "ALI"].map(|cloud| [&file.clouds[cloud].table, &file.clouds[cloud].bucket]);

        assert_eq!(
            Vec::from_iter(names.into_iter().flatten().flatten()),
            ["orders-pr-123", "orders-pr-123-87f031ab03", "jl-1ade1faabd/orders", "orders-pr-123-1ade1faabd"]
        );
        assert_eq!(file.stage(), Some("pr-123"));
        assert_eq!(file.deploy.unwrap().bucket, "orders-state-pr-123-5802a34274");
    }

    #[test]
    fn a_preview_has_its_own_residents_and_the_places_of_its_base() {
        let base = "clouds.HOME = { provider = 'aws', region = 'us-east-1', table = 'rows', bucket = 'objects', \
                    resident_bucket = 'people' }";
        let home =
            |stage, base_stage| File::read(&derive(stage, base, base_stage)).unwrap().clouds["HOME"].clone();

        for base_stage in [None, Some("pr")] {
            let [one, other] = ["pr-1", "pr-2"].map(|stage| home(stage, base_stage));
            assert!(one.resident_bucket.as_ref().unwrap().starts_with("objects-pr-1-residents-"), "{one:?}");
            assert_ne!(one.resident_bucket, other.resident_bucket);
            assert_eq!(one.region.as_deref(), Some("us-east-1"));
        }
    }

    #[test]
    fn new_buckets_for_the_base_leave_its_previews_where_they_are() {
        let renewed =
            PACKAGE.replace("orders-9876543210", &bucket_name::renewed("orders-9876543210", "abcdef"));
        assert_eq!(derive("pr-1", &renewed, None), derive("pr-1", PACKAGE, None));
    }

    #[test]
    fn a_preview_gets_nothing_that_reaches_production() {
        let text = derive("pr-1", PACKAGE, None);
        for kept in ["90d", "111122223333", "AWS_IAM", "north", "same_as"] {
            assert!(text.contains(kept), "{kept} is in {text}");
        }
        for left_out in ["prod", "incoming", "moved_from", "0a0a0a0a0a"] {
            assert!(!text.contains(left_out), "{left_out} is not in {text}");
        }

        let on_database = "clouds.HOME.database = '$DATABASE_URL'";
        assert!(Preview::named("pr-1").unwrap().settings(on_database, None).is_err());
        assert_eq!(File::read(&derive("pr-1", on_database, Some("pr"))).unwrap().stage(), Some("pr-1"));
    }

    #[test]
    fn the_file_of_all_previews_gives_them_permissions_but_no_events() {
        let text = derive("pr-1", PACKAGE, Some("pr"));
        assert!(text.contains("policy_arns") && text.contains("secret_arn"), "{text}");
        assert!(!text.contains("incoming") && !text.contains("prod.example"), "{text}");
    }
}
