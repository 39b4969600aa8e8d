//! The layer that both networks are made of, and how a batch is spread over the cores.

use candle_core::{Device, Result, Storage, Tensor, bail};
use rayon::prelude::*;
use rten_gemm::{BiasVector, GemmExecutor, GemmInputA, GemmInputB, GemmOptions, PackedBMatrix};
use rten_simd::SimdUnaryOp as _;
use rten_tensor::Matrix;
use tokio::sync::Mutex;

/// Runs `work` on a thread that may block, after earlier work has ended. One batch already uses all cores.
pub async fn in_turn<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    static TURN: Mutex<()> = Mutex::const_new(());
    let turn = TURN.lock().await;
    let work = move || {
        let _turn = turn;
        work()
    };
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

/// Passes `items` through a network in groups, and returns a result for each item.
pub(crate) fn in_groups<I: Sync, O: Send>(
    items: &[I],
    device: &Device,
    forward: impl Fn(&[I]) -> Result<Vec<O>> + Send + Sync,
) -> Result<Vec<O>> {
    let groups: Vec<_> = if device.is_cpu() {
        // Only matrix products use several cores. So each core takes an item.
        items.par_chunks(1).map(forward).collect::<Result<_>>()?
    } else {
        items.chunks(32).map(forward).collect::<Result<_>>()?
    };
    Ok(groups.into_iter().flatten().collect())
}

#[derive(Clone, Copy)]
pub(crate) enum Activation {
    None,
    Relu,
    Gelu,
}

/// `activation(input · weights + bias + residual)`, with a row for each token or pixel.
pub(crate) struct Dense {
    weights: Weights,
    activation: Activation,
}

enum Weights {
    /// Packed once for RTen's kernels, which also add the bias and the residual. Candle would pack in each product.
    Cpu(PackedBMatrix<f32>, Vec<f32>),
    Gpu(Tensor, Tensor),
}

impl Dense {
    /// `weights` is outputs × inputs.
    pub(crate) fn new(weights: &Tensor, bias: Tensor, activation: Activation) -> Result<Self> {
        let weights = if bias.device().is_cpu() {
            Weights::Cpu(
                with_matrix(weights, |matrix| GemmExecutor::<f32>::new().prepack_b(matrix.transposed()))?,
                bias.to_vec1()?,
            )
        } else {
            Weights::Gpu(weights.t()?, bias)
        };
        Ok(Dense { weights, activation })
    }

    pub(crate) fn forward(&self, input: &Tensor, residual: Option<&Tensor>) -> Result<Tensor> {
        match &self.weights {
            Weights::Cpu(weights, bias) => {
                let shape = (input.dim(0)?, bias.len());
                let mut sums = match residual {
                    Some(residual) => residual.flatten_all()?.to_vec1()?,
                    None => vec![0.0; shape.0 * shape.1],
                };
                let options =
                    GemmOptions { beta: 1.0, bias: Some(BiasVector::Row(bias)), ..GemmOptions::default() };
                let multiply = |input: Matrix| {
                    GemmExecutor::new().gemm(
                        &mut sums,
                        GemmInputA::Unpacked(input),
                        GemmInputB::Packed(weights),
                        options,
                    )
                };
                with_matrix(input, multiply)?.map_err(candle_core::Error::wrap)?;
                match self.activation {
                    Activation::None => {}
                    Activation::Relu => sums.iter_mut().for_each(|sum| *sum = sum.max(0.0)),
                    Activation::Gelu => rten_vecmath::Gelu {}.map_mut(&mut sums),
                }
                Tensor::from_vec(sums, shape, &Device::Cpu)
            }
            Weights::Gpu(weights, bias) => {
                let sums = residual
                    .into_iter()
                    .chain([bias])
                    .try_fold(input.matmul(weights)?, |sums, term| sums.broadcast_add(term))?;
                match self.activation {
                    Activation::None => Ok(sums),
                    Activation::Relu => sums.relu(),
                    Activation::Gelu => sums.gelu_erf(),
                }
            }
        }
    }
}

/// Lends a tensor to RTen without copying it.
fn with_matrix<T>(tensor: &Tensor, read: impl FnOnce(Matrix) -> T) -> Result<T> {
    let (storage, layout) = tensor.storage_and_layout();
    let (Storage::Cpu(storage), Some((start, end))) = (&*storage, layout.contiguous_offsets()) else {
        bail!("expected a contiguous tensor on the CPU")
    };
    Ok(read(Matrix::from_data(tensor.dims2()?.into(), &storage.as_slice::<f32>()?[start..end])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_packed_layer_equals_the_operations_that_a_gpu_runs() -> Result<()> {
        let random = |shape: &[usize]| Tensor::rand(-1f32, 1.0, shape, &Device::Cpu);
        let (input, residual) = (random(&[5, 7])?, random(&[5, 19])?);
        for activation in [Activation::None, Activation::Relu, Activation::Gelu] {
            let (weights, bias) = (random(&[19, 7])?, random(&[19])?);
            let layer = Dense::new(&weights, bias.clone(), activation)?;
            let on_gpu = Dense { weights: Weights::Gpu(weights.t()?, bias), activation };
            for residual in [None, Some(&residual)] {
                let expected = on_gpu.forward(&input, residual)?;
                let error = layer.forward(&input, residual)?.sub(&expected)?.abs()?.max_all()?;
                assert!(error.to_scalar::<f32>()? < 1e-5);
            }
        }
        Ok(())
    }
}
