//! Versioned JSON documents in one space of the store.

pub(crate) mod envelope;
pub(crate) mod journal;
mod race;

use portolan_store::{Consistency, Record, Revision, Space, State, Txn};
pub use portolan_types::Document;
use portolan_types::Message;

pub use crate::documents::envelope::{DocumentError, Stored, decode, encode};
pub use crate::documents::race::{Contention, LostRace, check_revision, until_settled};
use crate::member::Member;

/// Reads and writes the versioned JSON documents in one space of the store.
#[derive(Clone)]
pub struct Documents {
    member: Member,
    space: Space,
}

impl Documents {
    /// Creates a handle for reading and writing the documents in `space` of the store, through `member`.
    pub fn new(member: Member, space: Space) -> Self {
        Self { member, space }
    }

    /// A copy that reads and writes the same space through another `Member` handle.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self::new(member.clone(), self.space)
    }

    /// Changes the document at `key` on behalf of a request. `decide` gets the current document, if it exists, and
    /// commits the change. `decide` runs again if a concurrent change was committed first.
    ///
    /// # Errors
    /// Any error of `decide`, and [`DocumentError::Changed`] if the document is not at the `expected` revision. `what`
    /// names the document in that error.
    pub async fn change<D, T, E, A>(
        &self,
        key: &str,
        what: &Message,
        expected: Option<Revision>,
        decide: impl Fn(Option<Stored<D>>) -> A,
    ) -> Result<T, E>
    where
        D: Document,
        E: From<DocumentError> + LostRace,
        A: Future<Output = Result<T, E>>,
    {
        until_settled(|| async {
            let current = self.load(key, Consistency::Linearizable).await?;
            check_revision(what, expected, revision_of(&current))?;
            decide(current).await
        })
        .await
    }

    /// Reads one document.
    pub async fn load<D: Document>(
        &self,
        key: &str,
        consistency: Consistency,
    ) -> Result<Option<Stored<D>>, DocumentError> {
        let record = self.member.get(self.space, key, consistency).await?;
        record.map(|record| stored(key, &record)).transpose()
    }

    /// Reads one document like [`load`](Self::load). If `known` is still the stored version, it is copied,
    /// which costs much less than decoding.
    pub async fn load_or_copy<D: Document + Clone>(
        &self,
        key: &str,
        known: Option<&Stored<D>>,
        consistency: Consistency,
    ) -> Result<Option<Stored<D>>, DocumentError> {
        self.member.catch_up(consistency).await?;
        match known.filter(|known| known.modified == self.member.modified(self.space, key)) {
            Some(known) => Ok(Some(known.clone())),
            None => self.load(key, Consistency::Stale).await,
        }
    }

    /// Lists the keys below `prefix`, without the prefix, with their documents. Each document is decoded separately, so
    /// an unreadable one does not fail the list.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn list<D: Document>(
        &self,
        prefix: &str,
        consistency: Consistency,
    ) -> Result<Vec<(String, Result<Stored<D>, DocumentError>)>, DocumentError> {
        let state = self.member.state(consistency).await?;
        Ok(list_in(&state, self.space, prefix).collect())
    }

    /// Lists the keys below `prefix`, without the prefix. Also returns the revision of the list, from which a watch can
    /// start.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn names(
        &self,
        prefix: &str,
        consistency: Consistency,
    ) -> Result<(Vec<String>, Revision), DocumentError> {
        let state = self.member.state(consistency).await?;
        let rest = |key: &str| key.strip_prefix(prefix).unwrap_or(key).to_owned();
        let names = state.list(self.space, prefix).map(|it| rest(&it.key));
        Ok((names.collect(), state.revision()))
    }

    /// Commits a transaction, and returns its revision.
    ///
    /// # Errors
    /// Any error of the store; [`GuardFailed`](crate::Error::GuardFailed) when another change was committed first.
    pub async fn commit(&self, txn: Txn) -> Result<Revision, DocumentError> {
        Ok(self.member.txn(txn).await?.revision)
    }
}

/// Like [`Documents::list`], for a copy of the store.
pub fn list_in<'a, D: Document>(
    state: &'a State,
    space: Space,
    prefix: &'a str,
) -> impl Iterator<Item = (String, Result<Stored<D>, DocumentError>)> {
    let rows = state.range(space, prefix, "");
    rows.map(|(key, record)| (key[prefix.len()..].to_owned(), stored(&key, &record)))
}

/// The revision of a document; zero if there is none.
pub fn revision_of<D>(stored: &Option<Stored<D>>) -> Revision {
    stored.as_ref().map_or(Revision::ZERO, |it| it.modified)
}

/// Adds guarded writes and deletions of documents to a transaction.
pub trait PutDocument {
    /// Writes a document. The transaction fails unless `key` is still at the revision `read`, which is zero for a new
    /// key.
    #[must_use]
    fn put_if(self, space: Space, key: &str, read: Revision, document: &impl Document) -> Self;

    /// Deletes a document. The transaction fails unless `key` is still at the revision `read`.
    #[must_use]
    fn delete_if(self, space: Space, key: &str, read: Revision) -> Self;
}

impl PutDocument for Txn {
    fn put_if(self, space: Space, key: &str, read: Revision, document: &impl Document) -> Self {
        let guarded = self.guard(space, key, read);
        guarded.put(space, key, encode(document))
    }

    fn delete_if(self, space: Space, key: &str, read: Revision) -> Self {
        self.guard(space, key, read).delete(space, key)
    }
}

/// Writes a document in the space `system`, if its key is still at the revision `expected`.
pub fn guarded_put<D: Document>(key: &str, expected: Revision, document: &D) -> Txn {
    Txn::new().put_if(Space::System, key, expected, document)
}

pub(crate) fn stored<D: Document>(key: &str, record: &Record) -> Result<Stored<D>, DocumentError> {
    Ok(Stored {
        document: decode(key, &record.value)?,
        created: record.created,
        modified: record.modified,
    })
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Note {
        text: String,
    }

    impl Document for Note {
        const VERSION: u32 = 2;
    }

    #[test]
    fn a_document_reads_back_and_a_newer_one_names_the_daemon_to_run() {
        let note = Note { text: "n".into() };
        assert_eq!(decode::<Note>("k", &encode(&note)), Ok(note));

        let newer = br#"{"version":3,"written_by":"9.9.9","document":{"other":1}}"#;
        let error = decode::<Note>("k", newer).unwrap_err().to_string();
        assert!(error.contains("document k") && error.contains("format 3"), "{error}");
        assert!(error.contains("portolan 9.9.9 or newer"), "{error}");
        for damaged in [&b"{"[..], br#"{"version":1,"written_by":"0.1.0","document":{}}"#] {
            let error = decode::<Note>("k", damaged).unwrap_err().to_string();
            assert!(error.contains("document k") && error.contains("damaged"), "{error}");
        }
    }
}
