//! Starts the change history of a zone, trims it to its limits, and deletes it.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_consensus::Consistency::Linearizable;
use portolan_consensus::documents::{LostRace as _, decode, encode};
use portolan_consensus::{Key, Record, Space, State, Txn, Worker};
use portolan_dns::{ZoneName, from_key_part};
use portolan_steering_store::{SteeringError, SteeringStore, delete_if, keys, put_if};
use portolan_types::{Revision, group_clock, now_ms};

use crate::changes::bounds::{Bounds, Fate, Held, LARGE_BYTES, judge};
use crate::changes::entry::{Start, StoredChange, parts_of, time_in};
use crate::changes::log::start_before;

/// How often the leader trims the histories. In between, a history can exceed its limits.
const INTERVAL: Duration = Duration::from_secs(10);
/// A transaction that trims the change history is committed once it has this many deletes.
const STEP_KEYS: usize = 500;

/// Adds the start of the zone's history to the transaction that gives the zone a provider, unless the history has
/// already started.
pub fn begin_history(store: &SteeringStore, txn: Txn, zone: &ZoneName) -> Txn {
    let (member, key) = (&store.member, keys::change_start(zone));
    if member.peek(Space::Steering, &key).is_some() {
        return txn;
    }
    // Round the history's start time down to a whole second, because people give revert times in whole seconds.
    let at_ms = now_ms() / 1_000 * 1_000;
    txn.put(Space::Steering, key, encode(&Start { at_ms }))
}

/// Deletes the history of a zone that is deleted, unless a provider still serves it.
pub async fn forget_history(store: &SteeringStore, zone: &ZoneName) -> Result<(), SteeringError> {
    let state = store.member.state(Linearizable).await?;
    if state.get(Space::Steering, &keys::serves(zone)).is_some() {
        return Ok(());
    }
    let prefix = keys::names_in(keys::CHANGES, zone);
    let rows = state.range(Space::Steering, &prefix, "");
    let mut entries: Vec<Held> = rows.map(|row| held(&state, row)).collect();
    entries.iter_mut().for_each(|it| it.fate = Fate::Dropped);
    carry_out(store, &state, zone, &entries).await?;
    let txn = Txn::new().delete(Space::Steering, keys::change_start(zone));
    store.commit(txn).await?;
    Ok(())
}

/// The leader's task that periodically trims the zones' change histories to their limits. It runs until the future is
/// dropped.
pub async fn sweep_histories(store: &SteeringStore, worker: Worker) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let mut bounds = Bounds::of(store.member.quota().limit);
        if !group_clock::is_settled() {
            bounds.age_ms = u64::MAX;
        }
        match sweep(store, bounds, now_ms()).await {
            Err(error) if error.is_lost_race() => {}
            swept => worker.report(&swept),
        }
    }
}

pub(crate) async fn sweep(
    store: &SteeringStore,
    bounds: Bounds,
    now_ms: u64,
) -> Result<(), SteeringError> {
    let state = store.member.state(Linearizable).await?;
    let mut zones = histories(&state);
    judge(zones.values_mut().collect(), bounds, now_ms, &|held| {
        source_of(&state, held).unwrap_or_default()
    });
    for (zone, entries) in &zones {
        carry_out(store, &state, zone, entries).await?;
    }
    Ok(())
}

/// The change history entries of all zones that have a provider or a history, oldest first.
fn histories(state: &State) -> BTreeMap<ZoneName, Vec<Held>> {
    let mut zones: BTreeMap<ZoneName, Vec<Held>> = BTreeMap::new();
    for prefix in [keys::SERVES, keys::CHANGE_STARTS] {
        let rows = state.range(Space::Steering, prefix, "");
        let named = rows.filter_map(|(key, _)| ZoneName::parse(key.strip_prefix(prefix)?).ok());
        zones.extend(named.map(|zone| (zone, Vec::new())));
    }
    let zone_in = |key: &str| {
        let (zone, _) = key.strip_prefix(keys::CHANGES)?.split_once('/')?;
        ZoneName::parse(&from_key_part(zone)).ok()
    };
    for row in state.range(Space::Steering, keys::CHANGES, "") {
        if let Some(zone) = zone_in(&row.0) {
            zones.entry(zone).or_default().push(held(state, row));
        }
    }
    for entries in zones.values_mut() {
        entries.sort_by_key(|it| it.created);
    }
    zones
}

fn held(state: &State, (key, record): (Key, Record)) -> Held {
    let (prefix, mut parts, mut part_bytes) = (parts_of(&key), Vec::new(), 0);
    for part in state.list(Space::Steering, &prefix) {
        part_bytes += (part.key.len() + part.value_bytes) as u64;
        parts.push(part.key);
    }
    Held {
        created: record.created,
        at_ms: time_in(&key),
        own_bytes: (key.len() + record.value.len()) as u64,
        key,
        parts,
        part_bytes,
        fate: Fate::Kept,
    }
}

/// Returns the key that groups history entries for trimming: the author, and the first label of the first changed
/// domain name. An entry is evicted sooner if many newer entries have the same key. A large entry gets an empty label,
/// so that it does not push out small entries for the same name.
fn source_of(state: &State, held: &Held) -> Option<(String, String)> {
    let record = state.get(Space::Steering, &held.key)?;
    let entry: StoredChange = decode(&held.key, &record.value).ok()?;
    let label = match held.part_bytes < LARGE_BYTES {
        true => entry.parts.first()?.first.as_str().split('.').next()?,
        false => "",
    };
    Some((entry.author.clone(), label.to_owned()))
}

/// Trims a zone's change history as planned, in small transactions. It deletes either whole entries or only their
/// recorded changes. It first advances the history's start time. A revert to an earlier time is then refused, instead
/// of missing a deleted entry.
async fn carry_out(
    store: &SteeringStore,
    state: &State,
    zone: &ZoneName,
    entries: &[Held],
) -> Result<(), SteeringError> {
    if let Some(txn) = move_start(state, zone, entries) {
        store.commit(txn).await?;
    }
    let mut txn = Txn::new();
    for held in entries.iter().filter(|it| it.fate != Fate::Kept) {
        let own = (held.fate == Fate::Dropped).then_some(&held.key);
        for key in held.parts.iter().chain(own) {
            txn = txn.delete(Space::Steering, key.clone());
        }
        // Delete the history entry only if it is unchanged. A large request may still be adding chunks to the entry,
        // and deleting it would orphan those chunks.
        let modified = state.get(Space::Steering, &held.key).map(|it| it.modified);
        txn = txn.guard(Space::Steering, held.key.clone(), modified.unwrap_or_default());
        if txn.ops.len() >= STEP_KEYS {
            store.commit(std::mem::take(&mut txn)).await?;
        }
    }
    if !txn.ops.is_empty() {
        store.commit(txn).await?;
    }
    Ok(())
}

/// A zone's change history is complete only from a stored start time. This builds the transaction that sets a missing
/// start time, or advances it past removed entries. It deletes the time if the zone has no entries and no provider.
/// `None` if nothing changes.
fn move_start(state: &State, zone: &ZoneName, entries: &[Held]) -> Option<Txn> {
    let (key, serves) = (keys::change_start(zone), keys::serves(zone));
    let record = state.get(Space::Steering, &key);
    let read = record.as_ref().map_or(Revision::ZERO, |it| it.modified);
    if entries.is_empty() && state.get(Space::Steering, &serves).is_none() {
        return Some(delete_if(key, read).guard(Space::Steering, serves, Revision::ZERO));
    }
    let start = record.and_then(|it| decode::<Start>(&key, &it.value).ok());
    let start = start.map(|it| it.at_ms);
    let gone = entries.iter().filter(|it| it.fate != Fate::Kept);
    let at_ms = gone.map(|it| it.at_ms).max().max(start);
    let at_ms = at_ms.unwrap_or_else(|| start_before(entries.first().map(|it| &*it.key)));
    (start != Some(at_ms)).then(|| put_if(key, read, &Start { at_ms }))
}
