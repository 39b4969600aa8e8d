//! DistilBERT with the head for question answering (Sanh and others, arXiv 1910.01108).
//!
//! The tokens of all windows are the rows of one matrix, so a batch needs no padding.

use candle_core::{Result, Tensor};
use candle_nn::{LayerNorm, VarBuilder, layer_norm, ops::softmax_last_dim};
use serde::Deserialize;

use crate::compute::{Activation, Dense, in_groups};

const EPSILON: f64 = 1e-12;

/// From `config.json`.
#[derive(Deserialize)]
pub(crate) struct Config {
    dim: usize,
    hidden_dim: usize,
    n_heads: usize,
    n_layers: usize,
    vocab_size: usize,
    max_position_embeddings: usize,
}

pub(crate) struct DistilBert {
    words: Tensor,
    positions: Tensor,
    norm: LayerNorm,
    layers: Vec<Layer>,
    head: Dense,
}

/// For each token, the logits that the answer starts and ends there.
pub(crate) struct Logits {
    pub(crate) start: Vec<f32>,
    pub(crate) end: Vec<f32>,
}

impl DistilBert {
    pub(crate) fn new(config: &Config, weights: &VarBuilder) -> Result<Self> {
        let (embeddings, layers) =
            (weights.pp("distilbert.embeddings"), weights.pp("distilbert.transformer.layer"));
        Ok(DistilBert {
            words: embeddings.get((config.vocab_size, config.dim), "word_embeddings.weight")?,
            positions: embeddings
                .get((config.max_position_embeddings, config.dim), "position_embeddings.weight")?,
            norm: layer_norm(config.dim, EPSILON, embeddings.pp("LayerNorm"))?,
            layers: (0..config.n_layers)
                .map(|at| Layer::new(config, &layers.pp(at)))
                .collect::<Result<_>>()?,
            head: dense(&weights.pp("qa_outputs"), config.dim, 2, Activation::None)?,
        })
    }

    /// The logits of each window of token ids.
    pub(crate) fn logits(&self, windows: &[&[u32]]) -> Result<Vec<Logits>> {
        in_groups(windows, self.words.device(), |windows| self.forward(windows))
    }

    fn forward(&self, windows: &[&[u32]]) -> Result<Vec<Logits>> {
        let device = self.words.device();
        let ids = Tensor::new(windows.concat(), device)?;
        let positions = Tensor::from_iter(windows.iter().flat_map(|ids| 0..ids.len() as u32), device)?;
        let mut tokens =
            (self.words.embedding(&ids)? + self.positions.embedding(&positions)?)?.apply(&self.norm)?;
        for layer in &self.layers {
            tokens = layer.forward(&tokens, windows)?;
        }
        let mut rows = self.head.forward(&tokens, None)?.to_vec2::<f32>()?.into_iter();
        let logits = windows.iter().map(|ids| {
            let (start, end) = rows.by_ref().take(ids.len()).map(|row| (row[0], row[1])).unzip();
            Logits { start, end }
        });
        Ok(logits.collect())
    }
}

struct Layer {
    heads: usize,
    query: Dense,
    key: Dense,
    value: Dense,
    attended: Dense,
    attended_norm: LayerNorm,
    hidden: Dense,
    output: Dense,
    output_norm: LayerNorm,
}

impl Layer {
    fn new(&Config { dim, hidden_dim, n_heads, .. }: &Config, weights: &VarBuilder) -> Result<Self> {
        let attention = |name| dense(&weights.pp("attention").pp(name), dim, dim, Activation::None);
        Ok(Layer {
            heads: n_heads,
            query: attention("q_lin")?,
            key: attention("k_lin")?,
            value: attention("v_lin")?,
            attended: attention("out_lin")?,
            attended_norm: layer_norm(dim, EPSILON, weights.pp("sa_layer_norm"))?,
            hidden: dense(&weights.pp("ffn.lin1"), dim, hidden_dim, Activation::Gelu)?,
            output: dense(&weights.pp("ffn.lin2"), hidden_dim, dim, Activation::None)?,
            output_norm: layer_norm(dim, EPSILON, weights.pp("output_layer_norm"))?,
        })
    }

    fn forward(&self, tokens: &Tensor, windows: &[&[u32]]) -> Result<Tensor> {
        let tokens = self
            .attended
            .forward(&self.attend(tokens, windows)?, Some(tokens))?
            .apply(&self.attended_norm)?;
        self.output.forward(&self.hidden.forward(&tokens, None)?, Some(&tokens))?.apply(&self.output_norm)
    }

    /// A token attends only to its own window.
    fn attend(&self, tokens: &Tensor, windows: &[&[u32]]) -> Result<Tensor> {
        let scale = (tokens.dim(1)? as f64 / self.heads as f64).sqrt();
        let queries = (self.query.forward(tokens, None)? / scale)?;
        let (keys, values) = (self.key.forward(tokens, None)?, self.value.forward(tokens, None)?);
        let (mut attended, mut first) = (Vec::new(), 0);
        for length in windows.iter().map(|ids| ids.len()) {
            let heads = |all: &Tensor| {
                all.narrow(0, first, length)?.reshape((length, self.heads, ()))?.transpose(0, 1)?.contiguous()
            };
            let attention = softmax_last_dim(&heads(&queries)?.matmul(&heads(&keys)?.t()?)?)?;
            attended.push(attention.matmul(&heads(&values)?)?.transpose(0, 1)?.flatten_from(1)?);
            first += length;
        }
        Tensor::cat(&attended, 0)
    }
}

fn dense(weights: &VarBuilder, inputs: usize, outputs: usize, activation: Activation) -> Result<Dense> {
    Dense::new(&weights.get((outputs, inputs), "weight")?, weights.get(outputs, "bias")?, activation)
}
