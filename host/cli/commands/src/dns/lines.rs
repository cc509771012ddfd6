//! `portolan dns line`: manages the lists of networks that map client addresses to ISP lines, and looks up the line of
//! a client.

mod import;
mod text;

use std::net::IpAddr;
use std::time::Duration;

use clap::Subcommand;
use portolan_api_types::line_sources::{self, LineSourceResource};
use portolan_api_types::resource::{NoOptions, Resource as _};

use self::import::ImportLines;
use crate::resource::{self, SetArguments};
use crate::{ClientError, Run, Session};

/// How often a command asks whether a download has ended.
const POLL: Duration = Duration::from_millis(200);

/// The subcommands of `portolan dns line`.
#[derive(Debug, Subcommand)]
pub enum LineCommand {
    /// Import networks from files, or on a schedule from a URL: lists, ip2region's text, APNIC's delegated file, MMDB
    Import(Box<ImportLines>),
    /// Show all line sources, in order of priority
    List,
    /// Show a line source
    Show {
        /// The name of the line source
        name: String,
    },
    /// Show which ISP line a client's address belongs to, and which source decides that
    Lookup {
        /// The client's address
        address: IpAddr,
    },
    /// Change the priority of a line source
    Set {
        /// The source
        name: String,
        /// The new priority; where sources overlap, the lowest number wins
        #[arg(long, value_name = "NUMBER")]
        priority: u32,
    },
    /// Download a line source now, and wait for the result
    Download {
        /// The name of the line source
        name: String,
    },
    /// Activate a download that was held back for review
    Accept {
        /// The line source
        name: String,
    },
    /// Discard a download that was held back for review
    Discard {
        /// The name of the line source
        name: String,
    },
    /// Delete a line source with its networks
    Delete {
        /// The source
        name: String,
    },
}

impl Run for LineCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::Import(import) => import.run(session).await,
            Self::List => resource::list::<LineSourceResource>(session, text::sources_table).await,
            Self::Show { name } => resource::show::<LineSourceResource>(session, &name).await,
            Self::Lookup { address } => {
                let explain = |lookup| text::explanation(&lookup, session.width());
                session.query(line_sources::lookup(address), explain).await
            }
            Self::Set { name, priority } => {
                // Check first that the named list of networks exists, because `set` would create a new list for a
                // misspelt name.
                session.fetch(LineSourceResource::get(&name)).await?;
                let given = SetArguments {
                    file: None,
                    changes: resource::given([("priority", Some(priority.into()))]),
                    flags: "--priority",
                };
                resource::set::<LineSourceResource>(session, &name, given, NoOptions {}).await
            }
            Self::Download { name } => download(session, &name).await,
            Self::Accept { name } => {
                let summary = |source| text::summary(&source);
                session.query(line_sources::accept(&name), summary).await
            }
            Self::Discard { name } => {
                let done = format!("the held download of {name} is discarded");
                session.change(line_sources::discard(&name), &done).await
            }
            Self::Delete { name } => {
                resource::delete::<LineSourceResource>(session, &name, NoOptions {}).await
            }
        }
    }
}

async fn download(session: &Session, name: &str) -> Result<(), ClientError> {
    session.fetch(line_sources::download(name)).await?;
    await_download(session, name).await
}

/// Waits for the Raft leader to download a list that maps networks to ISP lines, and prints the result. Fails if the
/// download fails or needs the operator's review.
async fn await_download(session: &Session, name: &str) -> Result<(), ClientError> {
    loop {
        let reply = session.api.call(LineSourceResource::get(name)).await?;
        let source = reply.read()?;
        match (source.status.downloading, &source.status.trouble) {
            (true, _) => tokio::time::sleep(POLL).await,
            (false, Some(trouble)) => return Err(ClientError::Failed(trouble.to_string())),
            (false, None) => return session.confirm(&reply, &text::summary(&source)),
        }
    }
}
