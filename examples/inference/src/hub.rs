//! Finds the files of a model: in a folder, in the cache, or on the Hugging Face Hub.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, Result, anyhow, ensure};
use candle_core::{DType, Device};
use candle_nn::VarBuilder;
use hf_hub::{
    HFClient, HFError,
    progress::{DownloadEvent, ProgressEvent, ProgressHandler},
};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde::de::DeserializeOwned;
use tracing::{instrument::WithSubscriber as _, subscriber::NoSubscriber};

/// The path of a model's file. `model` is a folder, or a name like `microsoft/resnet-50`.
pub(crate) async fn file(model: &str, name: &str) -> Result<PathBuf> {
    if Path::new(model).is_dir() {
        let path = Path::new(model).join(name);
        ensure!(path.is_file(), "the model in {model} has no {name}");
        return Ok(path);
    }
    let is_name = |part: &str| part.starts_with(char::is_alphanumeric) && !part.contains('/');
    let (owner, repository) = model
        .split_once('/')
        .filter(|(owner, repository)| is_name(owner) && is_name(repository))
        .with_context(|| format!("the model `{model}` is neither a folder nor a name like `owner/model`"))?;
    let client =
        HFClient::builder().retry_max_attempts(3).retry_base_delay(Duration::from_millis(200)).build()?;
    let repository = client.model(owner, repository);
    let downloaded = loop {
        // The cache comes first, so that a cold start needs no network and keeps its revision.
        if let Ok(path) = repository.download_file().filename(name).local_files_only(true).send().await {
            return Ok(path);
        }
        let download = repository.download_file().filename(name).progress(Bar::new(model, name)).send();
        // The client logs the errors that it returns.
        match download.with_subscriber(NoSubscriber::new()).await {
            Err(HFError::CacheLockTimeout { .. }) => {
                eprintln!("waiting for another download of {model}/{name}")
            }
            ended => break ended,
        }
    };
    downloaded.map_err(|error| match error {
        HFError::Request { source, .. } => anyhow!(
            "failed to download {model}: {}; check the network, or load the model from a folder",
            anyhow::Error::from(source).root_cause()
        ),
        HFError::AuthRequired { .. }
        | HFError::Forbidden { .. }
        | HFError::RepoNotFound { .. }
        | HFError::EntryNotFound { .. } => {
            anyhow!("{model} is no folder, and the hub has no {name} for it; check the name, or set HF_TOKEN")
        }
        other => anyhow!("failed to download {model}: {other}"),
    })
}

pub(crate) async fn json<T: DeserializeOwned>(model: &str, name: &str) -> Result<T> {
    let path = file(model, name).await?;
    let text = std::fs::read(&path).with_context(|| format!("failed to read {}", path.display()))?;
    serde_json::from_slice(&text)
        .map_err(|error| anyhow!("{} is damaged, or of another kind of model: {error}", path.display()))
}

/// Builds a network from the model's weights, on the GPU if the feature `cuda` is on.
pub(crate) async fn network<T: Send + 'static>(
    model: &str,
    build: impl FnOnce(VarBuilder) -> candle_core::Result<T> + Send + 'static,
) -> Result<T> {
    let path = file(model, "model.safetensors").await?;
    crate::in_turn(move || {
        let device = Device::cuda_if_available(0).context("failed to open the GPU")?;
        let bytes = std::fs::read(&path).with_context(|| format!("failed to read {}", path.display()))?;
        // A file of the cache is a link. Only deleting its target makes the next start download it again.
        let path = path.canonicalize()?;
        let weights = VarBuilder::from_buffered_safetensors(bytes, DType::F32, &device).map_err(|_| {
            anyhow!(
                "the weights in {} are truncated or damaged; delete the file and download it again",
                path.display()
            )
        })?;
        build(weights).map_err(|error| {
            let cause = error.to_string();
            anyhow!(
                "the weights in {} are of another kind of model: {}",
                path.display(),
                cause.lines().next().unwrap_or_default()
            )
        })
    })
    .await
}

/// Shows a download as a bar on a terminal, and as one line elsewhere.
struct Bar(ProgressBar);

impl Bar {
    fn new(model: &str, name: &str) -> Self {
        let style = ProgressStyle::with_template("{msg} {wide_bar} {bytes}/{total_bytes}, {eta}")
            .expect("it is valid");
        let bar = ProgressBar::new(0).with_style(style).with_finish(ProgressFinish::AndClear);
        Bar(bar.with_message(format!("downloading {model}/{name}")))
    }
}

impl ProgressHandler for Bar {
    fn on_progress(&self, event: &ProgressEvent) {
        let ProgressEvent::Download(event) = event else { return };
        match event {
            DownloadEvent::Start { .. } if self.0.is_hidden() => eprintln!("{}", self.0.message()),
            DownloadEvent::Start { total_bytes, .. } => self.0.set_length(*total_bytes),
            DownloadEvent::Progress { files } => {
                self.0.set_position(files.iter().map(|file| file.bytes_completed).sum())
            }
            DownloadEvent::AggregateProgress { bytes_completed, .. } => self.0.set_position(*bytes_completed),
            DownloadEvent::Complete => self.0.finish_and_clear(),
        }
    }
}
