//! Maps failed statements to the runtime's errors: whether the statement may have been done, and whether to
//! retry it. This module sends no statements.

use std::{error::Error as _, io};

use jointlambda_runtime::{
    backend::{Invoked, StoreError},
    error::chain,
};
use tokio_postgres::error::{DbError, SqlState};

/// The reason why a statement has no answer.
#[derive(Debug)]
pub(crate) enum StatementError {
    /// No connection was free in time, so nothing was sent.
    Busy,
    /// No connection could be opened, so nothing was sent.
    NotConnected(tokio_postgres::Error),
    /// A server did not answer a new connection in time.
    Hangs,
    /// The server has restarted since the request was made, so nothing was done.
    Restarted,
    /// TLS cannot be set up in this process.
    NoTls(String),
    /// The server is a standby, which accepts no writes.
    Standby,
    /// The statement was sent, and failed.
    Failed(tokio_postgres::Error),
    /// There was no answer in time.
    Silent,
}

const STANDBY: &str =
    "the server is a standby, which takes no writes: name the primary in `database`, or both";
pub(crate) const READ_ONLY: &str = "PostgreSQL is read-only";
pub(crate) const DISK_FULL: &str = "the disk of PostgreSQL is full";
const NO_SCHEMA: &str = "start a worker whose role may create the schema, or run `schema.sql` as its owner";

const OTHER_AUTHORITY: &str = "download the database's CA certificates from its provider, and name the file in the URL, as \
                               `?sslrootcert=FILE`, or put them into PGSSLROOTCERT";
const OTHER_HOST: &str = "use the host name that the certificate has, with `hostaddr` for its address; or, if the authority in \
                          `sslrootcert` signs only for this database, as on Cloud SQL, write `sslmode=verify-ca`";
const NO_TLS: &str = "turn on `ssl` there; if others cannot listen, put the URL with `?sslmode=disable` into \
                      JOINTLAMBDA_DATABASE_ and the cloud's name";

impl StatementError {
    /// Whether the server, the database or the role may have no further connection.
    pub(crate) fn is_one_too_many(&self) -> bool {
        matches!(self, StatementError::NotConnected(error) if error.code() == Some(&SqlState::TOO_MANY_CONNECTIONS))
    }

    fn database_error(&self) -> Option<&DbError> {
        match self {
            StatementError::NotConnected(error) | StatementError::Failed(error) => error.as_db_error(),
            _ => None,
        }
    }

    /// Whether it has waited for a lock in vain.
    pub(crate) fn is_locked(&self) -> bool {
        self.database_error().is_some_and(|error| *error.code() == SqlState::LOCK_NOT_AVAILABLE)
    }

    /// Why the server takes no writes, if that is the reason.
    pub(crate) fn why_unwritable(&self) -> Option<&'static str> {
        match *self.database_error()?.code() {
            SqlState::DISK_FULL => Some(DISK_FULL),
            SqlState::READ_ONLY_SQL_TRANSACTION => Some(READ_ONLY),
            _ => None,
        }
    }

    /// Whether the connection can be used for another statement.
    pub(crate) fn keeps_connection(&self) -> bool {
        let StatementError::Failed(error) = self else { return false };
        // If a cached plan no longer fits the tables, a new connection prepares the statement again.
        let is_over = |code: &SqlState| {
            code.code().starts_with("08")
                || code.code().starts_with("57P")
                || [SqlState::READ_ONLY_SQL_TRANSACTION, SqlState::FEATURE_NOT_SUPPORTED].contains(code)
                || *code == SqlState::INVALID_SQL_STATEMENT_NAME
        };
        error.code().is_some_and(|code| !is_over(code))
    }
}

impl From<tokio_postgres::Error> for StatementError {
    fn from(error: tokio_postgres::Error) -> Self {
        StatementError::Failed(error)
    }
}

impl From<StatementError> for StoreError {
    fn from(trouble: StatementError) -> Self {
        let said = trouble.database_error().map(|error| (error.code().clone(), text(error)));
        let was_sent = matches!(trouble, StatementError::Failed(_));
        match (trouble, said) {
            (StatementError::Busy, _) => StoreError::Throttled,
            (StatementError::Hangs, _) => StoreError::Unavailable(
                "failed to connect to PostgreSQL: the server does not respond".to_owned(),
            ),
            (StatementError::Restarted, _) => StoreError::Unavailable("PostgreSQL has restarted".to_owned()),
            (StatementError::NoTls(why), _) => StoreError::Denied(why),
            (StatementError::Standby, _) => StoreError::Unavailable(STANDBY.to_owned()),
            (StatementError::Silent, _) => {
                StoreError::Unknown("PostgreSQL did not respond in time".to_owned())
            }
            (StatementError::NotConnected(error), None) => {
                let why = format!("failed to connect to PostgreSQL: {}", chain(&error));
                StoreError::Unavailable(match hint(&error, &why) {
                    Some(hint) => format!("{why}; {hint}"),
                    None => why,
                })
            }
            (StatementError::Failed(error), None) => {
                StoreError::Unknown(format!("the connection to PostgreSQL broke: {}", chain(&error)))
            }
            (_, Some((code, said))) => of_code(&code, said, was_sent),
        }
    }
}

/// What helps where a connection cannot be encrypted.
fn hint(error: &tokio_postgres::Error, why: &str) -> Option<&'static str> {
    let of_handshake = error.source().and_then(|cause| cause.downcast_ref::<io::Error>()?.get_ref());
    match of_handshake.and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(
            rustls::CertificateError::UnknownIssuer | rustls::CertificateError::BadSignature,
        )) => Some(OTHER_AUTHORITY),
        Some(rustls::Error::InvalidCertificate(
            rustls::CertificateError::NotValidForName
            | rustls::CertificateError::NotValidForNameContext { .. },
        )) => Some(OTHER_HOST),
        // It has no type of its own.
        _ => why.contains("server does not support TLS").then_some(NO_TLS),
    }
}

/// What a SQLSTATE means. The classes are those of "PostgreSQL Error Codes" in its documentation.
fn of_code(code: &SqlState, said: String, was_sent: bool) -> StoreError {
    match code.code() {
        "25006" => StoreError::Unavailable(format!("{READ_ONLY}: {said}")),
        "53100" => StoreError::Unavailable(format!("{DISK_FULL}: {said}")),
        // The server or an administrator ended the connection.
        "57P01" | "57P02" | "57P03" | "57P05" if !was_sent => StoreError::Unavailable(said),
        word if word.starts_with("57P") || word.starts_with("08") => StoreError::Unknown(said),
        // Too many connections, no memory, cancelled, or blocked by a lock or another transaction. In all these
        // cases nothing was done.
        "53000" | "53200" | "53300" | "57014" | "55P03" | "40001" | "40P01" => {
            tracing::warn!(code = code.code(), said, "PostgreSQL cannot do it now");
            StoreError::Throttled
        }
        // A prepared statement no longer fits the tables, or a pooler has lost it.
        "0A000" | "26000" => StoreError::Unknown(said),
        "3F000" | "42P01" | "42703" | "42883" => StoreError::Denied(format!("{said}: {NO_SCHEMA}")),
        "42501" => StoreError::Denied(format!(
            "{said}: grant the role what the comment in `schema.sql` says, or name another role in `database`"
        )),
        "28000" | "28P01" => StoreError::Denied(format!(
            "{said}: set PGPASSWORD or PGPASSFILE, or correct the password in the variable that holds this URL"
        )),
        "3D000" => StoreError::Denied(format!("{said}: create it, as with `createdb`")),
        word => StoreError::Denied(format!("{said} ({word})")),
    }
}

/// The server's own words.
fn text(error: &DbError) -> String {
    match error.detail() {
        Some(detail) => format!("{} ({detail})", error.message()),
        None => error.message().to_owned(),
    }
}

/// The result of an invocation that failed with this error.
pub(crate) fn invoked(error: StoreError) -> Invoked {
    match error {
        StoreError::Throttled => Invoked::Throttled,
        StoreError::Unavailable(why) => Invoked::Unavailable(why),
        StoreError::Unknown(why) => Invoked::Unknown(why),
        StoreError::TooLarge { .. } => Invoked::Rejected(error.to_string()),
        other => Invoked::Denied(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_says_whether_anything_may_have_been_done() {
        let of = |code: &str, was_sent| of_code(&SqlState::from_code(code), "x".to_owned(), was_sent);
        for code in ["53300", "57014", "40001", "40P01", "55P03"] {
            assert!(matches!(of(code, true), StoreError::Throttled), "{code}");
        }
        for code in ["08006", "57P01", "57P02"] {
            assert!(matches!(of(code, true), StoreError::Unknown(_)), "{code}");
        }
        for code in ["57P01", "57P03"] {
            assert!(matches!(of(code, false), StoreError::Unavailable(_)), "{code}");
        }
        for code in ["25006", "53100"] {
            assert!(matches!(of(code, true), StoreError::Unavailable(_)), "{code}");
        }
        for (code, hint) in
            [("42P01", "schema.sql"), ("42501", "grant"), ("28P01", "PGPASSWORD"), ("22012", "22012")]
        {
            let error = of(code, true).to_string();
            assert!(error.contains(hint), "{error}");
        }
    }
}
