//! Objects on S3.
//!
//! They go through OpenDAL. `aws-sdk-s3` would add a third client of the SDK, the slowest of them to compile, for the four
//! operations that we use. The client is made at the first object, and few runs need one.

use std::{future::Future, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt, future::ready};
use opendal::{Buffer, Error, ErrorKind, Operator};
use reqwest::Method;

use super::{
    client::Clients,
    credentials,
    error::{RequestError, advice, clock, is_of_the_clock, is_throttle, line, without_right},
    request::{self, Signable},
};
use jointlambda_deploy::{lifecycle, timeouts::OBJECT_REQUEST};
use jointlambda_runtime::{
    backend::{self, StoreError},
    id::{Incarnation, ObjectKey, ObjectsOf},
};

/// The longest lifecycle configuration that is read, in bytes.
const LONGEST_RULES: usize = 1024 * 1024;

/// A bucket.
pub(super) struct Objects {
    clients: Arc<Clients>,
    bucket: String,
    /// The option of the settings that names it.
    setting: &'static str,
}

impl Objects {
    pub(super) fn new(clients: Arc<Clients>, bucket: &str) -> Self {
        Objects { clients, bucket: bucket.to_owned(), setting: "bucket" }
    }

    pub(super) fn of_residents(clients: Arc<Clients>, bucket: &str) -> Self {
        Objects { setting: "resident_bucket", ..Objects::new(clients, bucket) }
    }

    async fn operator(&self) -> Result<Operator, StoreError> {
        let keys = credentials::current(&self.clients.keys).await.map_err(StoreError::Unavailable)?;
        self.clients
            .s3(&self.bucket, &keys)
            .map_err(|why| StoreError::Denied(format!("S3 cannot be used: {why}")))
    }

    /// Limits the time of a request. If the object is stored after all, that does no harm.
    async fn in_time<T>(
        &self,
        request: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        let late = |_| StoreError::Unknown(format!("S3 took longer than {} s", OBJECT_REQUEST.as_secs()));
        let _permit = self.clients.in_flight.permit().await;
        tokio::time::timeout(OBJECT_REQUEST, request).await.map_err(late)?
    }

    fn error(&self, error: &Error, action: &str) -> StoreError {
        let Objects { bucket, setting, clients } = self;
        let region = &clients.region;
        let message = &said(error, "message").unwrap_or_default();
        let code = said(error, "code");
        let Some(code) = code.as_deref() else {
            let why = line(error.message());
            return match error.kind() {
                ErrorKind::RateLimited => StoreError::Throttled,
                _ if error.is_temporary() => StoreError::Unknown(why),
                // The library adds the response to its message if there was one.
                _ if error.to_string().contains("response: ") => StoreError::Unknown(format!(
                    "the response is not from S3, a proxy may be in between: {why}"
                )),
                _ => StoreError::Denied(format!("S3: {why}")),
            };
        };
        if is_throttle(code, 0) || error.kind() == ErrorKind::RateLimited {
            return StoreError::Throttled;
        }
        if is_of_the_clock(code, message) {
            return StoreError::Unavailable(clock(message));
        }
        if error.is_temporary() || PASSING.contains(&code) {
            return StoreError::Unknown(format!("S3: {code}: {}", line(message)));
        }
        StoreError::Denied(match (code, advice(code, region)) {
            (_, Some(advice)) => advice,
            ("PermanentRedirect" | "AuthorizationHeaderMalformed", _) => format!(
                "the bucket `{bucket}` is not in {region}: correct `{setting}`, or the region in the workflow"
            ),
            ("NoSuchBucket", _) => format!(
                "there is no bucket `{bucket}` in {region}: deploy the workflow's store, or correct `{setting}`"
            ),
            _ if error.kind() == ErrorKind::PermissionDenied => {
                without_right(&format!("use the bucket `{bucket}`"), &format!("s3:{action}"), message)
            }
            _ => format!("S3: {code}: {}", line(message)),
        })
    }
}

/// Reads a field of S3's answer from the library's message, which has the answer in its `Debug` form.
fn said(error: &Error, field: &str) -> Option<String> {
    let (_, rest) = error.message().split_once(&format!("{field}: \""))?;

    // A denial names its resource in quotes, which `Debug` escapes, and gives its reason only after that.
    let mut value = String::new();
    let mut chars = rest.chars();
    loop {
        match chars.next()? {
            '"' => return Some(value).filter(|value| !value.is_empty()),
            '\\' => value.push(chars.next().map(|c| if matches!(c, 'n' | 'r' | 't') { ' ' } else { c })?),
            c => value.push(c),
        }
    }
}

/// Codes for a request that arrived damaged or too slowly, or that conflicted with another one. The same
/// request may succeed next time.
pub(super) const PASSING: [&str; 5] =
    ["RequestTimeout", "OperationAborted", "ConditionalRequestConflict", "BadDigest", "InvalidDigest"];

/// Reads an object. `None` if it has more than `longest` bytes; then the rest is not read.
async fn read(operator: &Operator, key: &ObjectKey, longest: usize) -> Result<Option<Bytes>, Error> {
    let mut stream = operator.reader(key.as_str()).await?.into_stream(..).await?;
    let (mut parts, mut length) = (Vec::new(), 0);
    while let Some(part) = stream.try_next().await? {
        length += part.len();
        if length > longest {
            return Ok(None);
        }
        parts.extend(part);
    }
    Ok(Some(Buffer::from(parts).to_bytes()))
}

#[async_trait]
impl backend::Objects for Objects {
    async fn put(&self, key: &ObjectKey, bytes: Bytes) -> Result<(), StoreError> {
        let operator = self.operator().await?;
        self.in_time(async {
            match operator.write_with(key.as_str(), bytes).if_not_exists(true).await {
                Ok(_) => Ok(()),
                // The object already exists. Its key follows from its content, so the content is the same.
                Err(error) if error.kind() == ErrorKind::ConditionNotMatch => Ok(()),
                Err(error) => Err(self.error(&error, "PutObject")),
            }
        })
        .await
    }

    async fn lifetime(&self) -> Result<Option<Duration>, StoreError> {
        // The library has no request for the rules of a bucket.
        let url = format!("{}?lifecycle=", self.clients.bucket_url(&self.bucket));
        let signable = Signable {
            method: Method::GET,
            service: "s3",
            region: &self.clients.region,
            url: &url,
            headers: &[],
            body: Bytes::new(),
            longest: LONGEST_RULES,
        };

        let client = request::client().map_err(StoreError::Unavailable)?;
        let keys = credentials::current(&self.clients.keys).await.map_err(StoreError::Unavailable)?;
        match signable.send(&client, &keys).await {
            Ok((status, body)) => lifecycle::lifetime(status.as_u16(), &body, "s3:GetLifecycleConfiguration"),
            Err(RequestError::Unreachable(why) | RequestError::NoAnswer(why)) => {
                Err(StoreError::Unavailable(why))
            }
            Err(RequestError::Refused { message, .. }) => Err(StoreError::Unknown(message)),
        }
    }

    async fn get(&self, key: &ObjectKey, length: usize) -> Result<Option<Bytes>, StoreError> {
        let operator = self.operator().await?;
        self.in_time(async {
            match read(&operator, key, length).await {
                Ok(Some(bytes)) => Ok(Some(bytes)),
                Ok(None) => Err(StoreError::too_long(length)),
                Err(error) if said(&error, "code").as_deref() == Some("NoSuchKey") => Ok(None),
                Err(error) => Err(self.error(&error, "GetObject")),
            }
        })
        .await
    }

    async fn list(&self, prefix: &str, most: usize) -> Result<Vec<String>, StoreError> {
        let operator = self.operator().await?;
        let refused = |error: Error| self.error(&error, "ListBucket");

        self.in_time(async {
            let entries = operator.lister_with(prefix).recursive(true).await.map_err(refused)?;
            let files = entries.try_filter(|entry| ready(entry.metadata().is_file()));
            files.take(most).map_ok(|entry| entry.path().to_owned()).try_collect().await.map_err(refused)
        })
        .await
    }

    async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<(), StoreError> {
        let operator = self.operator().await?;
        self.in_time(async {
            let listed = operator.lister_with(&ObjectKey::prefix(of, which)).recursive(true).await;
            let entries = listed.map_err(|error| self.error(&error, "ListBucket"))?;
            let entries: Vec<_> =
                entries.try_collect().await.map_err(|error| self.error(&error, "ListBucket"))?;
            if entries.is_empty() {
                return Ok(());
            }
            let deleted = operator.delete_iter(entries).await;
            deleted.map_err(|error| self.error(&error, "DeleteObject"))
        })
        .await
    }
}
