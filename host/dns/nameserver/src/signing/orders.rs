//! The DNSSEC commands of operators: sign a zone, replace its key, and disable signing. Each only stores the desired
//! state, which the leader then carries out.

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Consistency::{self, Linearizable};
use portolan_consensus::documents::{
    DocumentError, Documents, PutDocument as _, Stored, until_settled,
};
use portolan_consensus::{Member, Scan, Space, Txn};
use portolan_dns::{DomainName, ZoneName};
use portolan_dnssec::{DnssecError, Parents, SigningView, ZoneKey, ZoneKeys};
use portolan_types::{Joined as _, Revision, message, now_ms};

use crate::documents::{ZoneDocument, sets_at, zone_key};
use crate::options::Options;

const MOST_PARENT_SERVERS: usize = 16;

/// Manages the keys of the zones of the provider `local`. Works on every member, whether or not it answers queries.
#[derive(Clone)]
pub struct ZoneSigning {
    pub(super) member: Member,
    pub(super) documents: Documents,
    pub(super) parents: Arc<dyn Parents>,
    /// How often the leader queries the parent of a zone that waits for a change of its DS.
    pub(super) interval: Duration,
    pub(super) answers_queries: bool,
    pub(super) has_secondaries: bool,
}

impl ZoneSigning {
    /// Creates the manager of zone keys. `options` are those of this member's DNS server. `interval` is how often the
    /// leader queries the parent of a zone that waits for a change of its DS.
    pub fn new(
        member: Member,
        options: &Options,
        parents: Box<dyn Parents>,
        interval: Duration,
    ) -> Arc<Self> {
        let signing = Arc::new(Self {
            documents: Documents::new(member.clone(), Space::Steering),
            member,
            parents: parents.into(),
            interval,
            answers_queries: options.listen.is_some(),
            has_secondaries: !options.transfer.is_empty() || !options.notify.is_empty(),
        });
        signing.answer_members();
        signing
    }

    /// A copy of this manager of DNSSEC keys that reads and writes the store through the handle `member`.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self { member: member.clone(), documents: self.documents.through(member), ..self.clone() }
    }

    /// The DNSSEC status of all signed zones.
    pub async fn list(&self) -> Result<Vec<SigningView>, DnssecError> {
        let zones = signed_zones(&self.member, Linearizable).await?;
        Ok(zones.iter().map(|(zone, keys)| keys.document.view(zone)).collect())
    }

    /// The DNSSEC status of one zone; `None` if it is not signed.
    pub async fn get(&self, zone: &ZoneName) -> Result<Option<SigningView>, DnssecError> {
        Ok(self.load(zone).await?.map(|keys| keys.document.view(zone)))
    }

    /// Enables signing for a zone. A zone that is already signed keeps its keys, and also its `parent_servers` unless
    /// others are given.
    pub async fn enable(
        &self,
        zone: &ZoneName,
        parent_servers: Option<&[String]>,
    ) -> Result<SigningView, DnssecError> {
        self.check_servers(parent_servers.unwrap_or_default())?;
        let faults = self.ask_members().await.faults(zone);
        if !faults.is_empty() {
            return Err(DnssecError::Conflict(faults.joined("; ")));
        }
        until_settled(|| async {
            let zone_key = zone_key(zone);
            let served = self.documents.load::<ZoneDocument>(&zone_key, Linearizable);
            let served = served.await?.ok_or_else(|| DnssecError::NotServed(zone.clone()))?;
            let (mut keys, read) = match self.load(zone).await? {
                Some(stored) => (stored.document, stored.modified),
                None => (ZoneKeys::new(self.draw(zone)?), Revision::ZERO),
            };
            keys.resume();
            if let Some(servers) = parent_servers {
                keys.parent_servers = servers.to_vec();
            }
            let txn = Txn::new().guard(Space::Steering, zone_key, served.modified);
            self.save(txn, zone, read, &keys).await
        })
        .await
    }

    /// Begins to replace the zone's key.
    pub async fn roll(&self, zone: &ZoneName) -> Result<SigningView, DnssecError> {
        let others = format!("{}DNSKEY/", sets_at(zone, &DomainName::apex(zone)));
        let others = self.member.scan(Space::Steering, Scan::prefix(others), Linearizable);
        if !others.await.map_err(DocumentError::from)?.items.is_empty() {
            return Err(DnssecError::Conflict(message!(
                "local-another-signer-not-publish-new",
                "{zone} has another signer, which would not publish the new key in time; remove the DNSKEY records of \
                 the zone first"
            )));
        }
        self.change(zone, |keys| {
            // Generate keys until the tag is unused, because operators and validators tell keys apart by their tags.
            let mut key = self.draw(zone)?;
            while keys.has_tag(key.tag()) {
                key = self.draw(zone)?;
            }
            keys.roll(zone, key)
        })
        .await
    }

    /// Starts to disable signing for the zone.
    pub async fn disable(&self, zone: &ZoneName) -> Result<SigningView, DnssecError> {
        self.change(zone, |keys| {
            keys.disable();
            Ok(())
        })
        .await
    }

    /// Records an operator's confirmation that the parent zone has published the DS records that this zone's DNSSEC
    /// signing is waiting for. Use it when the parent zone cannot be queried.
    pub async fn confirm(&self, zone: &ZoneName) -> Result<SigningView, DnssecError> {
        self.change(zone, |keys| keys.confirm(zone)).await
    }

    async fn change(
        &self,
        zone: &ZoneName,
        change: impl Fn(&mut ZoneKeys) -> Result<(), DnssecError> + Sync,
    ) -> Result<SigningView, DnssecError> {
        until_settled(|| async {
            let stored = self.load(zone).await?;
            let mut stored = stored.ok_or_else(|| DnssecError::NotSigned(zone.clone()))?;
            change(&mut stored.document)?;
            self.save(Txn::new(), zone, stored.modified, &stored.document).await
        })
        .await
    }

    async fn load(&self, zone: &ZoneName) -> Result<Option<Stored<ZoneKeys>>, DocumentError> {
        self.documents.load(&ZoneKeys::key(zone), Linearizable).await
    }

    async fn save(
        &self,
        txn: Txn,
        zone: &ZoneName,
        read: Revision,
        keys: &ZoneKeys,
    ) -> Result<SigningView, DnssecError> {
        let txn = txn.put_if(Space::Steering, &ZoneKeys::key(zone), read, keys);
        self.documents.commit(txn).await?;
        self.member.side_effect(|| tracing::info!(%zone, phase = ?keys.phase(), "an order about the signing of a zone is stored"));
        Ok(keys.view(zone))
    }

    fn draw(&self, zone: &ZoneName) -> Result<ZoneKey, DnssecError> {
        let lacking = DnssecError::Unavailable(message!(
            "local-member-no-cluster-key-yet",
            "this member has no cluster key yet; ask another one"
        ));
        ZoneKey::generate(&self.member.cluster_key().ok_or(lacking)?, zone, now_ms())
    }

    fn check_servers(&self, servers: &[String]) -> Result<(), DnssecError> {
        if servers.len() > MOST_PARENT_SERVERS {
            return Err(DnssecError::Invalid {
                at: "parent_servers".to_owned(),
                message: message!(
                    "local-entries-more-than",
                    "has {count} entries, more than {MOST_PARENT_SERVERS}",
                    count = servers.len()
                ),
            });
        }
        servers.iter().enumerate().try_for_each(|(index, server)| {
            let at = format!("parent_servers[{index}]");
            self.parents.check(server).map_err(|message| DnssecError::Invalid { at, message })
        })
    }
}

/// The keys of all signed zones.
pub async fn signed_zones(
    member: &Member,
    consistency: Consistency,
) -> Result<Vec<(ZoneName, Stored<ZoneKeys>)>, DocumentError> {
    let documents = Documents::new(member.clone(), Space::Steering);
    let all = documents.list(ZoneKeys::KEYS, consistency).await?;
    let named = all.into_iter().filter_map(|(name, keys)| {
        let zone = ZoneKeys::zone_of(&format!("{}{name}", ZoneKeys::KEYS))?;
        Some(keys.map(|keys| (zone, keys)))
    });
    named.collect()
}
