//! The scenarios of events, which invoke the function for them as a platform would.

use std::{cell::Cell, fmt};

use jointlambda::{Client, private::AnyWorkflow};
use jointlambda_deploy::{
    CloudSettings, EVENTS, Names,
    intake::Intake,
    reach::{Ask, NoResponse},
};
use serde_json::{Value, json};

use super::{Result, Trial, holds, request, same};
use crate::JlVerifyUpload;

/// The name of an object, and what the notifications of S3 make of it.
const NAME: &str = "in/a b+c 100% 视频";
const ENCODED: &str = "in/a+b%2Bc+100%25+%E8%A7%86%E9%A2%91";

/// The function that starts runs from events.
pub struct Events(Function);

enum Function {
    InProcess { intake: Intake, requests: Cell<u32> },
    Deployed { ask: Ask, home: Box<CloudSettings>, names: Names },
}

impl Events {
    /// The function on the home cloud of a deployment.
    pub fn deployed(ask: Ask, home: CloudSettings, names: Names) -> Self {
        Events(Function::Deployed { ask, home: Box::new(home), names })
    }

    /// The same code in this process, for a backend without functions.
    pub fn in_process(client: &Client<JlVerifyUpload>) -> Self {
        let intake =
            Intake::new(AnyWorkflow::of::<JlVerifyUpload>(), client.cast()).expect("it has `events`");
        Events(Function::InProcess { intake, requests: Cell::new(0) })
    }

    /// Returns the response, or the error of the function.
    async fn invoke(&self, event: &Value) -> std::result::Result<Value, String> {
        match &self.0 {
            Function::InProcess { intake, requests } => {
                let request = requests.replace(requests.get() + 1).to_string();
                intake
                    .receive(event.to_string().as_bytes(), &request)
                    .await
                    .map_err(|unhandled| unhandled.why)
            }
            Function::Deployed { ask, home, names } => {
                match ask((**home).clone(), names.clone(), EVENTS, event.to_string()).await {
                    Ok(response) => serde_json::from_str(&response).map_err(|error| error.to_string()),
                    Err(NoResponse::Failed(why) | NoResponse::NotInvoked(why)) => Err(why),
                }
            }
        }
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").finish_non_exhaustive()
    }
}

impl Trial<'_> {
    /// Delivers an event, and checks that its run gets the name of the object. Returns the key of that run.
    async fn deliver(self, event: &Value) -> Result<String> {
        let response = request(async || self.target.events.invoke(event).await).await?;
        let key = response["runs"][0].as_str().ok_or_else(|| format!("the response is {response}"))?;

        let uploads = &self.target.uploads;
        let result = request(async || uploads.result(&uploads.run_id(key)).await).await?;
        same("the name", result, format!("{NAME}."))?;
        Ok(key.to_owned())
    }
}

pub(super) async fn uploads(trial: Trial<'_>) -> Result {
    let described = |key: &str| json!({ "bucket": { "name": "clips" }, "object": { "key": key, "size": 5, "eTag": "b1", "sequencer": "01" } });
    let notification = json!({ "Records": [{ "eventSource": "aws:s3", "eventName": "ObjectCreated:Put", "s3": described(ENCODED) }] });
    let of_bus =
        json!({ "id": "1", "source": "aws.s3", "detail-type": "Object Created", "detail": described(NAME) });
    let of_oss = json!({
        "events": [{
            "eventSource": "acs:oss",
            "eventName": "ObjectCreated:PutObject",
            "oss": described(NAME),
            "responseElements": { "requestId": "5A" },
        }],
    });

    same(
        "the run of the second delivery",
        trial.deliver(&notification).await?,
        trial.deliver(&of_bus).await?,
    )?;
    same("the run of the second delivery", trial.deliver(&of_oss).await?, trial.deliver(&of_oss).await?)
}

pub(super) async fn invocations(trial: Trial<'_>) -> Result {
    let input = json!({ "bucket": "clips", "key": NAME, "size": 5, "etag": "b1" });
    let first = trial.deliver(&input).await?;
    holds(trial.deliver(&input).await? != first, "two invocations have started one run")?;

    let keyed = json!({ "key": "chosen", "input": input });
    for _ in 0..2 {
        same("the key", trial.deliver(&keyed).await?, "chosen")?;
    }

    let refused = trial.target.events.invoke(&json!({ "bucket": "clips" })).await;
    let names_cause =
        refused.as_ref().is_err_and(|why| why.contains("does not fit") && why.contains("kept-events/"));
    holds(names_cause, format_args!("a bad event got {refused:?}"))
}
