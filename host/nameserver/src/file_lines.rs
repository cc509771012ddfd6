//! The lines that the members' lines files name.
//!
//! Each member has a file of its own, or none, and any member may be asked to accept a record on one of these lines.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Member;
use portolan_dns::LineCode;

use crate::lines_file::read;

const TOPIC: &str = "nameserver/lines";
/// Enough for the round trip to another city.
const WITHIN: Duration = Duration::from_secs(2);

/// This member's lines file, and the way to those of the others.
#[derive(Clone, Default)]
pub(crate) struct FileLines(Option<Arc<Path>>);

impl FileLines {
    /// Has the member tell the others which lines this file names.
    pub(crate) fn share(member: &Member, file: Option<PathBuf>) -> Self {
        let lines = Self(file.map(Arc::from));
        let shared = lines.clone();
        member.on_ask(TOPIC, move |_| {
            let own = shared.clone().own();
            async move { serde_json::to_vec(&own.await).unwrap_or_default() }
        });
        lines
    }

    /// The lines in the files of all members that answer.
    pub(crate) async fn all(&self, member: &Member) -> BTreeSet<LineCode> {
        let others = member.addresses().into_keys();
        let asked = others.filter(|id| *id != member.id()).map(|id| async move {
            let answer = member.ask(id, TOPIC, Vec::new(), WITHIN).await.ok()?;
            serde_json::from_slice::<Vec<LineCode>>(&answer).ok()
        });
        let (mut lines, answers) = tokio::join!(self.clone().own(), join_all(asked));
        lines.extend(answers.into_iter().flatten().flatten());
        lines
    }

    /// The file is read anew, so that a line counts as soon as it is written there.
    async fn own(self) -> BTreeSet<LineCode> {
        let Some(file) = self.0 else {
            return BTreeSet::new();
        };
        match tokio::task::spawn_blocking(move || read(&file)).await {
            Ok(Ok(lines)) => lines.codes().cloned().collect(),
            // The server reports a broken file.
            _ => BTreeSet::new(),
        }
    }
}
