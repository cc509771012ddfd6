//! `portolan kv`.

mod item;
mod lock;
mod requests;
mod transfer;
mod watch;

use std::path::{Path, PathBuf};

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use portolan_api_types::kv::{self, Item, Txn, TxnComparison, TxnStep};
use portolan_kv::MAX_STEPS;
use portolan_types::{InvalidValue, Revision};
use serde_json::json;

use self::lock::Lock;
pub(crate) use self::lock::Supervisor;
use self::requests::{Pages, grant, steps};
use self::watch::Changes;
use crate::table::count;
use crate::terminal::print_data;
use crate::{ClientError, Run, Session, input};

/// The subcommands of `portolan kv`.
#[derive(Debug, Subcommand)]
pub enum KvCommand {
    /// Print a key's value; with --json also its revision
    #[command(visible_alias = "get")]
    Show {
        /// The key
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        key: String,
        /// Read the member's local copy, which works without a leader but may be stale
        #[arg(long)]
        stale: bool,
    },
    /// Set a key's value
    #[command(visible_alias = "put")]
    Set(Put),
    /// Delete a key, or all keys below a prefix
    Delete {
        /// The key; with --prefix, the beginning of the keys
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        key: String,
        /// Delete all keys that begin with KEY, 128 at a time
        #[arg(long)]
        prefix: bool,
        /// Delete only if the key has this revision
        #[arg(long, value_name = "N", conflicts_with = "prefix")]
        if_revision: Option<u64>,
    },
    /// List keys in order, as of one revision; with --json one object per line
    List {
        /// Only keys that begin with this
        prefix: Option<String>,
        /// Leave the values out
        #[arg(long)]
        keys_only: bool,
    },
    /// Print changes as they happen, until Ctrl-C; with --json one object per line
    Watch {
        /// Only keys that begin with this
        prefix: Option<String>,
        /// Begin after this revision [default: now]
        #[arg(long, value_name = "REVISION")]
        from: Option<u64>,
        /// Stop after this many changes
        #[arg(long, value_name = "N")]
        count: Option<u64>,
    },
    /// Run a transaction, {"compare":[…],"then":[…],"else":[…]}; exits with 4 if the `else` branch ran
    Txn {
        /// The transaction in JSON; `-` reads stdin
        #[arg(default_value = "-")]
        file: PathBuf,
    },
    /// Print keys and values as of one revision, one JSON object per line; keys with a lease are left out
    Export {
        /// Only keys that begin with this
        prefix: Option<String>,
    },
    /// Put the keys of an export; other keys stay
    Import {
        /// The export; `-` reads stdin
        file: PathBuf,
    },
    /// Run a command while holding a lock, and exit with its status
    Lock(Lock),
}

/// The arguments of `portolan kv put`: a key and its new value.
#[derive(Debug, Args)]
pub struct Put {
    /// The key
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    key: String,
    /// The new value, unless --file is given
    #[arg(required_unless_present = "file", allow_negative_numbers = true)]
    value: Option<String>,
    /// Take the value from a file; `-` reads stdin
    #[arg(long, conflicts_with = "value")]
    file: Option<PathBuf>,
    /// Write only if the key has this revision; with 0, only if it does not exist
    #[arg(long, value_name = "N")]
    if_revision: Option<u64>,
    /// Delete the key when this lease ends
    #[arg(long, value_name = "ID")]
    lease: Option<String>,
    /// Delete the key after this time, such as 90s
    #[arg(long, value_name = "TIME", conflicts_with = "lease", value_parser = requests::seconds)]
    ttl: Option<u64>,
}

impl Run for KvCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::Show { key, stale } => get(session, key, stale).await,
            Self::Set(put) => put.run(session).await,
            Self::Delete { key, prefix: true, .. } => delete_all(session, &key).await,
            Self::Delete { key, if_revision, .. } => {
                let step = TxnStep::Delete { key: key.as_str().into() };
                change(session, &key, if_revision, step).await
            }
            Self::List { prefix, keys_only } => {
                list(session, &prefix.unwrap_or_default(), keys_only).await
            }
            Self::Watch { prefix, from, count } => {
                let mut changes =
                    Changes::new(session, &prefix.unwrap_or_default(), from.map(Revision));
                for _ in 0..count.unwrap_or(u64::MAX) {
                    session
                        .next_line(&item::change_line(&changes.next().await?, session.json()))?;
                }
                Ok(())
            }
            Self::Txn { file } => transact(session, &file).await,
            Self::Export { prefix } => transfer::export(session, &prefix.unwrap_or_default()).await,
            Self::Import { file } => transfer::import(session, &file).await,
            Self::Lock(lock) => lock.run(session).await,
        }
    }
}

impl Run for Put {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let value = match &self.file {
            Some(file) => read(file)?,
            None => self.value.unwrap_or_default().into_bytes(),
        };
        let lease = match (self.ttl, self.lease) {
            (Some(ttl_s), _) => Some(grant(session, &self.key, ttl_s).await?),
            (None, lease) => lease
                .map(|id| id.parse())
                .transpose()
                .map_err(|InvalidValue(reason)| ClientError::Failed(reason.to_string()))?,
        };
        let step = TxnStep::put(self.key.as_str().into(), &value, lease);
        change(session, &self.key, self.if_revision, step).await
    }
}

async fn get(session: &Session, key: String, stale: bool) -> Result<(), ClientError> {
    let path = kv::value_path(&key).ok_or_else(|| {
        ClientError::Usage(format!(
            "no URL can name the key {key:?}; `portolan kv list {key}` shows it"
        ))
    })?;
    let query = if stale { "?consistency=stale" } else { "" };
    let (headers, value) = session.api.bytes(&(path + query)).await?;
    if session.json() {
        let tag = headers.get("etag").and_then(|tag| tag.to_str().ok());
        let revision = tag.and_then(|tag| tag.trim_matches('"').parse().ok());
        let revision = Revision(revision.unwrap_or_default());
        return session.show_json(&json!(Item::of(key.into(), Some(&value), revision)));
    }
    Ok(print_data(&value)?)
}

async fn change(
    session: &Session,
    key: &str,
    expected: Option<u64>,
    step: TxnStep,
) -> Result<(), ClientError> {
    let mut txn = Txn::default();
    txn.then.push(step);
    if let Some(revision) = expected {
        txn.compare.push(TxnComparison {
            key: key.into(),
            revision: Some(Revision(revision)),
            ..TxnComparison::default()
        });
        txn.otherwise.push(TxnStep::Get { key: key.into() });
    }
    let reply = session.api.call(kv::transact(&txn).about(key)).await?;
    let outcome = reply.read()?;
    let found = match &outcome.items[..] {
        _ if outcome.succeeded => {
            return session.confirm(&reply, &format!("revision {}", outcome.revision));
        }
        [Some(item)] => format!("has revision {}", item.revision),
        _ => "does not exist".to_owned(),
    };
    let reason = format!("the key {key:?} {found}; nothing was changed");
    Err(ClientError::refused(412, reason))
}

async fn list(session: &Session, prefix: &str, keys_only: bool) -> Result<(), ClientError> {
    let mut pages = Pages::new(session, prefix, keys_only);
    while let Some(items) = pages.next().await? {
        for item in items {
            session.next_line(&item::line(&item, session.json()))?;
        }
    }
    Ok(())
}

async fn delete_all(session: &Session, prefix: &str) -> Result<(), ClientError> {
    let (mut pages, mut deleted) = (Pages::new(session, prefix, true), 0);
    while let Some(items) = pages.next().await? {
        for items in items.chunks(MAX_STEPS) {
            let deletes = items.iter().map(|item| TxnStep::Delete { key: item.key.clone() });
            let delete = steps(deletes.collect()).about(&format!("{prefix}*"));
            session.api.call(delete).await?;
            deleted += items.len();
        }
    }
    match session.json() {
        true => session.show_json(&json!({"deleted": deleted})),
        false => session.line(&format!("deleted {}", count(deleted, "key"))),
    }
}

async fn transact(session: &Session, file: &Path) -> Result<(), ClientError> {
    let reply = session.api.call(kv::transact(&input::json(file)?)).await?;
    session.show_json(reply.json())?;
    match reply.read()?.succeeded {
        true => Ok(()),
        false => Err(ClientError::refused(
            412,
            "a comparison does not hold, so `else` was taken".to_owned(),
        )),
    }
}

fn read(file: &Path) -> Result<Vec<u8>, ClientError> {
    let read = portolan_types::text::read_at_most(input::open(file)?, 64 << 20, "a value");
    read.map_err(input::unreadable(file))
}
