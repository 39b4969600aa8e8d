//! Verifies certificates without loading all roots of the system, which would take a good part of a cold start.
//!
//! A system trusts well over a hundred roots, and a function needs one or two. So the verifier looks into the system's bundle for
//! the roots that a server's certificates name as their issuers, and tries those first. If that fails for any reason, the system's
//! own verifier decides, with all roots. Both ways make the same checks, and the first trusts no root that the second does not.

use std::{
    env, fs, iter,
    path::PathBuf,
    sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError},
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use memchr::memmem;
use rustls::{
    DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{self, CryptoProvider},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _},
};

const BEGIN: &[u8] = b"-----BEGIN CERTIFICATE-----";
/// How many lines of a root are searched for a name. A root is its own issuer, whose name stands near the beginning.
const LINES_WITH_NAME: usize = 6;

/// The verifier that all clients of this process share.
pub(super) fn verifier() -> Arc<LazyRoots> {
    static VERIFIER: LazyLock<Arc<LazyRoots>> = LazyLock::new(|| Arc::new(LazyRoots::new(system_bundle())));
    VERIFIER.clone()
}

#[derive(Debug)]
pub(super) struct LazyRoots {
    pub(super) provider: Arc<CryptoProvider>,
    /// A file with roots that the system trusts.
    bundle: Option<PathBuf>,
    /// The roots of that file that servers have named so far.
    found: Mutex<RootCertStore>,
    system: OnceLock<Result<rustls_platform_verifier::Verifier, Error>>,
}

impl LazyRoots {
    fn new(bundle: Option<PathBuf>) -> Self {
        let provider = CryptoProvider::get_default().cloned();
        let provider = provider.unwrap_or_else(|| Arc::new(crypto::aws_lc_rs::default_provider()));

        LazyRoots { provider, bundle, found: Mutex::new(RootCertStore::empty()), system: OnceLock::new() }
    }

    /// A verifier with the roots found so far. The bundle is searched unless one of those has issued a part of the chain.
    fn for_chain<'c>(
        &self,
        chain: impl Iterator<Item = &'c CertificateDer<'c>>,
    ) -> Option<Arc<WebPkiServerVerifier>> {
        let issuer = |certificate| Some(webpki::EndEntityCert::try_from(certificate).ok()?.issuer().to_vec());
        let issuers = Vec::from_iter(chain.filter_map(issuer));

        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        if !found.roots.iter().any(|root| issuers.iter().any(|issuer| **issuer == *root.subject)) {
            let bundle = fs::read(self.bundle.as_ref()?).ok()?;

            let mut named = RootCertStore::empty();
            named.add_parsable_certificates(mentioning(&bundle, &issuers));
            found.extend(
                named.roots.into_iter().filter(|root| issuers.iter().any(|issuer| **issuer == *root.subject)),
            );
        }

        WebPkiServerVerifier::builder_with_provider(Arc::new(found.clone()), self.provider.clone())
            .build()
            .ok()
    }
}

impl ServerCertVerifier for LazyRoots {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verify = |verifier: &dyn ServerCertVerifier| {
            verifier.verify_server_cert(certificate, intermediates, host, ocsp, now)
        };

        let with_few = self.for_chain(iter::once(certificate).chain(intermediates));
        if let Some(verified) = with_few.and_then(|verifier| verify(&*verifier).ok()) {
            return Ok(verified);
        }

        let system =
            self.system.get_or_init(|| rustls_platform_verifier::Verifier::new(self.provider.clone()));
        verify(system.as_ref().map_err(Error::clone)?)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// The file from which `rustls-native-certs` loads roots. Each of the two variables replaces all the usual places.
fn system_bundle() -> Option<PathBuf> {
    match (env::var_os("SSL_CERT_FILE"), env::var_os("SSL_CERT_DIR")) {
        (Some(file), _) => Some(file.into()),
        (None, None) if cfg!(target_os = "linux") => openssl_probe::probe().cert_file,
        (None, _) => None,
    }
}

/// The certificates of a PEM file that have one of these names near their beginning. Only these are decoded as a whole.
fn mentioning<'b>(
    bundle: &'b [u8],
    names: &'b [Vec<u8>],
) -> impl Iterator<Item = CertificateDer<'static>> + 'b {
    let finders = Vec::from_iter(names.iter().map(memmem::Finder::new));
    let mut head = Vec::new();

    let has_name = move |pem: &&[u8]| {
        head.clear();
        for line in pem.split(|&byte| byte == b'\n').skip(1).take(LINES_WITH_NAME) {
            _ = BASE64_STANDARD.decode_vec(line.trim_ascii(), &mut head);
        }
        finders.iter().any(|finder| finder.find(&head).is_some())
    };

    let starts = memmem::find_iter(bundle, BEGIN).filter(|&at| at == 0 || bundle[at - 1] == b'\n');
    starts.map(|at| &bundle[at..]).filter(has_name).filter_map(|pem| CertificateDer::from_pem_slice(pem).ok())
}

#[cfg(test)]
mod tests;
