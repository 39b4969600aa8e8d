//! Runs a program as Function Compute does: as a process that answers HTTP requests.

use std::{
    path::Path,
    process::{Child, Command, Stdio},
};

use jointlambda_test_support::{eventually, free_address};
use reqwest::{Method, StatusCode, header::HeaderMap};

/// A process that runs until this value is dropped.
pub struct Instance {
    child: Child,
    url: String,
    http: reqwest::Client,
}

/// The process's answer.
#[derive(Debug)]
pub struct Answer {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: String,
}

impl Instance {
    /// Starts a program with these environment variables, and waits until it listens.
    ///
    /// # Panics
    /// If it does not.
    pub async fn start(program: &Path, variables: &[(String, String)]) -> Self {
        let port = free_address().port();
        let mut command = Command::new(program);
        command.env_clear().envs(variables.iter().map(|(name, value)| (name, value)));
        command.env("FC_CUSTOM_LISTEN_PORT", port.to_string()).stdin(Stdio::null());
        let child = command.spawn().expect("it starts");
        let http = reqwest::Client::new();
        let mut instance = Instance { child, url: format!("http://127.0.0.1:{port}"), http };
        eventually("the process to listen", async || {
            assert!(matches!(instance.child.try_wait(), Ok(None)), "the process has ended");
            instance.http.get(&instance.url).send().await
        })
        .await;
        instance
    }

    /// Sends a request.
    ///
    /// # Panics
    /// If there is no answer.
    pub async fn ask(&self, method: Method, path: &str, body: impl Into<reqwest::Body>) -> Answer {
        let asked = self.http.request(method, format!("{}{path}", self.url)).body(body);
        let answer = asked.send().await.expect("it answers");
        let (status, headers) = (answer.status(), answer.headers().clone());
        Answer { status, headers, body: answer.text().await.expect("it answers whole") }
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
