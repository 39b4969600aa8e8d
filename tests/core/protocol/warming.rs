//! While a user's function runs, the process opens connections to the clouds of the functions that it may
//! invoke next.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering::SeqCst},
};

use jointlambda::{Client, Embedded};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::{Runtime, backend::Backend};
use jointlambda_testkit::layer::Layer;
use jointlambda_trials::unfused;

mod gathered {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow(home = ALI)]
        pub(crate) async fn gathered(n: u64) -> u64 {
            let squares = fan_out(0..n, async |x| square(x).await).await;
            sum(squares).await
        }

        #[function(on = ALI)]
        async fn square(x: u64) -> u64 { x * x }

        #[function(on = AWS)]
        async fn sum(squares: Vec<u64>) -> u64 { squares.into_iter().sum() }
    }
}

/// The functions of a cloud, and how often connections to them were opened.
struct Warmed(Arc<AtomicU32>);

impl Layer for Warmed {
    async fn warm(&self, _: &Backend) {
        self.0.fetch_add(1, SeqCst);
    }
}

#[test]
fn a_branch_opens_a_connection_to_what_follows_its_fan_in() {
    virtual_time(0, async {
        let clouds = LocalClouds::new(Embedded::<gathered::Gathered>::config()).unwrap();
        let times = [(); 2].map(|()| Arc::new(AtomicU32::new(0)));
        for index in 0..2 {
            let mut backends = clouds.backends_from(index);
            if index == 1 {
                for (backend, times) in backends.iter_mut().zip(&times) {
                    *backend = Warmed(times.clone()).over(backend.clone());
                }
            }
            let runtime = Runtime::new::<gathered::Gathered>(backends, unfused::options()).on(index);
            clouds.serve(index, Arc::new(runtime));
        }
        let client = Client::<gathered::Gathered>::new(clouds.backends_for_client(), unfused::options());
        let run = client.start("key", 3).await.unwrap();
        assert_eq!(client.result(&run).await.unwrap(), 5);
        // Each of the three branches may be the last one, and then invokes a function on the other cloud.
        assert_eq!(times.map(|times| times.load(SeqCst)), [3, 0]);
    });
}
