//! `join!`: different calls side by side. The workflow goes on when all have returned.
//!
//! `cargo run -p basics --bin join -- run --input '[1, 2, 6]'` prints `"mean 3, largest 6"`.

#[jointlambda::workflow_mod]
pub mod numbers {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");
    const ALI: Cloud = Cloud::aliyun("us-east-1");

    /// Describes a list of numbers.
    #[workflow]
    pub async fn describe(list: Vec<f64>) -> String {
        // A branch may also be a block with calls of its own: `async { … }`.
        let (mean, largest) = join!(mean_of(list.clone()), largest_of(list));
        format!("mean {mean}, largest {largest}")
    }

    #[function(on = AWS)]
    async fn mean_of(list: Vec<f64>) -> f64 {
        list.iter().sum::<f64>() / list.len() as f64
    }

    #[function(on = ALI)]
    async fn largest_of(list: Vec<f64>) -> f64 {
        list.into_iter().fold(f64::MIN, f64::max)
    }
}

jointlambda::main!(numbers::Describe);

#[test]
fn both_branches_count_whatever_fails() {
    jointlambda::testing::every_fault::<numbers::Describe>(vec![1.0, 2.0, 6.0], |ended| {
        assert_eq!(ended.unwrap(), "mean 3, largest 6");
    });
}
