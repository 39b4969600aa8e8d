//! The HTTP clients with which a process reaches the services of a cloud.

mod roots;

use std::sync::Arc;

use reqwest::{Client, ClientBuilder, redirect::Policy};
use rustls::ClientConfig;

use crate::timeouts::{CONNECT, IDLE};

/// The versions of HTTP that a client offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Versions {
    /// Only HTTP/1.1, where a timeout closes the connection.
    Http1,
    /// HTTP/2 as well, where all requests share one connection. That connection outlives a timeout, so the caller has to replace
    /// the client after one. The caller's crate turns on the feature `http2` of reqwest.
    Http1And2,
}

/// Builds a client, with the further options of `configure`. The client uses the proxy that the environment names.
///
/// # Errors
/// The options are not valid.
pub fn client(
    versions: Versions,
    configure: impl Fn(ClientBuilder) -> ClientBuilder,
) -> reqwest::Result<Client> {
    let builder = || {
        // A signature is valid for one host only, and a redirect would take the session token elsewhere.
        let builder =
            Client::builder().redirect(Policy::none()).connect_timeout(CONNECT).pool_idle_timeout(IDLE);
        configure(if versions == Versions::Http1 { builder.http1_only() } else { builder })
    };

    // reqwest refuses our configuration if it has moved on to another major version of rustls. Its own is only slower.
    builder().tls_backend_preconfigured(tls(versions)).build().or_else(|_| builder().build())
}

fn tls(versions: Versions) -> ClientConfig {
    let verifier = roots::verifier();
    let builder = ClientConfig::builder_with_provider(Arc::clone(&verifier.provider))
        .with_safe_default_protocol_versions();
    let builder = builder.expect("a provider has TLS 1.2 or 1.3");
    let mut config = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();

    config.alpn_protocols = match versions {
        Versions::Http1 => vec![b"http/1.1".into()],
        Versions::Http1And2 => vec![b"h2".into(), b"http/1.1".into()],
    };
    config
}
