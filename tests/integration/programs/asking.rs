//! A program whose workflow waits for somebody outside, for the tests of the command line.

use std::{fs, path::PathBuf};

use jointlambda::prelude::*;

/// What is answered.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reply {
    pub(crate) by: String,
    pub(crate) yes: bool,
}

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    /// Asks, and waits for a day after a no.
    #[workflow]
    pub async fn asking(file: PathBuf) -> String {
        let (ticket, reply) = callback::<Reply>();
        send(file, ticket).await;
        let reply = reply.await;
        if !reply.yes {
            sleep("1 day").await;
        }
        close(reply).await
    }

    /// Writes the ticket to a file.
    #[function(on = AWS)]
    async fn send(file: PathBuf, ticket: Ticket) -> bool {
        fs::write(file, ticket.as_str()).is_ok()
    }

    #[function(on = AWS)]
    async fn close(reply: Reply) -> String {
        format!("{} said {}", reply.by, if reply.yes { "yes" } else { "no" })
    }
}

jointlambda::main!(Asking);

pub(crate) const MAIN: crate::Main = main;
