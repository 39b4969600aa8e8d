//! Two releases of an application that events start: the example with uploads, and a workflow that only notes its input.
//! The same of a workflow whose home is Alibaba Cloud.

/// The input of a reading.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Measured {
    /// What the test recognises it by.
    pub number: u32,
}

macro_rules! release {
    ($name:ident, $version:tt) => {
        /// A release.
        pub mod $name {
            use jointlambda::prelude::*;

            use crate::executions::note;

            jointlambda::workflow! {
                const AWS: Cloud = Cloud::aws("ap-northeast-1");

                /// Notes a number, with the id of that call.
                #[workflow(events, version = $version)]
                pub async fn reading(measured: super::Measured) {
                    record(measured.number).await;
                }

                #[function(memory = 256)]
                async fn record(number: u32) {
                    note(format_args!("{number} {} {}", $version, jointlambda::call().id()));
                }
            }

            jointlambda::app!(pub Studio = [uploads::AnalyseUpload, Reading]);

            /// The workflow on Alibaba Cloud.
            #[jointlambda::workflow_mod]
            pub mod archive {
                use jointlambda::{Object, prelude::*};

                const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

                /// Notes the name of an upload, with the id of that call.
                #[workflow(events, version = $version)]
                pub async fn archive(upload: Object) {
                    file(checked(upload.key)).await;
                }

                fn checked(name: String) -> String {
                    if name.starts_with("in/deadly") {
                        std::process::abort();
                    }
                    name.trim_end().to_owned()
                }

                #[function(memory = 256)]
                async fn file(name: String) {
                    crate::executions::note(format_args!("{name}: {} {}", $version, jointlambda::call().id()));
                }
            }
        }
    };
}

release!(first, "1");
release!(second, "2");
