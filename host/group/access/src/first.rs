//! The first administrator's token. `portolan init` generates it before there is a store, so its hash is kept in a file
//! in the data directory until the group has a leader.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use portolan_consensus::documents::{Document, DocumentError, encode};
use portolan_consensus::files::write_atomically;
use portolan_consensus::{Error as StoreError, Revision, Space, Txn};
use portolan_types::now_ms;
use serde::{Deserialize, Serialize};

use crate::access::Access;
use crate::cache::{FIRST, TOKENS};
use crate::error::AccessError;
use crate::holder::{Credential, Holder};
use crate::token::{Token, TokenHash};

const FILE: &str = "first-token.json";
/// The name under which the first administrator's token is stored.
const NAME: &str = "admin";

/// The content of the file that keeps the hash of the first administrator's token until it is moved into the Raft
/// store.
#[derive(Debug, Serialize, Deserialize)]
pub struct FirstToken {
    token: TokenHash,
    /// When the token was created, in milliseconds since 1970.
    created_ms: u64,
}

/// A marker that the first administrator's token was moved from its file into the store. It remains after the token is
/// revoked, so that a file left by a crash cannot restore the token.
#[derive(Serialize, Deserialize)]
struct FirstTokenMark {
    at_ms: u64,
}

impl Document for FirstTokenMark {}

impl FirstToken {
    /// Generates the first administrator's token, and writes its hash to the data directory.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn leave_in(data: &Path) -> io::Result<Token> {
        let token = Token::random();
        let waiting = Self { token: token.hash(), created_ms: now_ms() };
        write_atomically(&path(data), &serde_json::to_vec(&waiting)?, 0o600)?;
        Ok(token)
    }

    fn read(data: &Path) -> io::Result<Option<Self>> {
        match std::fs::read(path(data)) {
            Ok(text) => Ok(Some(serde_json::from_slice(&text)?)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }
}

fn path(data: &Path) -> PathBuf {
    data.join(FILE)
}

impl Access {
    /// Moves the first administrator's token from its file into the store, if the file exists.
    pub(crate) async fn take_first_token(&self) -> Result<(), AccessError> {
        let first = match FirstToken::read(&self.data) {
            Ok(Some(first)) => first,
            Ok(None) => return Ok(()),
            Err(error) => {
                let file = path(&self.data);
                tracing::error!(
                    %error, file = %file.display(),
                    "the first administrator's token cannot be read; set access.admin_token_file to get in"
                );
                return Ok(());
            }
        };
        let holder = Holder {
            credential: Credential::Token(first.token),
            role: "admin".to_owned(),
            created_ms: first.created_ms,
            created_by: "portolan init".to_owned(),
            expires_ms: None,
        };
        let key = format!("{TOKENS}{NAME}");
        let taken = FirstTokenMark { at_ms: now_ms() };
        let txn = Txn::new()
            .guard(Space::System, FIRST, Revision::ZERO)
            .guard(Space::System, key.as_str(), Revision::ZERO)
            .put(Space::System, key, encode(&holder))
            .put(Space::System, FIRST, encode(&taken));
        match self.documents.commit(txn).await {
            Ok(_) => tracing::info!("the group has its first administrator"),
            // The first administrator's token is already in the store. A crash kept its file from being deleted.
            Err(DocumentError::Store(StoreError::GuardFailed { key, .. })) if *key == *FIRST => {}
            Err(DocumentError::Store(StoreError::GuardFailed { .. })) => tracing::warn!(
                "there is a token {NAME} already: the one that `portolan init` printed is not valid"
            ),
            Err(error) => return Err(error.into()),
        }
        if let Err(error) = std::fs::remove_file(path(&self.data)) {
            tracing::warn!(%error, "the file of the first administrator's token was not deleted");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_contains_only_the_hash_of_the_token() {
        let home = tempfile::tempdir().unwrap();
        assert!(FirstToken::read(home.path()).unwrap().is_none());
        let token = FirstToken::leave_in(home.path()).unwrap();
        let text = std::fs::read_to_string(path(home.path())).unwrap();
        assert!(!text.contains(token.expose()), "{text}");
        let read = FirstToken::read(home.path()).unwrap().unwrap();
        assert_eq!(read.token, token.hash());
    }
}
