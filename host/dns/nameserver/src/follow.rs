//! Keeps the in-memory zones up to date with the store. Works on every member, with or without a
//! leader.

use std::sync::Arc;

use futures_util::FutureExt;
use portolan_consensus::{Consistency, Event, Member, Space, Watch, WatchError};
use portolan_types::Revision;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::catalog::Catalog;
use crate::documents::ALL;
use crate::meter::Meter;

/// A watch channel with the current in-memory snapshot of all zones. Receivers read it without waiting and are notified
/// of each new one.
pub(crate) type Catalogs = watch::Sender<Arc<Catalog>>;

/// Reads all zones from this member's copy of the store.
pub(crate) async fn read(
    member: &Member,
) -> Result<(Catalog, Revision), portolan_consensus::Error> {
    let state = member.state(Consistency::Stale).await?;
    let mut catalog = Catalog::default();
    for (key, record) in state.range(Space::Steering, ALL, "") {
        if let Err(error) = catalog.take(&key, Some(&record)) {
            tracing::error!(%error, "a dns document in the store is ignored");
        }
    }
    Ok((catalog, state.revision()))
}

/// Applies the store's changes after `revision` to the in-memory zones, until `shutdown`.
pub(crate) async fn follow(
    member: &Member,
    catalogs: &Catalogs,
    meter: &Meter,
    mut revision: Revision,
    shutdown: &CancellationToken,
) {
    loop {
        let mut watch = member.watch(Space::Steering, ALL, revision);
        let ended = tokio::select! {
            () = shutdown.cancelled() => return,
            ended = take_changes(&mut watch, catalogs, meter) => ended,
        };
        if ended == WatchError::Closed {
            return;
        }
        // A local read fails only during shutdown.
        let Ok((catalog, read)) = self::read(member).await else {
            return;
        };
        revision = read;
        meter.serves(&catalog);
        catalogs.send_replace(Arc::new(catalog));
    }
}

async fn take_changes(watch: &mut Watch, catalogs: &Catalogs, meter: &Meter) -> WatchError {
    loop {
        let mut next = match watch.next().await {
            Ok(event) => Some(event),
            Err(ended) => return ended,
        };
        let mut catalog = Catalog::clone(&catalogs.borrow());
        let mut revision = None;
        // Apply all waiting store events, and publish a new snapshot of the zones only between revisions. The events of
        // one transaction arrive together, so no snapshot shows part of a transaction.
        while let Some(event) = next {
            if revision.is_some_and(|revision| revision != event.revision) {
                catalogs.send_replace(Arc::new(catalog.clone()));
            }
            revision = Some(event.revision);
            take(&mut catalog, &event, meter);
            next = match watch.next().now_or_never() {
                Some(Ok(event)) => Some(event),
                // A watch error can be ignored here, because the next call returns it again.
                Some(Err(_)) | None => None,
            };
        }
        catalogs.send_replace(Arc::new(catalog));
    }
}

fn take(catalog: &mut Catalog, event: &Event, meter: &Meter) {
    let before = catalog.apex_at(&event.key);
    if let Err(error) = catalog.take(&event.key, event.record.as_ref()) {
        tracing::error!(%error, "a dns change cannot be served; the previous version stays");
    }
    meter.zone_changed(before.as_deref(), catalog.apex_at(&event.key).as_deref());
}
