//! Labels images.

use std::collections::BTreeMap;

use anyhow::Result;
use fast_image_resize::{
    FilterType, ResizeAlg, ResizeOptions, Resizer,
    images::{TypedImage, TypedImageRef},
    pixels::U8x3,
};
use serde::Deserialize;

use crate::{
    hub,
    resnet::{self, ResNet},
};

/// A ResNet with its labels.
pub struct Classifier {
    network: ResNet,
    labels: Vec<String>,
}

/// From `config.json`.
#[derive(Deserialize)]
struct Config {
    depths: [usize; 4],
    id2label: BTreeMap<usize, String>,
}

impl Classifier {
    /// ResNet-50, trained on ImageNet.
    pub const DEFAULT: &str = "microsoft/resnet-50";
    /// The width and height of an image, in pixels.
    pub const SIDE: usize = resnet::SIDE;

    /// Loads a model by its name on the hub, or from a folder.
    ///
    /// # Errors
    /// A file cannot be found or downloaded, is damaged, or is of another kind of model.
    pub async fn load(model: &str) -> Result<Self> {
        let Config { depths, id2label } = hub::json(model, "config.json").await?;
        // ImageNet lists synonyms after the common name.
        let labels: Vec<_> =
            id2label.values().filter_map(|names| names.split(',').next()).map(str::to_owned).collect();
        hub::network(model, move |weights| {
            Ok(Classifier { network: ResNet::new(&depths, labels.len(), &weights)?, labels })
        })
        .await
    }

    /// The labels that the model knows.
    pub fn labels(&self) -> &[String] {
        &self.labels
    }

    /// Scales and crops RGB pixels as in the model's evaluation on ImageNet.
    ///
    /// # Errors
    /// There are fewer pixels than the size says.
    pub fn fit(pixels: &[u8], width: u32, height: u32) -> Result<Vec<u8>> {
        let side = Self::SIDE as u32;
        // The start and the length of what remains of an edge, once the shorter edge is scaled to 256.
        let middle = |edge: u32| {
            let scaled = (256.0 * f64::from(edge) / f64::from(width.min(height))).floor();
            let pixel = f64::from(edge) / scaled;
            (((scaled - f64::from(side)) / 2.0).floor() * pixel, f64::from(side) * pixel)
        };
        let ((left, across), (top, down)) = (middle(width), middle(height));
        let bicubic = ResizeOptions::new().resize_alg(ResizeAlg::Convolution(FilterType::CatmullRom));
        let whole = TypedImageRef::<U8x3>::from_buffer(width, height, pixels)?;
        let (mut narrow, mut square) = (TypedImage::new(side, height), TypedImage::new(side, side));
        // The width first, as in Pillow. Other rounding changes the labels of frames in which the model sees little.
        let mut resizer = Resizer::new();
        resizer.resize_typed(&whole, &mut narrow, &bicubic.crop(left, 0.0, across, height.into()))?;
        resizer.resize_typed(&narrow, &mut square, &bicubic.crop(0.0, top, side.into(), down))?;
        Ok(square.pixels().iter().flat_map(|pixel| pixel.0).collect())
    }

    /// The probability of each label, for each image. An image is its rows of RGB pixels, from the top.
    ///
    /// # Errors
    /// An image has another size than [`SIDE`](Self::SIDE).
    pub fn classify(&self, images: &[&[u8]]) -> Result<Vec<Vec<f32>>> {
        Ok(self.network.probabilities(images)?)
    }
}
