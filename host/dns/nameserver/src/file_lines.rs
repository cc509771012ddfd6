//! Collects the line codes from all members' lines files, which assign client networks to DNS lines.
//!
//! Each member has its own file that assigns client networks to lines, or none. A member may therefore be asked to
//! accept a record on a line that only another member's file defines.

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
/// How long to wait for another member's list of lines: enough for the round trip to another city.
const WITHIN: Duration = Duration::from_secs(2);

/// This member's files that assign client networks to ISP lines, and access to the line codes in the other members'
/// files.
#[derive(Clone, Default)]
pub(crate) struct FileLines {
    files: Arc<[Source]>,
    /// The imported table of networks and their ISP lines, which all members share.
    pub(crate) imported: Option<watch::Receiver<Arc<LineTable>>>,
}

impl FileLines {
    /// Registers a handler that tells other members which ISP lines this member's files of client networks define.
    pub(crate) fn share(member: &Member, files: Vec<Source>) -> Self {
        let lines = Self { files: files.into(), imported: None };
        let shared = lines.clone();
        member.on_ask(TOPIC, move |_| {
            let own = shared.clone().own();
            async move { serde_json::to_vec(&own.await).unwrap_or_default() }
        });
        lines
    }

    /// Collects the codes of all known ISP lines, with their parent lines. They come from each reachable member's
    /// network list files, and from the imported network table.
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

    /// The ISP lines in this member's files of client networks. The files are read on every call, so a line counts as
    /// soon as it is written there. Errors in them are left to the DNS server to report.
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
