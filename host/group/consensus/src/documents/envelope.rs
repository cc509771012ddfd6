//! Encodes and decodes versioned JSON documents.
//!
//! The stored text names the document's format and the version of the daemon that wrote it. An older daemon
//! can then say which version is needed, instead of misreading the document.

use bytes::Bytes;
use portolan_store::Revision;
use portolan_types::messages::json::keeping_ids;
use portolan_types::{Document, ErrorKind, Message, ToMessage, message};
use serde::{Deserialize, Serialize};

use crate::error::Error;

/// Why a document cannot be read or written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum DocumentError {
    /// The document is in the store, but cannot be decoded.
    #[error("the document {key} in the store {message}")]
    #[message("dns-document-in-store")]
    Unreadable {
        key: String,
        /// What is wrong with the document, and what to do about it.
        message: Message,
    },
    /// The request expected a certain revision of the document, but the stored revision is different.
    #[error("{0}")]
    Changed(Message),
    /// The store refused or did not answer.
    #[error(transparent)]
    Store(#[from] Error),
}

impl DocumentError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Unreadable { .. } => ErrorKind::Internal,
            Self::Changed(_) => ErrorKind::Precondition,
            Self::Store(_) => ErrorKind::Store,
        }
    }
}

/// A decoded document, with its revisions in the store.
#[derive(Debug, Clone)]
pub struct Stored<D> {
    pub document: D,
    /// The revision at which the document was created.
    pub created: Revision,
    /// The revision at which the document was last written. A transaction's guard compares this.
    pub modified: Revision,
}

#[derive(Serialize)]
struct Envelope<'a, D> {
    version: u32,
    /// The version of the daemon that wrote the document, which an older daemon names in its error.
    written_by: &'a str,
    document: &'a D,
}

#[derive(Deserialize)]
struct EnvelopeHeader {
    version: u32,
    written_by: String,
}

#[derive(Deserialize)]
struct OwnedEnvelope<D> {
    version: u32,
    document: D,
}

/// Encodes a document as JSON for the store, together with its format version.
pub fn encode<D: Document>(document: &D) -> Bytes {
    let envelope =
        Envelope { version: D::VERSION, written_by: env!("CARGO_PKG_VERSION"), document };
    let mut text = Vec::with_capacity(4 << 10);
    // Documents are plain structs with string keys: serde_json cannot fail on them.
    let _ = keeping_ids(|| serde_json::to_writer(&mut text, &envelope));
    // Copy the text to drop the buffer's spare capacity, which the store would keep in memory.
    Bytes::copy_from_slice(&text)
}

/// Decodes a stored document. `key` is only used in the error.
///
/// # Errors
/// [`DocumentError::Unreadable`] when the document is damaged or of a newer format than this daemon reads.
pub fn decode<D: Document>(key: &str, text: &[u8]) -> Result<D, DocumentError> {
    let fail = |message: Message| DocumentError::Unreadable { key: key.to_owned(), message };
    let damaged =
        |error: serde_json::Error| fail(message!("group-is-damaged", "is damaged: {error}"));
    // Nearly always, one pass decodes the document. If it fails, decode the header alone to find out why.
    if let Ok(Ok(whole)) = str::from_utf8(text).map(serde_json::from_str::<OwnedEnvelope<D>>)
        && whole.version <= D::VERSION
    {
        return Ok(whole.document);
    }
    let head: EnvelopeHeader = serde_json::from_slice(text).map_err(damaged)?;
    if head.version > D::VERSION {
        return Err(fail(message!(
            "group-format-daemon-reads-formats-up",
            "has format {version}, and this daemon ({env}) reads formats up to {other_version}: run portolan {written_by} or newer \
             here",
            version = head.version,
            env = env!("CARGO_PKG_VERSION"),
            other_version = D::VERSION,
            written_by = head.written_by
        )));
    }
    let text = str::from_utf8(text)
        .map_err(|error| fail(message!("group-is-damaged", "is damaged: {error}")))?;
    let whole: OwnedEnvelope<D> = serde_json::from_str(text).map_err(damaged)?;
    Ok(whole.document)
}
