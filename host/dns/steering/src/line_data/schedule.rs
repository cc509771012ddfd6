//! The leader's tasks for the mapping of IP networks to ISP lines: downloading the lists that are due, and deleting the
//! chunks of interrupted imports.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_consensus::{Consistency, Member, Txn, Worker};
use portolan_networks::ReadOptions;
use portolan_types::{Message, ToMessage as _, message, now_ms};
use tokio::time::{sleep, timeout};

use crate::line_data::current::Current;
use crate::line_data::download::Downloader;
use crate::line_data::error::LineDataError;
use crate::line_data::operations::LineData;
use crate::line_data::source::{CHUNKS, SPACE, Source, Subscription, Version};
use crate::line_data::store::{Upload, change};

/// How often the leader checks for due downloads, and how long it waits after a store error.
const LOOK: Duration = Duration::from_secs(5);
/// A stored chunk of IP networks that no imported list has referred to for this long counts as abandoned. No import
/// takes that long.
const ABANDONED_AFTER: Duration = Duration::from_secs(15 * 60);

impl LineData {
    /// Downloads each line source (list of IP networks) when it is due, one after another.
    pub(crate) async fn download_when_due(&self, downloader: &Downloader, worker: &Worker) {
        let mut changes = self.current.subscribe();
        loop {
            changes.mark_unchanged();
            let result = self.download_due(downloader).await;
            worker.report(&result);
            match result {
                Ok(()) => drop(timeout(LOOK, changes.changed()).await),
                Err(_) => sleep(LOOK).await,
            }
        }
    }

    async fn download_due(&self, downloader: &Downloader) -> Result<(), LineDataError> {
        let current = self.current();
        for (name, stored) in &current.sources {
            let source = &stored.document;
            let is_due = source.needs_download(now_ms());
            if let Some(subscription) = source.subscription.as_ref().filter(|_| is_due) {
                self.download(downloader, name, subscription).await?;
                self.refresh(Consistency::Linearizable).await?;
            }
        }
        Ok(())
    }

    /// Downloads a line source, and stores either its networks or the reason for the failure.
    async fn download(
        &self,
        downloader: &Downloader,
        name: &str,
        subscription: &Subscription,
    ) -> Result<(), LineDataError> {
        let options = ReadOptions { line: subscription.line.clone(), invert: subscription.invert };
        let networks = match self.unseal(name, subscription) {
            Ok(url) => downloader.networks(url, subscription.allow_private, options).await,
            Err(error) => Err(error.to_message()),
        };
        let reason = match networks {
            Ok(networks) => {
                let version = Version::of(&networks, now_ms());
                match self.record(name, subscription, Ok((&version, &networks))).await {
                    Ok(()) => return Ok(()),
                    Err(error) => message!(
                        "dns-networks-cannot-stored",
                        "its networks cannot be stored: {error}"
                    ),
                }
            }
            Err(reason) => reason,
        };
        tracing::warn!(source = name, reason = reason.as_str(), "line data cannot be downloaded");
        self.record(name, subscription, Err(&reason)).await
    }

    async fn record(
        &self,
        name: &str,
        subscription: &Subscription,
        result: Result<Upload<'_>, &Message>,
    ) -> Result<(), LineDataError> {
        let decide = |mut source: Option<Source>| {
            // An operator may have deleted the line source (list of IP networks) meanwhile, or given it another URL.
            let same = source.as_mut().filter(|it| it.subscription.as_ref() == Some(subscription));
            if let Some(source) = same {
                let result = result.map(|(version, _)| version.clone());
                source.downloaded(result.map_err(Message::clone), now_ms());
            }
            Ok(source)
        };
        change(&self.member, name, None, result.ok(), decide).await
    }
}

/// Periodically deletes the stored chunks of IP networks that interrupted imports have left behind.
pub(crate) async fn sweep_regularly(member: &Member) {
    let mut suspects = BTreeSet::new();
    loop {
        if let Err(error) = sweep(member, &mut suspects).await {
            tracing::debug!(%error, "abandoned chunks of line data cannot be deleted");
        }
        sleep(ABANDONED_AFTER).await;
    }
}

/// Deletes stored chunks of IP networks that no imported list refers to. A chunk is deleted only if it was also
/// unreferenced at the previous sweep. `suspects` carries the unreferenced chunks from one sweep to the next.
pub(crate) async fn sweep(
    member: &Member,
    suspects: &mut BTreeSet<String>,
) -> Result<(), LineDataError> {
    let state = member.state(Consistency::Linearizable).await?;
    let (sources, unreadable) = Current::sources_in(&state);
    // Delete nothing while the document of an imported list of IP networks is unreadable, because the stored chunks
    // that it refers to are unknown.
    if !unreadable.is_empty() {
        return Ok(());
    }
    let versions = sources.values().flat_map(|it| it.document.versions());
    let named = BTreeSet::from_iter(versions.flat_map(Version::keys));
    let all = state.range(SPACE, CHUNKS, "").map(|(key, _)| key.to_string());
    let (abandoned, new): (BTreeSet<_>, _) =
        all.filter(|key| !named.contains(key)).partition(|key| suspects.contains(key));
    *suspects = new;
    if !abandoned.is_empty() {
        let txn = abandoned.into_iter().fold(Txn::new(), |txn, key| txn.delete(SPACE, key));
        member.txn(txn).await?;
    }
    Ok(())
}
