//! Decides which requests are answered. The pages can cancel runs, and every other page in the same browser
//! can send requests to loopback. So a request needs:
//!
//! - the cookie that the address with the token has set: `HttpOnly`, `SameSite=Strict`;
//! - a `Host` that is this server, and not another name that points to 127.0.0.1;
//! - to change anything, an `Origin` that is this server, and a second token that only its forms have.
//!
//! The answers forbid the browser to load or run anything from elsewhere, to show the pages in a frame, and
//! to cache them. Run keys, tags, errors and values are escaped.
//!
//! Another user of the machine can reach the port, but gets nothing without the token. Anyone who can read the
//! terminal can read the token.

use std::{io, sync::Arc};

use axum::{
    extract::{Query, Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse as _, Redirect, Response},
};
use serde::Deserialize;
use subtle::ConstantTimeEq as _;

use crate::web::Refusal;

/// The content security policy of the pages.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
                      connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

/// The secrets of one server.
pub(crate) struct Session {
    port: u16,
    token: String,
    /// The token that its forms send back.
    pub(crate) form: String,
}

impl Session {
    pub(crate) fn new(port: u16) -> io::Result<Self> {
        let secret = || {
            let mut bytes = [0; 16];
            getrandom::fill(&mut bytes).map_err(io::Error::other)?;
            Ok::<_, io::Error>(hex::encode(bytes))
        };
        let is_strong =
            |token: &String| token.len() >= 32 && token.bytes().all(|byte| byte.is_ascii_hexdigit());
        #[expect(
            clippy::disallowed_methods,
            reason = "a flag would show the token to other users of the machine"
        )]
        let given = std::env::var(jointlambda_providers::deployed::UI_TOKEN).ok().filter(is_strong);
        Ok(Session { port, token: given.map_or_else(secret, Ok)?, form: secret()? })
    }

    /// The address to open in a browser.
    pub(crate) fn address(&self) -> String {
        format!("http://127.0.0.1:{}/?token={}", self.port, self.token)
    }

    /// All ports of a host share cookies, so the name contains the port.
    fn cookie(&self) -> String {
        format!("jointlambda-{}", self.port)
    }

    fn is_here(&self, host: &str) -> bool {
        ["127.0.0.1", "localhost"].iter().any(|name| host == format!("{name}:{}", self.port))
    }

    fn knows(&self, headers: &HeaderMap) -> bool {
        let name = self.cookie();
        let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
        let mut pairs =
            cookies.flat_map(|cookies| cookies.split(';')).filter_map(|pair| pair.trim().split_once('='));
        pairs.any(|(of, token)| of == name && is_same(token, &self.token))
    }

    /// Checks that a form of this server has sent this token.
    pub(crate) fn check_form(&self, form: &str) -> Result<(), Refusal> {
        let why = "This form did not come from this server. Go back, and reload the page.";
        if is_same(form, &self.form) { Ok(()) } else { Err(Refusal(StatusCode::FORBIDDEN, why.to_owned())) }
    }
}

fn is_same(given: &str, secret: &str) -> bool {
    given.as_bytes().ct_eq(secret.as_bytes()).into()
}

#[derive(Deserialize)]
struct Opened {
    token: Option<String>,
}

/// Answers a request, or refuses it.
pub(crate) async fn check(State(session): State<Arc<Session>>, request: Request, next: Next) -> Response {
    let mut response = match admit(&session, &request) {
        Ok(Some(first)) => first,
        Ok(None) => next.run(request).await,
        Err(refusal) => refusal.into_response(),
    };
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-store"),
        // With `no-referrer`, browsers would leave out the `Origin` of this server's forms.
        (header::REFERRER_POLICY, "same-origin"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        (header::HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Checks a request. `Some` is the answer to a browser that opens the address with the token.
fn admit(session: &Session, request: &Request) -> Result<Option<Response>, Refusal> {
    let refused = |why: &str| Refusal(StatusCode::FORBIDDEN, why.to_owned());
    let headers = request.headers();
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    if !text(header::HOST).is_some_and(|host| session.is_here(host)) {
        return Err(refused("This server accepts only the hosts 127.0.0.1 and localhost."));
    }
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    let origin = text(header::ORIGIN).and_then(|origin| origin.strip_prefix("http://"));
    if !is_read && !origin.is_some_and(|host| session.is_here(host)) {
        return Err(refused("The request comes from another page."));
    }
    let opened = Query::<Opened>::try_from_uri(request.uri()).ok().and_then(|Query(opened)| opened.token);
    if is_read && opened.is_some_and(|token| is_same(&token, &session.token)) {
        let cookie = format!("{}={}; Path=/; HttpOnly; SameSite=Strict", session.cookie(), session.token);
        // Redirect, so that the token does not stay in the address bar.
        return Ok(Some(([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response()));
    }
    if !session.knows(headers) {
        return Err(Refusal(
            StatusCode::UNAUTHORIZED,
            "Open the URL that the CLI has printed, because that URL contains the token.".to_owned(),
        ));
    }
    Ok(None)
}
