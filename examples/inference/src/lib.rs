//! The pretrained models of the examples, computed by [candle](https://github.com/huggingface/candle). On a CPU
//! their layers use the kernels of [RTen](https://github.com/robertknight/rten).

mod classifier;
mod compute;
mod distilbert;
mod hub;
mod reader;
mod resnet;

pub use classifier::Classifier;
pub use compute::in_turn;
pub use reader::{Reader, Span};
