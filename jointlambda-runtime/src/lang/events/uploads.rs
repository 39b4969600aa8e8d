//! The events of new objects in S3 and OSS.
//!
//! The forms are those of "Event message structure" and "EventBridge event message structure" in S3's guide, and of "Event
//! notifications" in the guide of OSS.
//!
//! The guides do not say whether EventBridge and OSS URL-encode the names of objects. We assume that they do not, and `verify`
//! checks that for EventBridge.

use serde::{Deserialize, Serialize};

use super::{Event, Fields};
use crate::id::Digest;

/// What the run keys of uploads begin with.
const S3: &str = "s3";
const OSS: &str = "oss";

/// A new object in a bucket of S3 or OSS: the input of a `#[workflow(events)]` that uploads start.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Object {
    /// The name of the bucket.
    pub bucket: String,
    /// The name of the object, without any URL encoding.
    pub key: String,
    /// Its size, in bytes.
    pub size: u64,
    /// Its entity tag, without quotes. A later upload with the same name may have replaced the object: see [`Upload`].
    pub etag: String,
}

/// Like [`Object`], with the version of the object. A function that reads this version gets the content of this upload, although
/// another upload may have replaced the object since.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Upload {
    /// The name of the bucket.
    pub bucket: String,
    /// The name of the object, without any URL encoding.
    pub key: String,
    /// Its size, in bytes.
    pub size: u64,
    /// Its entity tag, without quotes.
    pub etag: String,
    /// Its version id. `None` if the event has none, as in a bucket without versioning.
    // The field must be present, because that is how a type asks for it: see `inputs.rs`.
    #[serde(deserialize_with = "Option::deserialize")]
    pub version: Option<String>,
}

impl Upload {
    /// An upload of this version of an object, for a test or a client.
    pub fn new(Object { bucket, key, size, etag }: Object, version: Option<String>) -> Self {
        Upload { bucket, key, size, etag, version }
    }
}

impl Object {
    /// An object with these fields, for a test or a client.
    pub fn new(
        bucket: impl Into<String>,
        key: impl Into<String>,
        size: u64,
        etag: impl Into<String>,
    ) -> Self {
        Object { bucket: bucket.into(), key: key.into(), size, etag: etag.into() }
    }

    /// Reads the part of an event that has `bucket` and `object`.
    fn described_by(part: &Fields<'_>) -> Result<Self, String> {
        let object = part.inside("object");
        let etag: String = object.require("etag").or_else(|_| object.require("eTag"))?;

        Ok(Object {
            bucket: part.inside("bucket").require("name")?,
            key: object.require("key")?,
            size: object.require("size")?,
            etag: etag.trim_matches('"').to_owned(),
        })
    }

    /// `upload` tells two uploads with the same name apart.
    fn into_event(self, service: &str, upload: &str) -> Event {
        let identity = serde_json::to_vec(&[&self.bucket, &self.key, upload]).expect("strings are JSON");
        let input = serde_json::to_string(&self).expect("strings are JSON");
        Event { object: Some(self.key), ..Event::new(format!("{service}-{}", Digest::of(&identity)), &input) }
    }
}

/// The JSON of an [`Upload`], if the event is about a new object.
pub(super) fn with_version(event: &Event) -> Option<String> {
    let envelope = Fields::of(event.envelope.as_deref().unwrap_or_default());
    let objects = ["s3", "detail", "oss"].map(|part| envelope.inside(part).inside("object"));
    let version =
        objects.iter().find_map(|object| object.get("versionId").or_else(|| object.get("version-id")));

    serde_json::to_string(&Upload::new(event.upload()?, version)).ok()
}

/// The name of the object, if an event that was kept with this key and input is an upload.
pub(super) fn name_in_kept(key: &str, input: &str) -> Option<String> {
    let is_upload = matches!(key.split_once('-'), Some((S3 | OSS, _)));
    is_upload.then(|| serde_json::from_str(input).ok()).flatten().map(|object: Object| object.key)
}

/// The events in some JSON, if it comes from S3 or OSS. `key` is for those that cannot be read.
pub(super) fn events_of(fields: &Fields<'_>, key: &str) -> Option<Vec<Event>> {
    // S3 sends this when notifications are turned on.
    if fields.is("Event", "s3:TestEvent") {
        return Some(Vec::new());
    }

    let each = |records: &[Fields<'_>], read: fn(&Fields<'_>) -> Result<Event, String>| {
        let events = records.iter().enumerate().map(|(at, record)| {
            let json = record.without(&[]);
            match read(record) {
                Ok(event) => Event { envelope: Some(json), ..event },
                Err(why) => Event::new(format!("{key}-{at}"), &json)
                    .flawed(format!("the event describes no new object: {why}")),
            }
        });
        Some(events.collect())
    };

    if let Some(records) = fields.records("Records", "aws:s3") {
        return each(&records, of_notification);
    }
    if let Some(records) = fields.records("events", "acs:oss") {
        return each(&records, of_oss);
    }
    if fields.is("source", "aws.s3") && fields.is("detail-type", "Object Created") {
        return each(std::slice::from_ref(fields), of_eventbridge);
    }
    None
}

/// S3 encodes the name as a form would.
fn of_notification(record: &Fields<'_>) -> Result<Event, String> {
    let part = created(record, "s3")?;
    let object = Object::described_by(&part)?;

    let object = Object { key: form_decoded(&object.key).ok_or("its `key` is not URL-encoded")?, ..object };
    Ok(object.into_event(S3, &part.inside("object").require::<String>("sequencer")?))
}

/// The key is the same as for the notification of that upload.
fn of_eventbridge(event: &Fields<'_>) -> Result<Event, String> {
    let detail = event.inside("detail");
    let upload: String = detail.inside("object").require("sequencer").or_else(|_| event.require("id"))?;
    Ok(Object::described_by(&detail)?.into_event(S3, &upload))
}

fn of_oss(record: &Fields<'_>) -> Result<Event, String> {
    let upload: String = record.inside("responseElements").require("requestId")?;
    Ok(Object::described_by(&created(record, "oss")?)?.into_event(OSS, &upload))
}

/// A part of a record, if that is about a new object. OSS also reports the parts of an upload as created.
fn created<'j>(record: &Fields<'j>, part: &str) -> Result<Fields<'j>, String> {
    let name: String = record.require("eventName")?;
    let operation = name.split_once("ObjectCreated:").map(|(_, operation)| operation);

    let is_whole =
        |operation: &str| !operation.starts_with("UploadPart") && operation != "InitiateMultipartUpload";
    match operation.is_some_and(is_whole) {
        true => Ok(record.inside(part)),
        false => Err("its `eventName` is that of another operation".to_owned()),
    }
}

fn form_decoded(text: &str) -> Option<String> {
    let text = text.replace('+', " ");
    let mut parts = text.split('%');

    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}
