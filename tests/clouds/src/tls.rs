//! Puts a service on loopback behind TLS, HTTP/2 and a host name, as the live services are.

use std::{
    fs,
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex},
    thread,
};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::{
    Request, Response, Version,
    body::Incoming,
    header::{CONNECTION, HOST, TRANSFER_ENCODING},
    server::conn::{http1, http2},
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use jointlambda_test_support::proxy::Proxy;
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use tokio_rustls::TlsAcceptor;

/// The certificates that Debian trusts.
const SYSTEM_ROOTS: &str = "/etc/ssl/certs/ca-certificates.crt";

/// A certificate for `localhost` and 127.0.0.1, with an RSA key as AWS has.
pub struct Certificate {
    /// The file with its authority, for `SSL_CERT_FILE`.
    pub authority: PathBuf,
    acceptor: TlsAcceptor,
}

/// The front of one service. It exists until the process ends.
pub struct Front {
    /// Its URL.
    pub url: String,
    /// The network before it.
    pub proxy: Proxy,
    answered: Arc<Answered>,
}

/// The requests that the service has answered: the version of HTTP of each, and its operation or path.
type Answered = Mutex<Vec<(Version, String)>>;

impl Certificate {
    /// Creates one in a folder.
    ///
    /// # Panics
    /// If OpenSSL is not installed.
    pub fn new(folder: &Path) -> Self {
        let create = |name: &str, more: &str| {
            let words = format!(
                "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN={name} -keyout {name}.key -out {name}.pem {more}"
            );
            let made = Command::new("openssl").args(words.split_whitespace()).current_dir(folder).output();
            let made = made.expect("OpenSSL is installed");
            assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        };
        create("authority", "");
        create(
            "localhost",
            "-CA authority.pem -CAkey authority.key -addext basicConstraints=CA:FALSE \
             -addext subjectAltName=DNS:localhost,IP:127.0.0.1",
        );
        let read = |name: &str| fs::read(folder.join(name)).expect("OpenSSL wrote it");
        let chain =
            vec![CertificateDer::from_pem_slice(&read("localhost.pem")).expect("it is a certificate")];
        let key = PrivateKeyDer::from_pem_slice(&read("localhost.key")).expect("it is a key");
        let config =
            ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let config =
            config.with_safe_default_protocol_versions().expect("aws-lc has them").with_no_client_auth();
        let mut config = config.with_single_cert(chain, key).expect("they match");
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Certificate { authority: folder.join("authority.pem"), acceptor: Arc::new(config).into() }
    }

    /// Adds the system's roots to the file of the authority, so that a process has as many to read as on a cloud.
    ///
    /// # Panics
    /// If this system keeps its certificates elsewhere than Debian.
    #[must_use]
    pub fn among_system_roots(self) -> Self {
        let roots = [SYSTEM_ROOTS.as_ref(), &*self.authority].map(|path| fs::read(path).expect("it exists"));
        fs::write(&self.authority, roots.concat()).expect("it can be written");
        self
    }

    /// Makes the fronts speak only HTTP/1.1.
    #[must_use]
    pub fn without_http2(self) -> Self {
        let mut config = ServerConfig::clone(self.acceptor.config());
        config.alpn_protocols.clear();
        Certificate { acceptor: Arc::new(config).into(), ..self }
    }

    /// The variable with which a process trusts this certificate.
    pub fn variable(&self) -> (&'static str, &str) {
        ("SSL_CERT_FILE", self.authority.to_str().expect("the path is text"))
    }

    /// Puts each service that these variables name behind a front, and makes the process trust it.
    pub fn secure(&self, variables: &mut Vec<(String, String)>) -> Vec<Front> {
        let services = variables.iter_mut().filter(|(name, _)| name.contains("_ENDPOINT"));
        let fronts = services.map(|(name, url)| {
            let front = self.before(url);
            // A bucket of OSS would be a part of the host name.
            *url = if name.contains("OSS") {
                front.url.replace("localhost", "127.0.0.1")
            } else {
                front.url.clone()
            };
            front
        });
        let (fronts, (name, authority)) = (fronts.collect(), self.variable());
        variables.push((name.to_owned(), authority.to_owned()));
        fronts
    }

    /// Opens a front before the service at `url`.
    ///
    /// # Panics
    /// If there is no free port.
    pub fn before(&self, url: &str) -> Front {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
        listener.set_nonblocking(true).expect("it is a socket");
        let proxy = Proxy::before(listener.local_addr().expect("it is bound"));
        let answered = Arc::<Answered>::default();
        let served = serve(listener, self.acceptor.clone(), url.into(), answered.clone());
        thread::spawn(|| {
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .expect("it starts")
                .block_on(served)
        });
        Front { url: proxy.url.replace("http://127.0.0.1", "https://localhost"), proxy, answered }
    }
}

impl Front {
    /// How many requests with HTTP/2 were answered whose `x-amz-target`, or else whose path, ends so.
    pub fn answered_over_http2(&self, end: &str) -> usize {
        let all = self.answered.lock().expect("nobody panics with it");
        all.iter()
            .filter(|(version, operation)| *version == Version::HTTP_2 && operation.ends_with(end))
            .count()
    }
}

async fn serve(listener: TcpListener, acceptor: TlsAcceptor, service: Arc<str>, answered: Arc<Answered>) {
    let listener = tokio::net::TcpListener::from_std(listener).expect("there is a runtime");
    // The emulators close idle connections early. A reuse that fails must not reach the client.
    let http =
        reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().expect("it needs nothing");
    while let Ok((stream, _)) = listener.accept().await {
        let (acceptor, service, http, answered) =
            (acceptor.clone(), service.clone(), http.clone(), answered.clone());
        tokio::spawn(async move {
            stream.set_nodelay(true).ok()?;
            let stream = acceptor.accept(stream).await.ok()?;
            let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
            let forward =
                service_fn(move |request| forward(request, service.clone(), http.clone(), answered.clone()));
            match is_http2 {
                true => http2::Builder::new(TokioExecutor::new())
                    .serve_connection(TokioIo::new(stream), forward)
                    .await
                    .ok(),
                false => http1::Builder::new().serve_connection(TokioIo::new(stream), forward).await.ok(),
            }
        });
    }
}

async fn forward(
    request: Request<Incoming>,
    service: Arc<str>,
    http: reqwest::Client,
    answered: Arc<Answered>,
) -> Result<Response<Full<Bytes>>, Box<dyn std::error::Error + Send + Sync>> {
    let (mut head, body) = request.into_parts();
    // Signatures cover the host.
    if let Some(host) = head.uri.authority() {
        head.headers.insert(HOST, host.as_str().parse()?);
    }
    let operation =
        head.headers.get("x-amz-target").map_or(Ok(head.uri.path()), |target| target.to_str())?.to_owned();
    let url = format!("{service}{}", head.uri.path_and_query().map_or("/", |path| path.as_str()));
    let body = body.collect().await?.to_bytes();
    let answer = http.request(head.method, url).headers(head.headers).body(body).send().await?;
    let mut response = Response::new(Full::default());
    (*response.status_mut(), *response.headers_mut()) = (answer.status(), answer.headers().clone());
    [CONNECTION, TRANSFER_ENCODING].iter().for_each(|name| _ = response.headers_mut().remove(name));
    *response.body_mut() = Full::new(answer.bytes().await?);
    answered.lock().expect("nobody panics with it").push((head.version, operation));
    Ok(response)
}
