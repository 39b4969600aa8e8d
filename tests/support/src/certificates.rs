//! Certificates for a server on loopback, as a managed database has them: signed by an authority that no machine knows.

use std::{fs, os::unix::fs::chown, process::Command};

use tempfile::TempDir;

use crate::postgres::owner;

/// Who may connect over TLS only: the role `app` with a password, and `client` with a certificate.
const RULES: &str =
    "hostssl all app all scram-sha-256\nhostssl all client all cert\nhost all postgres all trust\n";

/// An authority, and the certificates that it has signed for a server and a client.
pub struct Authority(TempDir);

impl Authority {
    /// A new one.
    pub fn new() -> Self {
        let folder = tempfile::Builder::new().prefix("jl-ca-").tempdir().expect("there is room for a folder");
        let authority = Authority(folder);
        fs::write(authority.path("hba"), RULES).expect("it can be written");
        fs::write(authority.path("names"), "subjectAltName=IP:127.0.0.1").expect("it can be written");
        let key = ["-newkey", "rsa:2048", "-nodes", "-keyout"];
        let run = |arguments: &[&str]| {
            let output = Command::new("openssl").args(arguments).current_dir(authority.0.path()).output();
            let output = output.expect("it comes with PostgreSQL");
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        };
        let own =
            ["authority.key", "-x509", "-days", "2", "-subj", "/CN=an authority", "-out", "authority.pem"];
        run(&[&["req"], &key[..], &own].concat());
        let signed = ["-CA", "authority.pem", "-CAkey", "authority.key", "-CAcreateserial", "-days", "2"];
        for name in ["server", "client"] {
            let (key_file, subject, file) =
                (format!("{name}.key"), format!("/CN={name}"), format!("{name}.pem"));
            run(&[&["req"], &key[..], &[&key_file, "-subj", &subject, "-out", "request"]].concat());
            run(&[&["x509", "-req"], &signed[..], &["-in", "request", "-extfile", "names", "-out", &file]]
                .concat());
        }
        // PostgreSQL refuses a key that others may read.
        if let Some((user, group)) = owner() {
            for path in ["", "hba", "server.key", "server.pem"] {
                chown(authority.0.path().join(path), Some(user), Some(group)).expect("root may do so");
            }
        }
        authority
    }

    /// The file with its own certificate, for those who trust it.
    pub fn file(&self) -> String {
        self.path("authority.pem")
    }

    /// The settings of a server that has its certificate.
    pub fn settings(&self) -> [String; 6] {
        [
            "ssl=on".to_owned(),
            "password_encryption=scram-sha-256".to_owned(),
            format!("ssl_cert_file={}", self.path("server.pem")),
            format!("ssl_key_file={}", self.path("server.key")),
            format!("ssl_ca_file={}", self.file()),
            format!("hba_file={}", self.path("hba")),
        ]
    }

    /// The path of a file, such as `client.pem` or `client.key`.
    pub fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }
}

impl Default for Authority {
    fn default() -> Self {
        Authority::new()
    }
}
