//! Two versions of a workflow with a public URL, which wait for signals of different types.

macro_rules! version {
    ($name:ident, $signal:ty, $cloud:ident, $provider:ident, $region:tt) => {
        /// A version.
        pub mod $name {
            use jointlambda::prelude::*;

            use crate::executions::note;

            jointlambda::workflow! {
                const $cloud: Cloud = Cloud::$provider($region);

                /// Returns its signal as text.
                #[workflow(callbacks = public)]
                pub async fn retyped() -> String {
                    let (ticket, signal) = callback::<$signal>();
                    ask(ticket).await;
                    signal.await.to_string()
                }

                #[function(on = $cloud, memory = 256, timeout = "20s")]
                async fn ask(ticket: Ticket) { note(format_args!("asked: {ticket}")); }
            }
        }
    };
}

pub mod aws {
    //! The versions on AWS.

    version!(old, u64, AWS, aws, "us-east-1");
    version!(new, bool, AWS, aws, "us-east-1");
}

pub mod aliyun {
    //! The versions on Alibaba Cloud.

    version!(old, u64, ALI, aliyun, "cn-hongkong");
    version!(new, bool, ALI, aliyun, "cn-hongkong");
}
