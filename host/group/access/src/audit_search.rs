//! Searches the audit log for a text, from the newest entry backwards.

use portolan_consensus::{Consistency, Space};

use crate::access::Access;
use crate::audit::{AuditEntry, AuditPage, PREFIX, read};
use crate::error::AccessError;

impl Access {
    /// Finds the latest entries before the id `before` that contain every word of `find`, ignoring case. Returns them
    /// oldest first.
    ///
    /// # Errors
    /// If the store does not answer.
    pub async fn search_audit(
        &self,
        find: &str,
        before: Option<&str>,
        limit: usize,
    ) -> Result<AuditPage, AccessError> {
        let state = self.member.state(Consistency::Linearizable).await?;
        let mut all: Vec<_> = state.range(Space::System, PREFIX, "").collect();
        let is_earlier = |key: &str| before.is_none_or(|id| &key[PREFIX.len()..] < id);
        let later = all.split_off(all.partition_point(|(key, _)| is_earlier(key)));
        let find = find.to_lowercase();
        let words: Vec<&str> = find.split_whitespace().collect();
        let found = all.iter().rev().filter_map(|(key, record)| {
            // Prefilter on the stored JSON text, because parsing takes most of the time. Words with characters that
            // JSON escapes cannot be prefiltered.
            let stored = String::from_utf8_lossy(&record.value).to_lowercase();
            let may_have = |word: &&str| word.contains(['"', '\\']) || stored.contains(word);
            let entry = words.iter().all(may_have).then(|| read(key, record))??;
            let text = searched_text(&entry);
            words.iter().all(|it| text.contains(it)).then_some(entry)
        });
        let mut entries: Vec<_> = found.take(limit).collect();
        entries.reverse();
        let more = !later.is_empty();
        Ok(AuditPage { entries, more })
    }
}

/// The text of an entry that a search looks at, in lower case: every visible field except the time.
fn searched_text(entry: &AuditEntry) -> String {
    let parts = [
        Some(format!("{} {} {}", entry.who, entry.role, entry.status)),
        Some(format!("{} {}", entry.method, entry.path)),
        entry.address.map(|address| address.to_string()),
        entry.query.clone(),
        entry.note.clone(),
        entry.code.clone(),
        entry.summary(),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    parts.join(" ").to_lowercase()
}
