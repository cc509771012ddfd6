//! Reads the write-ahead logs of nodes (`POLLUPDATES`, from Kvrocks 2.9). A replica logs the batches of its master
//! byte for byte under the same sequence numbers, so the logs show whether two nodes have the same history.

use sha2::{Digest as _, Sha256};

use super::Kvrocks;
use crate::forks::LogComparison;
use crate::link::command;
use crate::node::{NodeAccess, NodeError};

/// How many write batches one request reads from a node's write-ahead log. A comparison of two logs makes at most
/// `PAGES` requests.
const PAGE: &str = "256";
const PAGES: usize = 40;
/// Text in the error that Kvrocks returns when asked for a sequence number beyond the end of its write-ahead log.
const BEYOND_THE_END: &str = "out of range";
/// The key `replication_id_`, in hexadecimal. A node with `use-rsid-psync` writes this key whenever it starts.
const REPLICATION_ID: &str = "7265706C69636174696F6E5F69645F";

/// One of RocksDB's write batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct WriteBatch {
    /// The sequence number of the batch's first write.
    first: u64,
    writes: u64,
    /// The batch's records, in hexadecimal.
    pub(super) records: String,
}

impl WriteBatch {
    /// Parses a batch from hexadecimal: the sequence number in 8 bytes, the count in 4 (both little-endian), then the
    /// records.
    fn parse(hex: &str) -> Option<Self> {
        let first = u64::from_str_radix(hex.get(..16)?, 16).ok()?;
        let writes = u32::from_str_radix(hex.get(16..24)?, 16).ok()?;
        Some(Self {
            first: first.swap_bytes(),
            writes: writes.swap_bytes().into(),
            records: hex.get(24..)?.to_owned(),
        })
    }

    fn end(&self) -> u64 {
        self.first.saturating_add(self.writes)
    }

    pub(super) fn covers(&self, sequence: u64) -> bool {
        (self.first..self.end()).contains(&sequence)
    }

    /// Whether a log has this batch. Writes that were made at the same moment may be logged as one batch.
    fn is_in(&self, log: &[Self]) -> bool {
        let theirs = log.iter().find(|theirs| theirs.covers(self.first));
        theirs.is_some_and(|theirs| {
            theirs.records.contains(&self.records) || self.records.starts_with(&theirs.records)
        })
    }
}

impl Kvrocks {
    /// A digest of the write-ahead log batch with this sequence number. Implements
    /// [`Engine::digest_at`](crate::Engine::digest_at).
    pub(super) async fn digest_of_batch(
        &self,
        node: &NodeAccess,
        sequence: u64,
    ) -> Result<Option<String>, NodeError> {
        let batches = match self.batches(node, sequence, "1").await {
            Err(NodeError::Refused(_)) => return Ok(None),
            batches => batches?,
        };
        let batch = batches.iter().find(|it| it.covers(sequence));
        Ok(batch.map(|it| hex::encode(&Sha256::digest(&it.records)[..16])))
    }

    /// Reads up to `most` batches of a node's log, starting at the sequence number `from`, or at the oldest batch that
    /// the log still has.
    pub(super) async fn batches(
        &self,
        node: &NodeAccess,
        from: u64,
        most: &str,
    ) -> Result<Vec<WriteBatch>, NodeError> {
        Ok(self.poll(node, from, most).await?.0)
    }

    /// Reads write batches from a Kvrocks node's log like [`Self::batches`], and also returns the node's latest
    /// sequence number.
    async fn poll(
        &self,
        node: &NodeAccess,
        from: u64,
        most: &str,
    ) -> Result<(Vec<WriteBatch>, u64), NodeError> {
        // The reply holds `next_sequence`, `latest_sequence` and `updates`, each preceded by its name.
        type Updates = (String, i64, String, u64, String, Vec<String>);
        let poll = command(&["POLLUPDATES", &from.saturating_sub(1).to_string(), "MAX", most]);
        let (.., latest, _, updates) = match self.links.ask::<Updates>(node, &poll).await {
            Err(NodeError::Refused(reason)) if reason.contains(BEYOND_THE_END) => {
                return Ok((vec![], 0));
            }
            answer => answer?,
        };
        let batches: Option<Vec<WriteBatch>> =
            updates.iter().map(|hex| WriteBatch::parse(hex)).collect();
        batches
            .map(|it| (it, latest))
            .ok_or_else(|| NodeError::InvalidReply("POLLUPDATES: a batch without a header".into()))
    }

    pub(super) async fn compare_logs(
        &self,
        master: &NodeAccess,
        replica: &NodeAccess,
        mut from: u64,
    ) -> Result<Option<LogComparison>, NodeError> {
        // Step back, in growing steps, to a sequence number at which the logs of replica and master agree.
        let (mut page, mut step) = (self.page(master, replica, from).await?, 64);
        if page.is_none() {
            return Ok(None);
        }
        while from > 1 && page.is_some_and(|page| page.missing > 0 && page.shared.is_none()) {
            (from, step) = (from.saturating_sub(step).max(1), step.saturating_mul(4));
            match self.page(master, replica, from).await? {
                Some(earlier) => page = Some(earlier),
                None => break,
            }
        }
        let (mut shared, mut missing) = (None, 0);
        for _ in 0..PAGES {
            let Some(this) = page.take() else {
                break;
            };
            if missing == 0 {
                shared = this.shared.or(shared);
            }
            missing += this.missing;
            if let Some(next) = this.next {
                page = self.page(master, replica, next).await?;
            }
        }
        Ok(match missing {
            0 => shared.map(|_| LogComparison::Contained),
            missing => Some(LogComparison::Diverged { shared, missing }),
        })
    }

    /// Compares one page of the write-ahead logs of a replica and its master, starting at `from`. `None` if a node no
    /// longer has this part of its log, or its release cannot show the log.
    async fn page(
        &self,
        master: &NodeAccess,
        replica: &NodeAccess,
        from: u64,
    ) -> Result<Option<LogPage>, NodeError> {
        // Read the replica's log first, so that every write it got from its master is in the master's log when that is
        // read.
        let compared = async {
            let (ours, latest) = self.poll(replica, from, PAGE).await?;
            let page = LogPage::of(&ours, &self.batches(master, from, PAGE).await?);
            // Stop comparing at the replica's latest sequence number. The log of a replica that is connected to its
            // master may grow as fast as it is read, so the comparison might never end.
            Ok(LogPage { next: page.next.filter(|next| *next <= latest), ..page })
        };
        match compared.await {
            Err(NodeError::Refused(_)) => Ok(None),
            page => page.map(Some),
        }
    }
}

/// The result of comparing one page of a replica's log with its master's.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct LogPage {
    /// The sequence number of the last write that replica and master share before their logs diverge.
    shared: Option<u64>,
    /// How many of the replica's writes the master lacks.
    missing: u64,
    /// The sequence number at which the next page begins; `None` if a log has ended.
    next: Option<u64>,
}

impl LogPage {
    /// Compares a page of the replica's log with a page of the master's, over the sequence numbers that both cover. If
    /// the master's log has ended, all of the replica's batches are compared.
    fn of(ours: &[WriteBatch], theirs: &[WriteBatch]) -> Self {
        let start = theirs.first().map_or(0, |batch| batch.first);
        let end = theirs.last().map_or(u64::MAX, WriteBatch::end);
        // After a full copy, the replica's log may begin later than the page that was read from the master's log.
        // Continue the comparison where the replica's log begins.
        let mut page = Self {
            next: ours.first().map(|batch| batch.first).filter(|first| *first >= end),
            ..Self::default()
        };
        for batch in ours.iter().filter(|batch| batch.first < end) {
            page.next = (!theirs.is_empty()).then(|| batch.end());
            if !batch.is_in(theirs) {
                let is_news = batch.first >= start && !batch.records.contains(REPLICATION_ID);
                page.missing += if is_news { batch.writes } else { 0 };
            } else if page.missing == 0 {
                page.shared = Some(batch.end().saturating_sub(1));
            }
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn log(first: u64, records: &[&str]) -> Vec<WriteBatch> {
        let batch = |(first, records): (u64, &&str)| WriteBatch {
            first,
            writes: 1,
            records: (*records).to_owned(),
        };
        (first..).zip(records).map(batch).collect()
    }

    #[test]
    fn a_batch_says_which_writes_it_holds() {
        let batch = WriteBatch::parse("650000000000000003000000030132").unwrap();
        assert_eq!((batch.first, batch.writes), (101, 3));
        assert_eq!(batch.records, "030132");
        assert!(batch.covers(103) && !batch.covers(104));
    }

    #[test]
    fn writes_are_missing_where_the_master_has_others_or_none() {
        let ours = log(5, &["A1", "B2", "C3"]);
        let compared = |ours: &[WriteBatch], theirs: &[WriteBatch]| {
            let page = LogPage::of(ours, theirs);
            (page.shared, page.missing, page.next)
        };
        assert_eq!(compared(&ours, &ours), (Some(7), 0, Some(8)));
        let others = log(5, &["A1", "D4", "C3"]);
        assert_eq!(compared(&ours, &others), (Some(5), 1, Some(8)));
        assert_eq!(compared(&ours, &[]), (None, 3, None), "its log has ended");
        assert_eq!(compared(&ours, &log(5, &["A1"])), (Some(5), 0, Some(6)));
        let expired = log(7, &["C3"]);
        assert_eq!(compared(&ours, &expired), (Some(7), 0, Some(8)));
        let early = log(1, &["F6"]);
        assert_eq!(compared(&ours, &early), (None, 0, Some(5)));
        let restarted = log(5, &[REPLICATION_ID]);
        assert_eq!(compared(&restarted, &ours).1, 0, "no client wrote it");
    }

    proptest! {
        #[test]
        fn no_text_breaks_the_reader_of_batches(text in "[0-9A-F+é]{0,40}") {
            if let Some(batch) = WriteBatch::parse(&text) {
                prop_assert!(text.ends_with(&batch.records) && batch.end() >= batch.first);
            }
        }
    }
}
