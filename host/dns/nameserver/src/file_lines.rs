//! The lines that the members' lines files name.
//!
//! Each member has a file of its own, or none, and any member may be asked to accept a record on one of these lines.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Member;
use portolan_dns::LineCode;
use portolan_networks::LineTable;
use tokio::sync::watch;

use crate::lines_file::{LinesFiles, Source};

const TOPIC: &str = "nameserver/lines";
/// Enough for the round trip to another city.
const WITHIN: Duration = Duration::from_secs(2);

/// This member's lines files, and the way to those of the others.
#[derive(Clone, Default)]
pub(crate) struct FileLines {
    files: Arc<[Source]>,
    /// The imported data, which all members share.
    pub(crate) imported: Option<watch::Receiver<Arc<LineTable>>>,
}

impl FileLines {
    /// Has the member tell the others which lines these files name.
    pub(crate) fn share(member: &Member, files: Vec<Source>) -> Self {
        let lines = Self { files: files.into(), imported: None };
        let shared = lines.clone();
        member.on_ask(TOPIC, move |_| {
            let own = shared.clone().own();
            async move { serde_json::to_vec(&own.await).unwrap_or_default() }
        });
        lines
    }

    /// The lines in the files of all members that answer, those of the imported data, and the lines around them.
    pub(crate) async fn all(&self, member: &Member) -> BTreeSet<LineCode> {
        let others = member.addresses().into_keys();
        let asked = others.filter(|id| *id != member.id()).map(|id| async move {
            let answer = member.ask(id, TOPIC, Vec::new(), WITHIN).await.ok()?;
            serde_json::from_slice::<Vec<LineCode>>(&answer).ok()
        });
        let (mut lines, answers) = tokio::join!(self.clone().own(), join_all(asked));
        lines.extend(answers.into_iter().flatten().flatten());
        if let Some(imported) = &self.imported {
            lines.extend(imported.borrow().lines().cloned());
        }
        lines.iter().flat_map(LineCode::lineage).collect()
    }

    /// The files are read anew, so that a line counts as soon as it is written there. The server reports their faults.
    async fn own(self) -> BTreeSet<LineCode> {
        if self.files.is_empty() {
            return BTreeSet::new();
        }
        let read = move || {
            LinesFiles::open(self.files.to_vec(), None).current().codes().cloned().collect()
        };
        tokio::task::spawn_blocking(read).await.unwrap_or_default()
    }
}
