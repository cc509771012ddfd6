//! Lists of keys, page by page, all as of one revision.

use portolan_consensus::{Consistency, Key, Revision, Space, State};

use crate::error::KvError;
use crate::folders::{after_all, folder_of};
use crate::item::Item;
use crate::kv::Kv;

/// A page ends early when it has this many bytes.
const PAGE_BYTES: usize = 4 << 20;

/// A request for one page of a list of keys.
#[derive(Debug, Clone, Copy, Default)]
pub struct Listing<'a> {
    /// Only keys that begin with this prefix are listed.
    pub prefix: &'a str,
    /// The key at which the page starts.
    pub start: &'a str,
    /// Keys that contain this delimiter after the prefix are grouped into folders. Empty for no folders.
    pub delimiter: &'a str,
    /// The most keys and folders on the page.
    pub limit: usize,
    /// Whether the values are left out of the answer, and so do not count towards the page's size.
    pub keys_only: bool,
    /// The revision of the list's first page; `None` for the current revision.
    pub revision: Option<Revision>,
    /// The consistency with which the first page is read.
    pub consistency: Consistency,
}

/// One page of a list of keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The revision of the store that the page shows.
    pub revision: Revision,
    /// The keys on the page with their values, sorted by key.
    pub items: Vec<Item>,
    /// The folders on the page, sorted. Each ends in the delimiter.
    pub folders: Vec<String>,
    /// The first key of the next page, if there is one.
    pub next: Option<Key>,
}

impl Page {
    /// Fills the page with keys and folders. A folder costs one lookup, however many keys it has.
    fn fill(&mut self, state: &State, listing: Listing<'_>) {
        let (mut bytes, mut resume) = (0, Some(listing.start.to_owned()));
        while let Some(start) = resume.take() {
            for (key, record) in state.range(Space::User, listing.prefix, &start) {
                if self.items.len() + self.folders.len() == listing.limit || bytes >= PAGE_BYTES {
                    self.next = Some(key);
                    return;
                }
                bytes += key.len();
                if let Some(folder) = folder_of(&key, listing.prefix, listing.delimiter) {
                    self.folders.push(folder.to_owned());
                    resume = after_all(folder);
                    break;
                }
                if !listing.keys_only {
                    bytes += record.value.len();
                }
                self.items.push(Item::new(state, &key, &record));
            }
        }
    }
}

impl Kv {
    /// Reads one page.
    ///
    /// # Errors
    /// [`KvError::PageGone`] and [`KvError::Future`] for a revision that cannot be shown, and any error of the store.
    pub async fn list(&self, listing: Listing<'_>) -> Result<Page, KvError> {
        let state = match listing.revision {
            Some(revision) => self.state_at(revision, listing).await?,
            None => self.member.state(listing.consistency).await?,
        };
        let mut page = Page {
            revision: listing.revision.unwrap_or(state.revision()),
            items: Vec::new(),
            folders: Vec::new(),
            next: None,
        };
        page.fill(&state, listing);
        if page.next.is_some() && page.revision == state.revision() {
            self.pinned.keep(state);
        }
        Ok(page)
    }

    /// Returns the store's state for the next page of a key listing. `asked` is the revision at which the listing
    /// began. If this member kept no snapshot of that revision, it uses the current state. That is allowed only if the
    /// keys to list have not changed since.
    async fn state_at(&self, asked: Revision, listing: Listing<'_>) -> Result<State, KvError> {
        if let Some(state) = self.pinned.get(asked) {
            return Ok(state);
        }
        let state = self.member.state(Consistency::Linearizable).await?;
        let current = state.revision();
        if asked > current {
            return Err(KvError::Future { asked, current });
        }
        let mut since = self.member.watch(Space::User, listing.prefix, asked);
        loop {
            match since.try_next() {
                Ok(None) => return Ok(state),
                Ok(Some(change)) if change.revision > current => return Ok(state),
                Ok(Some(change)) if &*change.key < listing.start => {}
                _ => return Err(KvError::PageGone(asked)),
            }
        }
    }
}
