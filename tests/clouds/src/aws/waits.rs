//! A queue for delayed events, and a public URL for answers.

use aws_sdk_lambda::types::FunctionUrlAuthType;
use jointlambda::Workflow;
use jointlambda_deploy::SWEEPER;

use super::{ACCOUNT, AwsAccount};
use crate::{Account as _, Address};

impl AwsAccount {
    /// Creates the queue from which the sweeper of `W` gets delayed events. Only some workflows need it.
    ///
    /// # Panics
    /// If the functions are not deployed.
    pub(super) async fn create_queue<W: Workflow>(&self) {
        let (region, name) = (&self.region, self.names::<W>().of(SWEEPER));
        // Longer than the sweeper may take.
        let visibility = "Attribute.1.Name=VisibilityTimeout&Attribute.1.Value=60";
        let queue = format!("Action=CreateQueue&Version=2012-11-05&QueueName={name}&{visibility}");
        self.ask("sqs", "POST", "/", &queue);
        let queue = format!("arn:aws:sqs:{region}:{ACCOUNT}:{name}");
        let read = self.lambda().create_event_source_mapping().event_source_arn(queue).function_name(name);
        read.send().await.expect("a function can read a queue");
    }

    /// Creates the public URL of `W`.
    ///
    /// # Panics
    /// If it has no function for answers.
    pub async fn open_address<W: Workflow>(&self, function: &str) -> Address {
        let function = self.names::<W>().of(function);
        let opened = self.lambda().create_function_url_config().function_name(function);
        let opened = opened.auth_type(FunctionUrlAuthType::None).send().await.expect("it is deployed");
        let host = opened.function_url.trim_start_matches("https://");
        // The name in the URL resolves to AWS, so the tests use the emulator's path for it.
        let id = host.split('.').next().expect("a text has a first part");
        Address { url: format!("{}/_aws/lambda-url/{id}", self.url), host: None }
    }
}
