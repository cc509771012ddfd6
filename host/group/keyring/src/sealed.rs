//! Documents with secrets that the cluster key has sealed.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use portolan_consensus::documents::{Document, DocumentError, decode, encode};
use portolan_consensus::{ClusterKey, Space};
use portolan_types::{Message, ToMessage as _};

/// A document with sealed secrets.
pub trait Sealed: Document {
    /// The store space that has the documents of this type.
    const SPACE: Space;
    /// The key prefix of the documents of this type, or the whole key if there is only one document.
    const PREFIX: &'static str;

    /// Passes each secret of the document to [`Secrets::visit`]. `name` is the document's store key without `PREFIX`.
    fn visit(&mut self, name: &str, secrets: &mut Secrets<'_>);
}

/// Describes where the documents of one type with sealed secrets are stored, and how to visit their secrets.
#[derive(Debug, Clone, Copy)]
pub struct SealedDocuments {
    pub(crate) space: Space,
    pub(crate) prefix: &'static str,
    visit: Visit,
}

/// A function that walks through the secrets in one stored document, given the document's key and content. It returns
/// the new content if that has changed.
type Visit = fn(&str, &[u8], &mut Secrets<'_>) -> Result<Option<Bytes>, DocumentError>;

impl SealedDocuments {
    /// Describes where documents of the type `D` are stored, and how to reach the encrypted secrets in them.
    pub const fn of<D: Sealed>() -> Self {
        Self { space: D::SPACE, prefix: D::PREFIX, visit: visit::<D> }
    }
}

fn visit<D: Sealed>(
    key: &str,
    text: &[u8],
    secrets: &mut Secrets<'_>,
) -> Result<Option<Bytes>, DocumentError> {
    let mut document: D = decode(key, text)?;
    let before = secrets.outdated;
    document.visit(key.strip_prefix(D::PREFIX).unwrap_or(key), secrets);
    Ok((secrets.outdated > before).then(|| encode(&document)))
}

/// A visitor that counts sealed secrets, and re-encrypts those that an older key has sealed.
#[derive(Debug)]
pub struct Secrets<'a> {
    key: &'a ClusterKey,
    /// How many secrets were visited.
    pub total: usize,
    /// How many of the visited secrets an older key had sealed.
    pub outdated: usize,
    /// Descriptions of the secrets that none of the keys can decrypt.
    pub locked: Vec<Message>,
}

impl<'a> Secrets<'a> {
    /// Creates a visitor that checks stored secrets, and re-encrypts outdated ones, with these cluster keys.
    pub fn new(key: &'a ClusterKey) -> Self {
        Self { key, total: 0, outdated: 0, locked: Vec::new() }
    }

    /// Checks one encrypted secret: counts it, lists it as locked if it cannot be decrypted, and re-encrypts it in
    /// place if it uses an older key. `sealed` is the base64 of what [`ClusterKey::seal`] returned for `context`.
    /// `name` describes the secret, such as `the password of node a:1`.
    pub fn visit(&mut self, name: impl FnOnce() -> Message, context: &str, sealed: &mut String) {
        self.total += 1;
        let bytes = BASE64.decode(sealed.as_bytes()).unwrap_or_default();
        match self.key.open(context, &bytes) {
            Err(_) => self.locked.push(name()),
            Ok(_) if self.key.has_sealed(&bytes) => {}
            Ok(plain) => {
                self.outdated += 1;
                *sealed = BASE64.encode(self.key.seal(context, &plain));
            }
        }
    }

    /// Visits the encrypted secrets in one row of the store, if the row is of a kind listed in `documents`. Returns the
    /// row's new text if the visit has changed it.
    pub fn visit_row(
        &mut self,
        documents: &[SealedDocuments],
        (space, key): (Space, &str),
        text: &[u8],
    ) -> Option<Bytes> {
        let is_in = |it: &&SealedDocuments| it.space == space && key.starts_with(it.prefix);
        let documents = documents.iter().find(is_in)?;
        match (documents.visit)(key, text, self) {
            Ok(changed) => changed,
            // Count an unreadable document among the secrets that cannot be decrypted, because any secrets in it are
            // unusable.
            Err(error) => {
                self.locked.push(error.to_message());
                None
            }
        }
    }
}
