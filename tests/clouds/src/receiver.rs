//! Receives in a test the events of functions in separate processes. Their program forwards every event, and
//! does what the test answers.

use std::{
    env,
    net::SocketAddr,
    panic::AssertUnwindSafe,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use futures_util::FutureExt as _;
use jointlambda_runtime::{
    Cause, Fault, GivenUp,
    backend::{Delivery, Handler},
};
use jointlambda_testkit::layer::{self, Received, Route};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

/// The variable with the test's address.
const RECEIVER: &str = "RECEIVER";
/// The longest message, in bytes.
const LONGEST: u32 = 4 * 1024 * 1024;

pub mod workflow {
    //! Gives the functions their names. Their code never runs.

    macro_rules! received {
        ($provider:ident, $region:tt) => {
            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const HOME: Cloud = Cloud::$provider($region);

                /// Calls both functions.
                #[workflow]
                pub async fn received(x: u64) -> u64 {
                    let x = echo(x).await;
                    fails(x).await
                }

                #[function(on = HOME)]
                async fn echo(x: u64) -> u64 { x }

                #[function(on = HOME, timeout = "7s")]
                async fn fails(x: u64) -> u64 { x }
            }
        };
    }

    pub mod aws {
        //! On AWS.

        received!(aws, "us-east-1");
    }

    pub mod aliyun {
        //! On Alibaba Cloud.

        received!(aliyun, "cn-hongkong");
    }
}

#[derive(Serialize, Deserialize)]
struct Told {
    function: String,
    envelope: String,
    attempt: u32,
    remaining: Duration,
    /// The reason why the platform gave up the event, if it did, and the cause that this counts as.
    given_up: Option<(Cause, String)>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Said {
    Done,
    Failed,
    Poison(String),
    Panic,
}

/// In a function: forwards its events to the test that the environment names.
pub fn forward() -> Arc<dyn Handler> {
    layer::handler(async |Received { function, envelope, route }| {
        let (attempt, remaining, given_up) = match route {
            Route::Queue(delivery) => (delivery.attempt, delivery.remaining, None),
            Route::GivenUp(GivenUp { cause, why, attempts }) => {
                (attempts, Duration::ZERO, Some((cause, why)))
            }
            other => panic!("no platform delivers by {other:?}"),
        };
        let told = Told { function, envelope: STANDARD.encode(envelope), attempt, remaining, given_up };
        let exchange = async {
            let mut stream = TcpStream::connect(env::var(RECEIVER).expect("the test sets it")).await?;
            write(&mut stream, &told).await?;
            read(&mut stream).await
        };
        match exchange.await {
            Ok(Said::Done) => Ok(()),
            Ok(Said::Poison(why)) => Err(Fault::Poison(why)),
            Ok(Said::Panic) => panic!("it was told to"),
            Ok(Said::Failed) | Err(_) => Err(Fault::OutOfTime { function: told.function, given_ms: 0 }),
        }
    })
}

/// In a test: passes the forwarded events to a handler.
pub struct Receiver {
    address: SocketAddr,
    handler: Arc<RwLock<Option<Arc<dyn Handler>>>>,
}

impl Receiver {
    /// Listens until the test ends.
    pub async fn listen() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
        let address = listener.local_addr().expect("it is bound");
        let handler: Arc<RwLock<Option<Arc<dyn Handler>>>> = Arc::default();
        let shared = handler.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let handler = shared.read().unwrap_or_else(PoisonError::into_inner).clone();
                tokio::spawn(receive(stream, handler));
            }
        });
        Receiver { address, handler }
    }

    /// The environment variable with which a function finds this receiver.
    pub fn variable(&self) -> (String, String) {
        (RECEIVER.to_owned(), self.address.to_string())
    }

    /// Returns a function that sets the handler, in place of the previous one.
    pub fn attach(&self) -> impl Fn(Arc<dyn Handler>) + Send + Sync + 'static {
        let handler = self.handler.clone();
        move |next| *handler.write().unwrap_or_else(PoisonError::into_inner) = Some(next)
    }
}

async fn receive(mut stream: TcpStream, handler: Option<Arc<dyn Handler>>) -> std::io::Result<()> {
    let told: Told = read(&mut stream).await?;
    let envelope = Bytes::from(STANDARD.decode(&told.envelope).map_err(std::io::Error::other)?);
    let Some(handler) = handler else { return Ok(()) };
    let route = match told.given_up {
        Some((cause, why)) => Route::GivenUp(GivenUp { cause, why, attempts: told.attempt }),
        None => Route::Queue(Delivery { attempt: told.attempt, remaining: told.remaining }),
    };
    let handled = Received { function: told.function, envelope, route }.pass_to(handler);
    let said = match AssertUnwindSafe(handled).catch_unwind().await {
        Ok(Ok(())) => Said::Done,
        Ok(Err(Fault::Poison(why))) => Said::Poison(why),
        Ok(Err(_)) => Said::Failed,
        Err(_) => Said::Panic,
    };
    write(&mut stream, &said).await
}

async fn write(stream: &mut TcpStream, message: &impl Serialize) -> std::io::Result<()> {
    let text = serde_json::to_vec(message)?;
    let length = u32::try_from(text.len()).map_err(std::io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), &text[..]].concat()).await
}

async fn read<T: DeserializeOwned>(stream: &mut TcpStream) -> std::io::Result<T> {
    let length = stream.read_u32().await?;
    if length > LONGEST {
        return Err(std::io::Error::other("the message is too long"));
    }
    let mut text = vec![0; length as usize];
    stream.read_exact(&mut text).await?;
    Ok(serde_json::from_slice(&text)?)
}
