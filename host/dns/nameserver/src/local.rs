//! The provider `local`: the zones of the embedded DNS server, in the store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_consensus::documents::{
    DocumentError, Documents, LostRace, Stored, decode, encode, until_settled,
};
use portolan_consensus::{Consistency, Error, Member, Scan, Space, Txn};
use portolan_dns::{
    Caps, Change, DnsProvider, DomainName, Features, Line, LineCode, Outcome, PerItem,
    ProviderError, RecordKey, RecordPage, RecordSet, RecordType, Zone, ZoneName, ZonePage,
};
use portolan_types::{Message, Revision, ToMessage, message};

use crate::apply::{self, MAX_VALUES, Sets, StoredSet};
use crate::documents::{
    self, Authority, SetDocument, ZONES, ZoneDocument, set_key, sets_at, sets_of, zone_key,
};
use crate::file_lines::FileLines;
use crate::serial::Serial;
use crate::settings::Settings;
use crate::wire;

/// The number of record sets on one page.
const PAGE: usize = 1_000;
/// The most changes of record sets in one provider call, and in one store transaction.
const CHANGES: usize = 500;
/// The most bytes of record contents in one transaction. JSON escaping can make them six times as large, and a
/// transaction holds 8 MiB.
const CONTENT_BYTES: usize = 1 << 20;
/// The most keys that one transaction deletes. A key has at most 4 KiB.
const DELETES: usize = 1_000;
/// The ISP lines that other DNS providers commonly use. The files that assign networks to lines, and the provider's
/// settings, can name more.
const LINES: [(&str, &str); 6] = [
    ("default", "Everyone else"),
    ("CT", "China Telecom"),
    ("CU", "China Unicom"),
    ("CMCC", "China Mobile"),
    ("CNEdu", "CERNET"),
    ("OverSea", "Outside of mainland China"),
];

/// A configured instance of the DNS provider `local`, which keeps the embedded DNS server's zones in the store.
pub(crate) struct Local {
    member: Member,
    documents: Documents,
    settings: Settings,
    files: FileLines,
}

/// Why an operation of the DNS provider `local` failed: because of the store, or of its settings.
#[derive(Debug, thiserror::Error, ToMessage)]
enum Failed {
    #[error(transparent)]
    Store(#[from] DocumentError),
    #[error("{0}")]
    Settings(Message),
}

impl LostRace for Failed {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Store(error) if error.is_lost_race())
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self::Store(error.into())
    }
}

impl Local {
    pub(crate) fn new(member: Member, settings: Settings, files: FileLines) -> Self {
        Self { files, documents: Documents::new(member.clone(), Space::Steering), member, settings }
    }

    /// Makes sure that the DNS zone exists in the store and matches the settings. Writes only if something differs. A
    /// zone is created when a provider binding (a configured DNS account) first uses it.
    async fn ensure(&self, zone: &ZoneName) -> Result<Stored<ZoneDocument>, Failed> {
        let authority = self.settings.authority(zone).map_err(Failed::Settings)?;
        until_settled(|| self.ensure_once(zone, &authority)).await
    }

    async fn ensure_once(
        &self,
        zone: &ZoneName,
        authority: &Authority,
    ) -> Result<Stored<ZoneDocument>, Failed> {
        let key = zone_key(zone);
        let current = self.documents.load::<ZoneDocument>(&key, Consistency::Linearizable).await?;
        let least = self.settings.serial.map(Serial);
        let is_behind = |serial: Serial| least.is_some_and(|least| least.is_after(serial));
        let (serial, created, modified) = match current {
            Some(stored)
                if stored.document.authority == *authority
                    && !is_behind(stored.document.serial) =>
            {
                return Ok(stored);
            }
            Some(stored) => (stored.document.serial.next(), Some(stored.created), stored.modified),
            None if least.is_some() => (Serial(0), None, Revision::ZERO),
            None => (Serial::starting_now(), None, Revision::ZERO),
        };
        let serial = match least {
            Some(least) if created.is_none() || is_behind(serial) => least,
            _ => serial,
        };
        let document = ZoneDocument { serial, authority: authority.clone() };
        let txn = Txn::new().guard(Space::Steering, key.as_str(), modified).put(
            Space::Steering,
            key,
            encode(&document),
        );
        let modified = self.documents.commit(txn).await?;
        tracing::info!(%zone, serial = serial.0, "local dns zone written");
        Ok(Stored { document, created: created.unwrap_or(modified), modified })
    }

    /// Applies changes to the record sets in the store, and commits the result in one transaction with the zone's next
    /// serial. Writes nothing if nothing changes.
    async fn apply_once(
        &self,
        zone: &ZoneName,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, Failed> {
        let stored = self.ensure(zone).await?;
        // It is safe to read the record sets from this member's own copy of the store. That copy is at least as new as
        // the zone document read above. If it is newer, the zone document has changed too, so the transaction below
        // fails.
        let before = self.current(zone, changes).await?;
        let mut after = before.clone();
        let outcomes: PerItem<Outcome> =
            changes.iter().map(|change| apply::decide(zone, &mut after, change)).collect();
        let txn = write(zone, &before, &after);
        if txn.ops.is_empty() {
            return Ok(outcomes);
        }
        let document = ZoneDocument { serial: stored.document.serial.next(), ..stored.document };
        let key = zone_key(zone);
        let txn = txn.guard(Space::Steering, key.as_str(), stored.modified).put(
            Space::Steering,
            key,
            encode(&document),
        );
        self.documents.commit(txn).await?;
        Ok(outcomes)
    }

    /// Reads the record sets that `changes` refer to, and those that conflict with them.
    async fn current(&self, zone: &ZoneName, changes: &[Change]) -> Result<Sets, Failed> {
        let mut mentioned: BTreeMap<&DomainName, Vec<&RecordKey>> = BTreeMap::new();
        for Change { key, .. } in changes {
            mentioned.entry(&key.name).or_default().push(key);
        }
        let mut sets = Sets::new();
        let state = self.member.state(Consistency::Stale).await?;
        for (name, mentioned) in mentioned {
            for row in state.list(Space::Steering, &sets_at(zone, name)) {
                let Some(set) = documents::set_near(&row.key, Some(name)) else {
                    continue;
                };
                let matters = |it: &&RecordKey| **it == set || apply::clash(it, &set);
                if mentioned.iter().any(matters)
                    && let Some(record) = state.get(Space::Steering, &row.key)
                {
                    let document: SetDocument = decode(&row.key, &record.value)?;
                    let current =
                        StoredSet { data: document.into_data(), modified: Some(record.modified) };
                    sets.insert(set, current);
                }
            }
        }
        Ok(sets)
    }
}

/// Splits changes into parts that each fit into one transaction.
fn portions(mut changes: &[Change]) -> impl Iterator<Item = &[Change]> {
    let content = |change: &Change| -> usize {
        let values = change.after.iter().flat_map(|set| &set.data.values);
        values.map(|value| value.content.len()).sum()
    };
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = changes.iter().take(CHANGES).take_while(|change| {
            bytes += content(change);
            bytes <= CONTENT_BYTES
        });
        // Take at least one change: a single change always fits into a transaction.
        let count = fits.count().clamp(1, changes.len().max(1));
        let (some, rest) = changes.split_at_checked(count)?;
        changes = rest;
        Some(some)
    })
}

/// The transaction whose puts and deletes turn the record sets `before` into `after`.
fn write(zone: &ZoneName, before: &Sets, after: &Sets) -> Txn {
    let mut txn = Txn::new();
    for (key, current) in after {
        // Store only the record sets that this transaction has created or changed. Those have no store revision yet.
        if current.modified.is_none() {
            let document = SetDocument::new(&current.data);
            txn = txn.put(Space::Steering, set_key(zone, key), encode(&document));
        }
    }
    for key in before.keys().filter(|key| !after.contains_key(*key)) {
        txn = txn.delete(Space::Steering, set_key(zone, key));
    }
    txn
}

fn store_failed(error: Error) -> ProviderError {
    let text = error.to_message();
    match error {
        Error::UnknownOutcome { .. } => ProviderError::UnknownOutcome(text),
        Error::TooLarge { .. } => ProviderError::Invalid(text),
        Error::StoreFull { .. } | Error::DiskFull { .. } => ProviderError::Quota(text),
        _ => ProviderError::Transient(text),
    }
}

impl From<Failed> for ProviderError {
    fn from(failed: Failed) -> Self {
        match failed {
            Failed::Store(DocumentError::Store(error)) => store_failed(error),
            Failed::Store(error) => Self::Transient(error.to_message()),
            Failed::Settings(reason) => {
                Self::Invalid(message!("local-settings", "settings: {reason}"))
            }
        }
    }
}

#[async_trait]
impl DnsProvider for Local {
    fn is_remote(&self) -> bool {
        false
    }

    async fn describe(&self) -> Result<Caps, ProviderError> {
        Ok(Caps {
            features: Features {
                lines: true,
                weights: true,
                disable: true,
                comment: false,
                atomic_zone: false,
                atomic_rrset: true,
                needs_default_line: false,
                cname_per_line: true,
                atomic_cname: true,
            },
            record_types: wire::record_types()
                .filter_map(|name| RecordType::parse(name).ok())
                .collect(),
            attributes: Default::default(),
            max_values: MAX_VALUES,
            changes_per_call: CHANGES as u32,
            settle: Duration::ZERO,
            serving: portolan_dns::Serving::default(),
        })
    }

    async fn validate(&self) -> Result<(), ProviderError> {
        // There is nothing to validate: the settings were checked when this provider was set up, and there is no
        // external service to ask.
        Ok(())
    }

    async fn zones(&self, cursor: Option<&str>) -> Result<ZonePage, ProviderError> {
        let scan =
            Scan { prefix: ZONES.to_owned(), after: cursor.map(Arc::from), limit: Some(PAGE) };
        let page = self
            .member
            .scan(Space::Steering, scan, Consistency::Linearizable)
            .await
            .map_err(store_failed)?;
        let keys = page.items.iter().map(|(key, _)| key);
        let zones = keys.clone().filter_map(|key| documents::zone_of(key));
        Ok(ZonePage {
            zones: zones.map(|name| Zone { name, min_ttl: None }).collect(),
            next: keys.last().filter(|_| page.more).map(ToString::to_string),
        })
    }

    async fn lines(&self, _zone: &ZoneName) -> Result<Vec<Line>, ProviderError> {
        let line = |(code, label): &(&str, &str)| {
            Some(Line { code: LineCode::parse(code).ok()?, label: (*label).to_owned() })
        };
        let mut own = self.files.all(&self.member).await;
        let declared = self.settings.lines.iter();
        own.extend(declared.filter_map(|code| LineCode::parse(code).ok()));
        let own = own.iter().filter(|code| !code.is_known());
        let own = own.map(|code| (code.as_str(), "Your own"));
        let all = LINES.into_iter().chain(own);
        Ok(all.filter_map(|known| line(&known)).collect())
    }

    async fn read(
        &self,
        zone: &ZoneName,
        name: Option<&DomainName>,
        cursor: Option<&str>,
    ) -> Result<RecordPage, ProviderError> {
        // Create a missing zone only on a read of the whole zone. A read of one name skips this step for speed. That is
        // safe, because the whole zone is always read first.
        if name.is_none() {
            self.ensure(zone).await?;
        }
        let scan = Scan {
            prefix: name.map_or_else(|| sets_of(zone), |name| sets_at(zone, name)),
            after: cursor.map(Arc::from),
            limit: Some(PAGE),
        };
        // A local read suffices: it is at least as new as the linearizable read in `ensure`.
        let page = self.member.scan(Space::Steering, scan, Consistency::Stale);
        let page = page.await.map_err(store_failed)?;
        let mut sets: Vec<RecordSet> = Vec::with_capacity(page.items.len());
        for (key, record) in &page.items {
            let near = sets.last().map(|set| &set.key.name).or(name);
            // Skip a key that does not name a record set. The server never writes such a key.
            let Some(set) = documents::set_near(key, near) else {
                continue;
            };
            let document: SetDocument = decode(key, &record.value).map_err(Failed::Store)?;
            sets.push(RecordSet {
                handle: apply::handle(record.modified),
                ..RecordSet::desired(set, document.into_data())
            });
        }
        let last = page.items.last().map(|(key, _)| key.to_string());
        Ok(RecordPage {
            masking: None,
            total: None,
            foreign: page.items.len() - sets.len(),
            sets,
            next: last.filter(|_| page.more),
        })
    }

    async fn normalize(
        &self,
        zone: &ZoneName,
        desired: &[RecordSet],
    ) -> Result<PerItem<RecordSet>, ProviderError> {
        Ok(desired.iter().map(|set| apply::normal(zone, set)).collect())
    }

    async fn apply(
        &self,
        zone: &ZoneName,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, ProviderError> {
        let mut outcomes = Vec::with_capacity(changes.len());
        for some in portions(changes) {
            match until_settled(|| self.apply_once(zone, some)).await {
                Ok(some) => outcomes.extend(some),
                Err(failed) => {
                    // The changes are applied in batches. Earlier batches stay applied, so only this batch has failed
                    // or has an unknown outcome.
                    let error = ProviderError::from(failed);
                    outcomes.extend(some.iter().map(|_| Err(error.clone())));
                }
            }
        }
        Ok(outcomes)
    }
}

/// All zones that the server answers for, whether or not a binding uses them.
pub async fn served_zones(member: &Member) -> Result<Vec<ZoneName>, Error> {
    let scan = Scan::prefix(ZONES);
    let page = member.scan(Space::Steering, scan, Consistency::Stale);
    let page = page.await?;
    let keys = page.items.iter().map(|(key, _)| key);
    Ok(keys.filter_map(|key| documents::zone_of(key)).collect())
}

/// Deletes a zone and its record sets permanently, and returns the number of deleted sets. From
/// then on the server refuses queries for the zone. Removing a binding does not remove its zones:
/// they stay and are served until this is called. If it was interrupted, call it again to delete
/// the rest.
pub async fn delete_zone(member: &Member, zone: &ZoneName) -> Result<usize, Error> {
    let key = zone_key(zone);
    let mut deleted = 0;
    loop {
        let current = member.get(Space::Steering, &key, Consistency::Linearizable).await?;
        let scan = Scan { limit: Some(DELETES), ..Scan::prefix(sets_of(zone)) };
        let page = member.scan(Space::Steering, scan, Consistency::Stale).await?;
        if current.is_none() && page.items.is_empty() {
            return Ok(deleted);
        }
        // Delete the zone itself first, so that it is never served in part.
        let modified = current.map_or(Revision::ZERO, |record| record.modified);
        let mut txn = Txn::new()
            .guard(Space::Steering, key.as_str(), modified)
            .delete(Space::Steering, key.as_str());
        for (key, _) in &page.items {
            txn = txn.delete(Space::Steering, Arc::clone(key));
        }
        member.txn(txn).await?;
        deleted += page.items.len();
    }
}
