//! Making a backup.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{Stream, unfold};
use portolan_consensus::{Contents, Error, Key, Member, Record, Space};
use portolan_types::now_ms;
use serde::Serialize;
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::format::{
    ATTACHMENTS, END, FORMAT, HEADER, Header, NAME, ROWS, Trailer, begin, complete,
};

/// About how many bytes of rows go into one checksummed part of a backup file.
const PART_BYTES: usize = 256 << 10;
/// A backup is abandoned if its reader fetches no data for this long, because the backup's snapshot of the store stays
/// in memory until it ends.
const STALLED: Duration = Duration::from_secs(60);
/// How many finished parts of a backup may wait for the reader.
const WAITING: usize = 2;

/// A backup of all data as of one revision. It is made part by part, as the parts are taken, so it needs little
/// memory. Writes go on meanwhile.
pub struct Backup {
    header: Header,
    pub(crate) contents: Contents,
    next: Next,
    /// The space and key of the last row that was written so far.
    after: Option<(Space, Key)>,
    rows: u64,
    hash: Sha256,
    /// The attached files that still have to be written, each with the key of its rows.
    files: Vec<(Key, File)>,
}

enum Next {
    Header,
    Rows,
    Nothing,
}

impl Backup {
    /// Begins a backup that has everything that was acknowledged before this call.
    ///
    /// # Errors
    /// If the group has no leader, or this daemon is a standby.
    pub async fn of(member: &Member) -> Result<Self, Error> {
        let contents = member.contents().await?;
        let rows = Space::ALL.map(|space| (space, contents.keys(space)));
        let header = Header {
            group: member.group_id().unwrap_or_default(),
            revision: contents.revision(),
            at_ms: now_ms(),
            written_by: env!("CARGO_PKG_VERSION").to_owned(),
            rows: rows.into(),
            keys: member.cluster_key().map_or_else(Vec::new, |key| key.ids()),
        };
        Ok(Self {
            header,
            contents,
            next: Next::Header,
            after: None,
            rows: 0,
            hash: Sha256::new(),
            files: Vec::new(),
        })
    }

    /// Attaches the files at `paths`, and skips any that cannot be read. An incomplete backup is better than none, and
    /// `restore` names the missing files.
    pub(crate) fn with_files(self, paths: Vec<PathBuf>) -> Self {
        let open = |path: PathBuf| {
            let file = File::open(&path);
            if let Err(error) = &file
                && error.kind() != io::ErrorKind::NotFound
            {
                let file = path.display();
                tracing::warn!(%error, %file, "the backup lacks a file that cannot be read");
            }
            Some((format!("{ATTACHMENTS}{}", path.file_name()?.display()).into(), file.ok()?))
        };
        Self { files: paths.into_iter().filter_map(open).collect(), ..self }
    }

    pub(crate) fn estimated_bytes(&self) -> u64 {
        self.contents.state().live_bytes()
            + self.files.iter().flat_map(|it| it.1.metadata()).map(|it| it.len()).sum::<u64>()
    }

    /// The backup's metadata.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Streams the backup's parts to a reader that may be slow or disconnect. The stream ends with an error if the
    /// backup could not be completed.
    pub fn stream(self) -> impl Stream<Item = io::Result<Bytes>> + Send + use<> {
        let (sender, receiver) = mpsc::channel(WAITING);
        tokio::spawn(async move {
            for part in self {
                let has_failed = part.is_err();
                let taken = timeout(STALLED, sender.send(Some(part))).await;
                if has_failed || !matches!(taken, Ok(Ok(()))) {
                    return;
                }
            }
            // Send `None` to mark the backup as complete, so that the reader can tell this from the task giving up. The
            // send fails only if the reader is gone.
            let _ = sender.send(None).await;
        });
        unfold(Some(receiver), |receiver| async move {
            let mut receiver: mpsc::Receiver<Option<io::Result<Bytes>>> = receiver?;
            match receiver.recv().await {
                Some(Some(Ok(part))) => Some((Ok(part), Some(receiver))),
                Some(Some(Err(error))) => Some((Err(error), None)),
                Some(None) => None,
                None => Some((Err(io::ErrorKind::TimedOut.into()), None)),
            }
        })
    }

    fn part(&mut self) -> io::Result<Bytes> {
        match self.next {
            Next::Header => {
                self.next = Next::Rows;
                let mut start = NAME.to_vec();
                start.push(FORMAT);
                start.extend(json_part(HEADER, &self.header)?);
                Ok(self.counted(start))
            }
            Next::Rows | Next::Nothing => match self.some_rows()? {
                Some(rows) => Ok(self.counted(rows)),
                None => self.end(),
            },
        }
    }

    /// Encodes the next part of the backup file, which holds either rows of the store or a piece of an attached file.
    /// `None` after the last row.
    fn some_rows(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut part = begin();
        let mut last = None;
        for (space, key, record) in self.contents.rows_after(self.after.as_ref()) {
            postcard::to_extend(&(space, &key, record), &mut part).map_err(io::Error::other)?;
            self.rows += 1;
            last = Some((space, key));
            if part.len() >= PART_BYTES {
                break;
            }
        }
        let Some(last) = last else { return self.piece_of_file() };
        self.after = Some(last);
        complete(ROWS, part).map(Some).ok_or_else(too_long)
    }

    fn piece_of_file(&mut self) -> io::Result<Option<Vec<u8>>> {
        while let Some((key, file)) = self.files.last() {
            let mut piece = Vec::new();
            if file.take(PART_BYTES as u64).read_to_end(&mut piece)? > 0 {
                let revision = self.header.revision;
                let row = (
                    Space::Plugins,
                    key,
                    Record { value: piece.into(), created: revision, modified: revision },
                );
                self.rows += 1;
                let mut part = begin();
                postcard::to_extend(&row, &mut part).map_err(io::Error::other)?;
                return complete(ROWS, part).map(Some).ok_or_else(too_long);
            }
            self.files.pop();
        }
        Ok(None)
    }

    fn end(&mut self) -> io::Result<Bytes> {
        self.next = Next::Nothing;
        let end = Trailer { rows: self.rows, sha256: hex::encode(self.hash.finalize_reset()) };
        Ok(json_part(END, &end)?.into())
    }

    fn counted(&mut self, part: Vec<u8>) -> Bytes {
        self.hash.update(&part);
        part.into()
    }
}

impl Iterator for Backup {
    type Item = io::Result<Bytes>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Next::Nothing = self.next {
            return None;
        }
        let part = self.part();
        if part.is_err() {
            self.next = Next::Nothing;
        }
        Some(part)
    }
}

fn json_part(kind: u8, body: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut part = begin();
    serde_json::to_writer(&mut part, body)?;
    complete(kind, part).ok_or_else(too_long)
}

fn too_long() -> io::Error {
    io::Error::other("a row is too long for a backup")
}
