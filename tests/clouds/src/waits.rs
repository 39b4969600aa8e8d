//! A workflow that waits for a time, for two answers, and for a third answer that never comes. The same test
//! runs on each cloud.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use jointlambda::{Client, Workflow, prelude::*, runs::SignalError};

use crate::executions::Executions;

/// The shortest sleep that a test can measure, because clocks of tables count whole seconds.
const SLEEP: Duration = Duration::from_secs(2);
/// How long a step may take. Processes must start first.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The pause between two sweeps.
const PAUSE: Duration = Duration::from_millis(500);

/// The answers that the workflow got.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answered {
    /// Answer to the first ticket.
    pub first: u64,
    /// Answer to the second ticket.
    pub second: u64,
    /// The answer to the third ticket, if it came in time.
    pub third: Option<u64>,
}

macro_rules! waits {
    ($on:ident, $($cloud:ident: $provider:ident $region:tt),+) => {
        use std::time::Duration;

        use jointlambda::prelude::*;

        use super::Answered;
        use crate::executions::note;

        jointlambda::workflow! {
            $(const $cloud: Cloud = Cloud::$provider($region);)+

            /// Sleeps, and asks three times.
            #[workflow(callbacks = public)]
            pub async fn waits(patience_s: u64) -> Answered {
                // After this call, a function begins the sleep, not the client.
                let patience_s = begin(patience_s).await;
                sleep("4s").precise().await;
                let (ticket, answer) = callback::<u64>();
                tell("first".to_owned(), ticket).await;
                let first = answer.await;
                let (ticket, answer) = callback::<u64>();
                tell("second".to_owned(), ticket).await;
                let second = answer.await;
                let (ticket, answer) = callback::<u64>();
                tell("third".to_owned(), ticket).await;
                let third = match answer.within(Duration::from_secs(patience_s)).await {
                    Ok(third) => Some(third),
                    Err(TimedOut) => None,
                };
                Answered { first, second, third }
            }

            #[function(on = $on, memory = 256, timeout = "20s")]
            async fn begin(patience_s: u64) -> u64 { patience_s }

            #[function(on = $on, memory = 256, timeout = "20s")]
            async fn tell(whom: String, ticket: Ticket) { note(format_args!("{whom} {ticket}")); }
        }
    };
}

pub mod aws {
    //! The workflow on AWS.

    waits!(AWS, AWS: aws "us-east-1");
}

pub mod aliyun {
    //! The workflow on Alibaba Cloud.

    waits!(ALI, ALI: aliyun "cn-hongkong");
}

pub mod both {
    //! The workflow with its rows on AWS and its functions on Alibaba Cloud.

    waits!(ALI, AWS: aws "ap-northeast-1", ALI: aliyun "ap-northeast-1");
}

/// The public URL of a workflow.
#[derive(Debug)]
pub struct Address {
    /// The URL that requests go to.
    pub url: String,
    /// The `Host` header, if it differs from the URL's.
    pub host: Option<String>,
}

impl Address {
    pub(crate) fn request(&self, method: &str, path: &str, body: &str) -> reqwest::RequestBuilder {
        let method = method.parse().expect("it is a method");
        let mut request = reqwest::Client::new().request(method, format!("{}/{path}", self.url));
        if let Some(host) = &self.host {
            request = request.header("host", host);
        }
        request.header("content-type", "application/json").body(body.to_owned())
    }

    /// Sends a request. Returns the status of the answer.
    async fn ask(&self, method: &str, ticket: &str, body: &str) -> u16 {
        let answer = self.request(method, ticket, body).send().await;
        let answer = answer.expect("it answers");
        let status = answer.status().as_u16();
        let line = answer.text().await.expect("it answers whole");
        assert!(!line.contains(ticket), "a ticket is a key: {line}");
        status
    }

    /// Answers a ticket with 35. Also checks that the URL refuses wrong requests.
    async fn answer(&self, ticket: &Ticket) {
        let ticket = ticket.as_str();
        let cut = &ticket[..ticket.len() - 4];
        let tried = [
            ("POST", cut, "35", 404),
            ("POST", ticket, "\"much\"", 400),
            ("POST", ticket, "35", 200),
            ("POST", ticket, "35", 200),
            ("POST", ticket, "36", 409),
        ];
        // Some platforms refuse this themselves.
        let read = self.ask("GET", ticket, "").await;
        assert!([403, 405].contains(&read), "{read}");
        for (method, ticket, body, status) in tried {
            assert_eq!(self.ask(method, ticket, body).await, status, "{body}");
        }
    }
}

/// Waits until the workflow has sent a ticket, and returns it.
async fn sent(executions: &Executions, whom: &str) -> Ticket {
    let began = Instant::now();
    loop {
        let lines = executions.counts();
        if let Some(ticket) = lines.keys().find_map(|line| line.strip_prefix(whom)) {
            return ticket.parse().expect("it is a ticket");
        }
        assert!(began.elapsed() < TIMEOUT, "there is no {whom}ticket: {lines:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Does a run of the workflow. Only `sweep` sweeps. If there is a public URL, the second answer goes there.
///
/// # Panics
/// If the run does not go on as it should.
pub async fn goes_on<W>(
    client: Client<W>,
    executions: &Executions,
    address: Option<&Address>,
    sweep: impl AsyncFn(),
) where
    W: Workflow<Input = u64, Output = Answered>,
{
    let began = Instant::now();
    let run = client.start("waits", 3).await.expect("it starts");
    // So far, no sweep has ended the sleep.
    let first = sent(executions, "first ").await;
    assert!(began.elapsed() > SLEEP, "it did not sleep");
    client.signal(&first, 7_u64).await.expect("it is taken");
    let second = sent(executions, "second ").await;
    match address {
        Some(address) => address.answer(&second).await,
        None => client.signal(&second, 35_u64).await.expect("it is taken"),
    }
    let third = sent(executions, "third ").await;
    let mut ended = pin!(client.result(&run));
    let answered = loop {
        sweep().await;
        if let Ok(ended) = tokio::time::timeout(PAUSE, &mut ended).await {
            break ended.expect("it returns");
        }
        assert!(began.elapsed() < TIMEOUT, "it does not end");
    };
    assert_eq!(answered, Answered { first: 7, second: 35, third: None });
    let late = client.signal(&third, 1_u64).await;
    assert!(matches!(late, Err(SignalError::TooLate)), "{late:?}");
    if let Some(address) = address {
        assert_eq!(address.ask("POST", third.as_str(), "1").await, 410);
    }
}
