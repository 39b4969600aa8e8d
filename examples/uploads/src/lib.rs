//! A clip that lands in a bucket of S3 starts Video Analytics. Its last step runs on Alibaba Cloud.

use jointlambda::{Object, prelude::*};
use opendal::{Operator, services::S3};
use video_analytics::{Clip, Report};

pub use self::workflow::*;

/// The largest clip, in bytes. It becomes a value of the run.
const MAX_BYTES: u64 = 16 << 20;

#[jointlambda::workflow_mod]
mod workflow {
    use video_analytics::{extract, image_process, recognise, split};

    use super::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Says what is seen in an uploaded clip.
    #[workflow(home = AWS, events)]
    pub async fn analyse_upload(upload: Object) -> Result<Report> {
        let clip = download(upload).await?;
        let chunks = split(clip).await?;
        let features = try_fan_out(chunks, async |chunk| {
            let frames = extract(chunk).await?;
            image_process(frames).await
        })
        .await?;
        recognise(features).await
    }

    /// Reads the clip with the region and the credentials that Lambda puts into the environment.
    #[function(on = AWS, memory = 2048, retry(attempts = 3))]
    async fn download(upload: Object) -> Result<Clip> {
        if upload.size > MAX_BYTES {
            return Err(Error::new(format!("the clip has {} bytes, and may have {MAX_BYTES}", upload.size)));
        }

        // OpenDAL takes a name as a path, and would look for another object. S3's console makes a folder as `NAME/`.
        let name = &upload.key;
        if name.trim() != name || name.split('/').any(|part| ["", ".", ".."].contains(&part)) {
            return Err(Error::new(format!(
                "{name:?} is no plain path of a file: upload the clip under another name"
            )));
        }

        opendal::install_default();
        let bucket = Operator::new(S3::default().bucket(&upload.bucket).disable_ec2_metadata())?;

        // A later upload with the same name has a run of its own.
        let file = bucket.read_with(name).if_match(&format!("\"{}\"", upload.etag)).await?;
        Ok(Clip { file: file.to_vec(), chunks: 4 })
    }
}
