//! The DNSSEC status of a zone as operators see it, and the problems that are reported for it.

use std::collections::BTreeSet;

use portolan_dns::ZoneName;
use portolan_types::{Joined as _, Message, Trouble, TroubleKind, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::key::ZoneKey;
use crate::phase::SigningPhase::{self, *};
use crate::zone_keys::ZoneKeys;

/// The DNSSEC status of a zone. It contains no private key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SigningView {
    /// The zone.
    pub zone: ZoneName,
    /// The zone's DNSSEC phase.
    pub phase: SigningPhase,
    /// What happens next, or what the operator has to do.
    pub next: Message,
    /// When the zone's current DNSSEC phase stops waiting for old answers to expire from resolver caches. Milliseconds
    /// since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// The DS record that the parent should have now. None while it should have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ds: Option<String>,
    /// The DNSKEY record of the key that the parent's DS should refer to. Some registrars take it instead of the DS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dnskey: Option<String>,
    /// The published keys.
    pub keys: Vec<ZoneKeyView>,
    /// The servers that are queried for the DS record. If empty, the parent zone's servers in the public DNS are
    /// queried.
    pub parent_servers: Vec<String>,
    /// The DS records that any of the parent's servers returned at the last successful query.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_ds: Option<BTreeSet<String>>,
    /// Whether an operator may confirm the DS record by hand. True if the current phase of DNSSEC signing waits for a
    /// change at the parent zone, and the parent zone cannot be queried.
    pub can_be_confirmed: bool,
    /// The members that have not confirmed the zone's current DNSSEC keys. Until they do, the timer that lets old
    /// answers expire from resolver caches does not start.
    pub silent_members: Vec<u64>,
    /// Messages about the problems with the zone's DNSSEC signing.
    pub troubles: Vec<Message>,
}

/// A DNSSEC key that a zone publishes, as the API shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneKeyView {
    /// The key tag: the number that the key's DS record begins with.
    pub tag: u16,
    /// What the key is used for.
    pub role: KeyRole,
    /// When the DNSSEC key was created, in milliseconds since 1970.
    pub created_ms: u64,
}

/// The role of a published DNSSEC key: in use, about to be used, or replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum KeyRole {
    /// The key signs the zone's data.
    Active,
    /// The key will replace the active key.
    Incoming,
    /// The key has been replaced by the active key.
    Outgoing,
}

impl ZoneKeys {
    /// The zone's DNSSEC status as operators see it.
    pub fn view(&self, zone: &ZoneName) -> SigningView {
        let roles = [
            (Some(&self.active), KeyRole::Active),
            (self.incoming.as_ref(), KeyRole::Incoming),
            (self.outgoing.as_ref(), KeyRole::Outgoing),
        ];
        let keys = roles.into_iter().filter_map(|(key, role)| {
            let (tag, created_ms) = (key?.tag(), key?.created_ms);
            Some(ZoneKeyView { tag, role, created_ms })
        });
        let sets = self.parent.as_ref().map(|parent| &parent.sets);
        let troubles = self.troubles(zone).into_iter();
        SigningView {
            zone: zone.clone(),
            phase: self.phase,
            next: self.next(zone),
            until_ms: self.until_ms,
            ds: self.wanted().map(|key| key.ds_text(zone)),
            dnskey: self.wanted().map(ZoneKey::dnskey_text),
            keys: keys.collect(),
            parent_servers: self.parent_servers.clone(),
            parent_ds: sets.map(|sets| sets.iter().flatten().cloned().collect()),
            can_be_confirmed: self.blocked_by().is_some(),
            silent_members: self.awaited.clone(),
            troubles: troubles.map(|trouble| trouble.message).collect(),
        }
    }

    /// What happens next in the zone's DNSSEC signing, or what the operator has to do.
    pub(crate) fn next(&self, zone: &ZoneName) -> Message {
        if let Some(member) = self.awaited.first() {
            return message!(
                "dnssec-member-not-respond-may-still",
                "member {member} does not respond, and may still answer as before; start it, or remove it"
            );
        }
        let tag = self.active.tag();
        match self.phase {
            Signing => message!(
                "dnssec-unsigned-answers-expire-caches",
                "unsigned answers have to expire from caches; then the DS is shown"
            ),
            AwaitingDs => message!(
                "dnssec-give-ds-key-registrar",
                "give the DS of the key {tag} to the registrar of {zone}"
            ),
            Secure => message!("dnssec-nothing-resolvers", "nothing; resolvers validate the zone"),
            IntroducingKey => message!(
                "dnssec-resolvers-learn-new-key",
                "resolvers have to learn the new key; then its DS is shown"
            ),
            AwaitingNewDs => {
                message!(
                    "dnssec-registrar-replace-old-ds-key",
                    "have the registrar of {zone} replace the old DS with that of the key {tag}"
                )
            }
            RetiringKey => {
                message!(
                    "dnssec-old-ds-old-signatures-expire",
                    "the old DS and the old signatures have to expire from caches; then the old key is deleted"
                )
            }
            AwaitingDsRemoval => {
                message!("dnssec-registrar-remove-ds", "have the registrar of {zone} remove the DS")
            }
            Unsigning => message!(
                "dnssec-ds-expire-caches",
                "the DS has to expire from caches; then signing ends"
            ),
        }
    }

    /// Why the parent zone cannot be queried for its DS records, if that blocks the current DNSSEC phase.
    fn blocked_by(&self) -> Option<&Message> {
        let is_needed = self.phase.waits_for_parent() && !self.is_confirmed;
        self.parent_error.as_ref().filter(|_| is_needed)
    }

    /// The zone's DNSSEC problems. Each one either keeps resolvers from validating the zone, or keeps the leader from
    /// starting the next phase of a key change.
    pub fn troubles(&self, zone: &ZoneName) -> Vec<Trouble> {
        let is_ours = |ds: &String| self.all().any(|key| key.matches(zone, ds));
        let mut sets = self.parent.iter().flat_map(|parent| &parent.sets);
        let foreign = sets.find(|set| !set.is_empty() && !set.iter().any(is_ours));
        let mismatch = foreign.map(|set| {
            let tags = Vec::from_iter(set.iter().filter_map(|ds| ds.split(' ').next())).join(", ");
            message!("dnssec-parent-ds-key-matches-no", "the parent's DS (key {tags}) matches no key of {zone}, so validating resolvers reject all of its \
                 answers; have the registrar remove it, or replace it with the DS that `portolan dns dnssec show \
                 {zone}` prints")
        });
        let faults = Vec::from_iter(mismatch.into_iter().chain(self.faults.iter().cloned()));
        let broken = (!faults.is_empty())
            .then(|| Trouble::new(TroubleKind::DnssecBroken, zone, faults.joined("; ")));
        let unknown = self.blocked_by().map(|why| {
            let text = message!("dnssec-parent-cannot-asked-ds-name", "the parent of {zone} cannot be asked for its DS: {why}; name its servers with `portolan dns dnssec \
                 enable {zone} --parent-server HOST`, or vouch for it with `portolan dns dnssec confirm {zone}`");
            Trouble::new(TroubleKind::NotVerified, format!("{zone} DS"), text)
        });
        broken.into_iter().chain(unknown).collect()
    }
}
