//! `chain.pem` has a certificate for `service.example` and its intermediate, which `root.pem` has signed. `impostor.pem` has the
//! name of that root, and another key. All are valid from 2027 to 2036.

use std::time::Duration;

use super::*;

const CHAIN: &str = include_str!("chain.pem");
const ROOT: &str = include_str!("root.pem");
const IMPOSTOR: &str = include_str!("impostor.pem");

const IN_2030: u64 = 1_900_000_000;
const IN_2040: u64 = 2_220_000_000;

/// Whether the chain is accepted with this bundle, and whether all roots of the system were loaded for that.
fn verify(bundle: &str, host: &'static str, now_s: u64) -> (bool, bool) {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bundle).unwrap();
    let verifier = LazyRoots::new(Some(file.path().to_owned()));

    let chain = Vec::from_iter(CertificateDer::pem_slice_iter(CHAIN.as_bytes()).map(Result::unwrap));
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now_s));
    let verified = verifier.verify_server_cert(&chain[0], &chain[1..], &host.try_into().unwrap(), &[], now);

    (verified.is_ok(), verifier.system.get().is_some())
}

#[test]
fn a_root_in_the_bundle_is_found_without_loading_the_others() {
    let bundles = [
        ROOT.to_owned(),
        format!("# A comment\n{IMPOSTOR}\n{ROOT}"),
        format!("-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n{ROOT}"),
        ROOT.replace('\n', "\r\n"),
    ];
    for bundle in bundles {
        assert_eq!(verify(&bundle, "service.example", IN_2030), (true, false), "{bundle}");
    }
}

#[test]
fn a_chain_that_the_bundle_does_not_prove_is_left_to_the_system() {
    let commented_out = String::from_iter(ROOT.lines().map(|line| format!("#{line}\n")));

    for (bundle, host, now_s) in [
        ("", "service.example", IN_2030),
        (IMPOSTOR, "service.example", IN_2030),
        (&commented_out, "service.example", IN_2030),
        (ROOT, "other.example", IN_2030),
        (ROOT, "service.example", IN_2040),
    ] {
        assert_eq!(verify(bundle, host, now_s), (false, true), "{host} at {now_s} with {bundle}");
    }
}
