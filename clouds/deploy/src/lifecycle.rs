//! Reads the lifecycle configuration of a bucket. S3 and OSS give the parts that count here the same names.

use std::time::Duration;

use jointlambda_providers::deployed::EXPIRING_PREFIXES;
use jointlambda_runtime::backend::StoreError;
use serde::{Deserialize, de::IgnoredAny};

/// After how long a bucket deletes an object of a run, by its response to a `GET ?lifecycle`. `action` is the permission for that request.
///
/// # Errors
/// [`StoreError::Denied`] if that permission is missing, and [`StoreError::Unknown`] for a response that tells nothing.
pub fn lifetime(status: u16, body: &[u8], action: &str) -> Result<Option<Duration>, StoreError> {
    match status {
        200 => {}
        // The bucket has no rules, or the service has none at all.
        404 | 501 => return Ok(None),
        403 => return Err(StoreError::Denied(format!("`{action}` is denied"))),
        _ => return Err(StoreError::Unknown(format!("`{action}` has failed with status {status}"))),
    }

    let configuration: Configuration = quick_xml::de::from_reader(body)
        .map_err(|error| StoreError::Unknown(format!("a lifecycle configuration cannot be read: {error}")))?;
    let days = configuration.rule.iter().filter_map(Rule::days_of_runs).min();
    Ok(days.map(|days| Duration::from_hours(24) * days))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Configuration {
    #[serde(default)]
    rule: Vec<Rule>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Rule {
    status: String,
    prefix: String,
    tag: Vec<IgnoredAny>,
    filter: Filter,
    expiration: Expiration,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Filter {
    prefix: String,
    tag: Vec<IgnoredAny>,
    and: Vec<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Expiration {
    days: Option<u32>,
}

impl Rule {
    /// A rule with a tag, or with a prefix that is not ours, is for other objects than those of runs.
    fn days_of_runs(&self) -> Option<u32> {
        let Filter { prefix, tag, and } = &self.filter;
        let is_foreign = |prefix: &str| !prefix.is_empty() && !EXPIRING_PREFIXES.contains(&prefix);
        let has_foreign_prefix = is_foreign(&self.prefix) || is_foreign(prefix);
        let has_tag = !self.tag.is_empty() || !tag.is_empty() || !and.is_empty();

        self.expiration.days.filter(|_| self.status == "Enabled" && !has_foreign_prefix && !has_tag)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn days(rules: &[&str]) -> Option<u64> {
        let rules: String = rules.iter().map(|rule| format!("<Rule><ID>a</ID>{rule}</Rule>")).collect();
        let body = format!(
            r#"<?xml version="1.0"?><LifecycleConfiguration xmlns="a">{rules}</LifecycleConfiguration>"#
        );
        lifetime(200, body.as_bytes(), "get").unwrap().map(|lifetime| lifetime.as_secs() / 86_400)
    }

    #[test]
    fn the_shortest_rule_for_all_objects_counts() {
        let s3 = "<Filter><Prefix></Prefix></Filter><Status>Enabled</Status><Expiration><Days>19</Days></Expiration>\
            <AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload>";
        let oss = "<Prefix/><Status>Enabled</Status><Filter><Not><Prefix>zips/</Prefix></Not></Filter>\
            <Expiration><Days>47</Days></Expiration>";
        assert_eq!(
            [days(&[s3]), days(&[oss]), days(&[oss, s3]), days(&[])],
            [Some(19), Some(47), Some(19), None]
        );

        let others = [
            "<Filter/><Status>Disabled</Status><Expiration><Days>1</Days></Expiration>",
            "<Filter><Prefix>logs/</Prefix></Filter><Status>Enabled</Status><Expiration><Days>1</Days></Expiration>",
            "<Filter><Tag><Key>a</Key></Tag></Filter><Status>Enabled</Status><Expiration><Days>1</Days></Expiration>",
            "<Filter/><Status>Enabled</Status><Transition><Days>1</Days></Transition>",
        ];
        assert_eq!(days(&others), None);
    }

    #[test]
    fn a_rule_for_a_first_digit_of_runs_counts() {
        let s3 = "<Filter><Prefix>a</Prefix></Filter><Status>Enabled</Status><Expiration><Days>19</Days></Expiration>";
        let oss = "<Prefix>0</Prefix><Status>Enabled</Status><Expiration><Days>47</Days></Expiration>";
        assert_eq!([days(&[s3]), days(&[oss])], [Some(19), Some(47)]);
    }

    #[test]
    fn a_missing_permission_is_no_missing_rule() {
        assert!(matches!(lifetime(404, b"", "get"), Ok(None)));
        assert!(matches!(lifetime(403, b"", "get"), Err(StoreError::Denied(_))));
        assert!(matches!(lifetime(503, b"", "get"), Err(StoreError::Unknown(_))));
    }
}
