//! Checks that the sources of events fit the workflow, and the cloud that is its home.

use jointlambda_providers::Provider;
use jointlambda_settings::{CloudSettings, EventSection, EventSource};
use serde_json::{Map, Value};

use super::{FILE, Settings};
use crate::{package::described::Described, trouble::Trouble};

/// How many triggers a bucket of OSS can have. Source: the manual (github.com/aliyun-fc/fc-docs), page 01/09.
const MOST_OSS_TRIGGERS: usize = 10;

/// A form in which EventBridge reports an upload to S3.
struct Report {
    detail_type: &'static str,
    /// The fields of its `detail`, with spaces between them.
    details: &'static str,
    /// All values of some of those fields.
    values: &'static [(&'static str, &'static [&'static str])],
}

const CALLS_OF_UPLOAD: &[&str] = &[
    "PutObject",
    "PostObject",
    "CopyObject",
    "CreateMultipartUpload",
    "UploadPart",
    "UploadPartCopy",
    "CompleteMultipartUpload",
];

const REPORTS_OF_UPLOAD: [Report; 2] = [
    // Source: "EventBridge event message structure" in S3's guide.
    Report {
        detail_type: "Object Created",
        details: "version event-version bucket object request-id requester source-ip-address reason",
        values: &[],
    },
    // Source: "CloudTrail record contents" in CloudTrail's guide.
    Report {
        detail_type: "AWS API Call via CloudTrail",
        details: "eventVersion userIdentity eventTime eventSource eventName awsRegion sourceIPAddress userAgent \
            errorCode errorMessage requestParameters responseElements additionalEventData requestID eventID \
            eventType readOnly resources managementEvent recipientAccountId sharedEventID vpcEndpointId \
            vpcEndpointAccountId eventCategory tlsDetails apiVersion addendum sessionCredentialFromConsole \
            edgeDeviceDetails eventContext",
        values: &[
            ("eventSource", &["s3.amazonaws.com"]),
            ("eventType", &["AwsApiCall"]),
            ("eventName", CALLS_OF_UPLOAD),
        ],
    },
];

impl Settings {
    pub(super) fn check_events(&self, described: &Described) -> Result<(), Trouble> {
        let Some(home) = described.definition.clouds.get(described.definition.home) else { return Ok(()) };

        for (name, section) in &self.events {
            if let Some((what, hint)) = self.misfit(described, self.cloud(&home.name), section) {
                return Err(Trouble::new(format!("`[events.{name}]` in {FILE} {what}")).hint(hint));
            }
        }
        Ok(())
    }

    /// What is wrong with a source, and what to do about it.
    fn misfit(
        &self,
        described: &Described,
        home: &CloudSettings,
        EventSection { source, feeds_itself, .. }: &EventSection,
    ) -> Option<(String, String)> {
        let workflow = &described.definition.name;
        if described.events.is_none() {
            let what = format!("is for `{workflow}`, which events do not start");
            return Some((what, "write `events` in its `#[workflow(…)]`".to_owned()));
        }
        if home.database().is_some() {
            let what = format!("is for `{workflow}`, whose home `{}` is a database", home.name);
            return Some((
                what,
                "give it a `home` on AWS or Alibaba Cloud, or remove the section".to_owned(),
            ));
        }

        let naming = &home.provider.row().bucket_name;
        let is_own = |name: &String| self.clouds.values().any(|cloud| cloud.bucket == *name);
        let (what, hint) = match source {
            EventSource::Bucket { name, .. } if !naming.takes(name) => {
                (format!("has `{}`, which is no name of a bucket", name.escape_debug()), naming.words)
            }
            EventSource::Bucket { name, .. } if is_own(name) => (
                "watches the workflow's own bucket, where each large value would start a run".to_owned(),
                "upload to another bucket",
            ),
            // Source: the manual (github.com/aliyun-fc/fc-docs), page 04/035.
            EventSource::Bucket { prefix, .. } if home.provider == Provider::ALIYUN && prefix.starts_with('/') => (
                "has a `prefix` that begins with `/`, for which OSS sends no events".to_owned(),
                "remove that `/`",
            ),
            EventSource::Bucket { name, .. }
                if home.provider == Provider::ALIYUN && self.prefixes_in(name).count() > MOST_OSS_TRIGGERS =>
            {
                (
                    format!("watches `{name}`, which has more sections than the {MOST_OSS_TRIGGERS} triggers that OSS allows"),
                    "join sections under a shorter `prefix`, or use a second bucket",
                )
            }
            // The service refuses overlapping prefixes for the same type of event, half way through `apply`.
            EventSource::Bucket { name, prefix }
                if home.provider == Provider::ALIYUN && self.watchers(name, prefix) > 1 =>
            {
                (
                    "watches objects that another section watches too, which OSS refuses".to_owned(),
                    "give them prefixes of which neither begins with the other",
                )
            }
            EventSource::Bucket { .. } => return None,
            _ if home.provider != Provider::AWS => (
                format!("has a source on AWS, and the home of `{workflow}` is on {}", home.provider.name()),
                "give the workflow a `home` on AWS, or use a `bucket`",
            ),
            EventSource::Queue { region, .. } if *region != home.region => (
                format!("has a queue in {region}, and the home of `{workflow}` is in {}", home.region),
                "Lambda reads only the queues of its own region: move one of the two",
            ),
            // No policy can follow a pattern to the objects that it matches.
            EventSource::Pattern(pattern) if !feeds_itself && may_match_s3(pattern) => (
                "has a `pattern` that may match events of S3, and nothing keeps a workflow from causing those".to_owned(),
                "write `bucket` and `prefix`, list other services as its `source`, or write `feeds_itself = true`",
            ),
            _ => return None,
        };
        Some((what, hint.to_owned()))
    }

    /// How many sections watch all objects of a bucket that have this prefix.
    fn watchers(&self, bucket: &str, objects: &str) -> usize {
        self.prefixes_in(bucket).filter(|prefix| objects.starts_with(prefix)).count()
    }

    /// The prefixes of all sections of the application that watch a bucket.
    fn prefixes_in(&self, bucket: &str) -> impl Iterator<Item = &str> {
        self.all_event_sources.iter().filter_map(move |source| match source {
            EventSource::Bucket { name, prefix } if name == bucket => Some(prefix.as_str()),
            _ => None,
        })
    }
}

/// Whether a pattern names S3, or has no field that rules out uploads.
fn may_match_s3(pattern: &Map<String, Value>) -> bool {
    let lists = |rules: Option<&Value>, text: &str| {
        rules.and_then(Value::as_array).is_some_and(|rules| rules.contains(&text.into()))
    };

    let service = pattern.get("detail").and_then(|detail| detail.get("eventSource"));
    if lists(pattern.get("source"), "aws.s3") || lists(service, "s3.amazonaws.com") {
        return true;
    }

    REPORTS_OF_UPLOAD.iter().any(|report| pattern.iter().all(|(field, rules)| report.may_pass(field, rules)))
}

impl Report {
    /// Whether the rules for one field of a pattern may let this report through.
    fn may_pass(&self, field: &str, rules: &Value) -> bool {
        match (field, rules) {
            ("source", rules) => any_may_match(rules, "aws.s3"),
            ("detail-type", rules) => any_may_match(rules, self.detail_type),
            ("detail", Value::Object(fields)) => {
                all_may_pass(fields, &|field, rules| self.detail_may_pass(field, rules))
            }
            ("$or", Value::Array(patterns)) => patterns.iter().filter_map(Value::as_object).any(may_match_s3),
            _ => true,
        }
    }

    fn detail_may_pass(&self, field: &str, rules: &Value) -> bool {
        if let Some((_, values)) = self.values.iter().find(|(known, _)| *known == field) {
            return values.iter().any(|value| any_may_match(rules, value));
        }

        // A dot leads to a nested field.
        let outer = field.split_once('.').map_or(field, |(outer, _)| outer);
        self.details.split(' ').any(|detail| detail == outer) || takes_absence(rules)
    }
}

/// Whether all fields of a pattern may pass. Of the patterns in an `$or`, one is enough.
fn all_may_pass(fields: &Map<String, Value>, may_pass: &dyn Fn(&str, &Value) -> bool) -> bool {
    fields.iter().all(|(field, rules)| match (field.as_str(), rules) {
        ("$or", Value::Array(patterns)) => {
            patterns.iter().filter_map(Value::as_object).any(|fields| all_may_pass(fields, may_pass))
        }
        _ => may_pass(field, rules),
    })
}

/// Whether the rules for a field let an event through that lacks it.
fn takes_absence(rules: &Value) -> bool {
    match rules {
        Value::Array(rules) => rules.iter().any(|rule| rule["exists"] == false),
        Value::Object(nested) => all_may_pass(nested, &|_, rules| takes_absence(rules)),
        _ => false,
    }
}

fn any_may_match(rules: &Value, text: &str) -> bool {
    rules.as_array().is_none_or(|rules| rules.iter().any(|rule| may_match(rule, text)))
}

/// Any rule but a text or a prefix counts as a match.
fn may_match(rule: &Value, text: &str) -> bool {
    match (rule.as_str(), rule["prefix"].as_str()) {
        (Some(whole), _) => text == whole,
        (None, Some(prefix)) => text.starts_with(prefix),
        (None, None) => true,
    }
}
