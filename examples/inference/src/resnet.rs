//! ResNet 1.5 with bottleneck blocks (He and others, arXiv 1512.03385).
//!
//! Pixels are the rows of a matrix, and channels its columns. So a convolution is one matrix product.

use candle_core::{Device, Result, Tensor};
use candle_nn::{VarBuilder, ops::softmax_last_dim};

use crate::compute::{Activation, Dense, in_groups};

pub(crate) const SIDE: usize = 224;
/// The mean and the standard deviation of red, green and blue in ImageNet.
const COLOURS: [(f32, f32); 3] = [(0.485, 0.229), (0.456, 0.224), (0.406, 0.225)];
const EPSILON: f64 = 1e-5;

pub(crate) struct ResNet {
    stem: Convolution,
    blocks: Vec<Block>,
    head: Dense,
    device: Device,
}

impl ResNet {
    /// `depths` has the number of blocks in each stage.
    pub(crate) fn new(depths: &[usize], labels: usize, weights: &VarBuilder) -> Result<Self> {
        let mut blocks = Vec::new();
        for (stage, &depth) in depths.iter().enumerate() {
            for at in 0..depth {
                let stride = if stage > 0 && at == 0 { 2 } else { 1 };
                blocks.push(Block::new(
                    &weights.pp(format!("resnet.encoder.stages.{stage}.layers.{at}")),
                    stride,
                )?);
            }
        }
        let head = Dense::new(
            &weights.get_unchecked("classifier.1.weight")?,
            weights.get(labels, "classifier.1.bias")?,
            Activation::None,
        )?;
        Ok(ResNet {
            stem: Convolution::new(&weights.pp("resnet.embedder.embedder"), 2, Activation::Relu)?,
            blocks,
            head,
            device: weights.device().clone(),
        })
    }

    /// The probability of each label, for each image.
    pub(crate) fn probabilities(&self, images: &[&[u8]]) -> Result<Vec<Vec<f32>>> {
        in_groups(images, &self.device, |images| self.forward(images))
    }

    fn forward(&self, images: &[&[u8]]) -> Result<Vec<Vec<f32>>> {
        let values = images.iter().copied().flatten().zip(COLOURS.iter().cycle());
        let values = values.map(|(&value, (mean, deviation))| (f32::from(value) / 255.0 - mean) / deviation);
        let pixels = Tensor::from_iter(values, &self.device)?.reshape((images.len() * SIDE * SIDE, 3))?;
        let mut maps = self.stem.forward(&Maps { pixels, side: SIDE }, None)?.max_pool()?;
        for block in &self.blocks {
            maps = block.forward(&maps)?;
        }
        let features = maps.pixels.reshape((images.len(), maps.side * maps.side, ()))?.mean(1)?;
        softmax_last_dim(&self.head.forward(&features, None)?)?.to_vec2()
    }
}

struct Block {
    reduce: Convolution,
    spatial: Convolution,
    expand: Convolution,
    shortcut: Option<Convolution>,
}

impl Block {
    fn new(weights: &VarBuilder, stride: usize) -> Result<Self> {
        let layer =
            |at: usize, stride| Convolution::new(&weights.pp("layer").pp(at), stride, Activation::Relu);
        let shortcut = weights
            .contains_tensor("shortcut.convolution.weight")
            .then(|| Convolution::new(&weights.pp("shortcut"), stride, Activation::None));
        Ok(Block {
            reduce: layer(0, 1)?,
            spatial: layer(1, stride)?,
            expand: layer(2, 1)?,
            shortcut: shortcut.transpose()?,
        })
    }

    fn forward(&self, input: &Maps) -> Result<Maps> {
        let projected = self.shortcut.as_ref().map(|shortcut| shortcut.forward(input, None)).transpose()?;
        let inner = self.spatial.forward(&self.reduce.forward(input, None)?, None)?;
        self.expand.forward(&inner, Some(&projected.as_ref().unwrap_or(input).pixels))
    }
}

/// A convolution, with its batch normalisation folded into the weights.
struct Convolution {
    dense: Dense,
    kernel: usize,
    stride: usize,
}

impl Convolution {
    fn new(weights: &VarBuilder, stride: usize, activation: Activation) -> Result<Self> {
        let kernels = weights.get_unchecked("convolution.weight")?;
        let (outputs, _, kernel, _) = kernels.dims4()?;
        let norm = |name| weights.pp("normalization").get(outputs, name);
        let scale = (norm("weight")? / (norm("running_var")? + EPSILON)?.sqrt()?)?;
        let bias = (norm("bias")? - norm("running_mean")?.mul(&scale)?)?;
        let weights = kernels.permute((0, 2, 3, 1))?.flatten_from(1)?.broadcast_mul(&scale.unsqueeze(1)?)?;
        Ok(Convolution { dense: Dense::new(&weights, bias, activation)?, kernel, stride })
    }

    fn forward(&self, input: &Maps, residual: Option<&Tensor>) -> Result<Maps> {
        let patches = match (self.kernel, self.stride) {
            (1, 1) => input.pixels.clone(),
            (kernel, stride) => input.patches(kernel, stride)?.flatten_from(1)?,
        };
        Ok(Maps { pixels: self.dense.forward(&patches, residual)?, side: input.side / self.stride })
    }
}

/// The square feature maps of several images.
struct Maps {
    pixels: Tensor,
    side: usize,
}

impl Maps {
    /// The square around each pixel of the output: pixels × kernel² × channels.
    fn patches(&self, kernel: usize, stride: usize) -> Result<Tensor> {
        let ((pixels, channels), side) = (self.pixels.dims2()?, self.side);
        let around = |centre: usize| {
            (centre..centre + kernel).map(move |at| at.checked_sub(kernel / 2).filter(|&at| at < side))
        };
        let mut rows = Vec::new();
        for image in (0..pixels).step_by(side * side) {
            for y in (0..side).step_by(stride) {
                for x in (0..side).step_by(stride) {
                    for y in around(y) {
                        // Candle reads the largest index as zeros, which pads the border.
                        rows.extend(
                            around(x)
                                .map(|x| y.zip(x).map_or(u32::MAX, |(y, x)| (image + y * side + x) as u32)),
                        );
                    }
                }
            }
        }
        self.pixels.index_select(&Tensor::new(rows, self.pixels.device())?, 0)?.reshape((
            (),
            kernel * kernel,
            channels,
        ))
    }

    /// Padding with zeros is right here, because no value is negative after a ReLU.
    fn max_pool(&self) -> Result<Maps> {
        let patches = self.patches(3, 2)?;
        let neighbour = |at| patches.get_on_dim(1, at)?.contiguous();
        let pixels = (1..9).try_fold(neighbour(0)?, |largest, at| largest.maximum(&neighbour(at)?))?;
        Ok(Maps { pixels, side: self.side / 2 })
    }
}
