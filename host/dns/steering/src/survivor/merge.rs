//! Adds the line moves that sites made without a quorum to the group's history, each exactly once. The reconciler then
//! recognises the moved records as its own, and not as drift.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::until_settled;
use portolan_dns::{DomainName, RecordData, RecordValue, ZoneName};
use portolan_steering_store::{
    EventKind, History, HistoryEntry, MergedActions, NameWrite, OwnedSets, Scope, SteeringError,
    SteeringStore, keys, per_name, put_if, revision_of,
};
use portolan_survivor::{LineKey, SiteName, SurvivorAction, SurvivorActionKind};
use portolan_types::{MemberId, Message, message, now_ms};
use tokio::time::sleep;

use super::plans::SurvivorPlan;

/// The pause before the next try after the store has failed.
const RETRY: Duration = Duration::from_secs(1);

fn addresses(plan: &SurvivorPlan, line: &LineKey, site: &SiteName) -> Option<RecordData> {
    let addresses = plan.addresses.get(&(site.clone(), line.family))?;
    Some(RecordData {
        ttl: plan.ttls.get(line)?.seconds(),
        values: addresses.iter().cloned().map(RecordValue::plain).collect(),
    })
}

/// The event text for something that a site did while it had no quorum. `None` for routine actions, such as a site
/// releasing its own line.
fn event_text(action: &SurvivorAction, plan: &SurvivorPlan) -> Option<Message> {
    let SurvivorAction { line, site, what, .. } = action;
    match what {
        SurvivorActionKind::Pointed { from } => Some(message!(
            "dns-went-while-group-no-quorum",
            "{line} went from {from} to {site} while the group had no quorum (survivor mode)"
        )),
        SurvivorActionKind::Released if plan.is_home(line, site) => None,
        SurvivorActionKind::Released => Some(message!(
            "dns-given-back-survivor-mode",
            "{line} was given back by {site} (survivor mode)"
        )),
        SurvivorActionKind::Lapsed => Some(message!(
            "dns-could-not-renew-claim-let",
            "{line}: {site} could not renew its claim and let go (survivor mode)"
        )),
        SurvivorActionKind::Claimed | SurvivorActionKind::Withdrew | SurvivorActionKind::Held => {
            None
        }
    }
}

/// Records in the store the DNS failover actions that sites took while the Raft group had no quorum. Retries until that
/// succeeds.
pub(super) async fn merge_actions(
    store: &SteeringStore,
    zone: &ZoneName,
    actions: &[SurvivorAction],
    plan: &SurvivorPlan,
) {
    while let Err(error) = until_settled(|| try_to_merge(store, zone, actions, plan)).await {
        tracing::debug!(%zone, %error, "deeds not merged yet");
        sleep(RETRY).await;
    }
}

async fn try_to_merge(
    store: &SteeringStore,
    zone: &ZoneName,
    actions: &[SurvivorAction],
    plan: &SurvivorPlan,
) -> Result<(), SteeringError> {
    let key = keys::survivor(zone);
    let stored = store.load::<MergedActions>(&key, Linearizable).await?;
    let revision = revision_of(&stored);
    let mut merged = stored.map(|it| it.document).unwrap_or_default();
    let merged_before = merged.clone();
    let new = merged.merge(actions);
    if new.is_empty() {
        return Ok(());
    }
    // Sites report their moves of an ISP line independently, so reports can arrive out of order. Pair each new move
    // with the later moves already merged, to insert it before them.
    let moves = new.iter().filter_map(|action| {
        let later = merged_before.moves_after(action);
        let later = later.filter_map(|action| entry(store.member.id(), action, plan));
        Some((entry(store.member.id(), action, plan)?, later.collect()))
    });
    let moves: Vec<(HistoryEntry, Vec<HistoryEntry>)> = moves.collect();
    let names = moves.iter().map(|(entry, _)| entry.key.name.clone());
    let scope = Scope::Names(names.collect());
    // Take the zone's first provider: failover without a quorum is allowed only in zones with exactly one.
    let copy = store.copies_of(zone, Stale).await?.remove(0).copy;
    let owned = store.at_names::<OwnedSets>(&copy, &scope, Stale).await?;
    let mut ours: BTreeMap<&DomainName, OwnedSets> =
        owned.iter().map(|(name, document)| (name, document.clone())).collect();
    for (entry, later) in &moves {
        if let Some(ours) = ours.get_mut(&entry.key.name) {
            ours.follow(entry);
            later.iter().for_each(|later| ours.follow(later));
        }
    }
    let txn = put_if(key, revision, &merged);
    let add = |history: &mut History| {
        for (entry, later) in moves {
            history.insert_before(entry, &later);
        }
    };
    let mut txn = store.histories().amend(txn, zone, add).await?;
    for (name, after) in ours {
        let write =
            NameWrite { name: name.clone(), read: owned.revision(name), after: Some(after) };
        txn = per_name::write(txn, &copy, &write);
    }
    let events: Vec<(EventKind, Message)> = new
        .iter()
        .filter_map(|action| Some((EventKind::Line, event_text(action, plan)?)))
        .collect();
    store.events().commit(txn, &events).await?;
    Ok(())
}

/// Builds the entry in the zone's history for an action that a site took while the Raft group had no quorum. `None` if
/// the action did not change a DNS record.
fn entry(by: MemberId, action: &SurvivorAction, plan: &SurvivorPlan) -> Option<HistoryEntry> {
    let SurvivorActionKind::Pointed { from } = &action.what else {
        return None;
    };
    let data = |site: &SiteName| addresses(plan, &action.line, site);
    Some(HistoryEntry {
        at_ms: action.at.map_or_else(now_ms, |at| at.saturating_mul(1_000)),
        by,
        provider: None,
        action: "update".to_owned(),
        key: plan.records.get(&action.line)?.clone(),
        before: data(from),
        after: data(&action.site),
        reason: message!(
            "dns-survivor-mode",
            "survivor mode: the site {site} took it from {from} while the group had no quorum",
            site = action.site
        ),
    })
}
