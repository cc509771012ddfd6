//! The state of each zone, for operators.

use portolan_dns::{BindingName, RecordKey, ZoneName};
use portolan_types::{Document, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ActiveCopy, Scope};

/// The maximum number of record sets with a problem that a zone's status lists. The counters still include all of them.
const NAMED: usize = 100;

/// The state of a zone in one word.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ZoneState {
    /// The zone has not been compared with the provider yet, or cannot be while the provider's plugin is being
    /// compiled.
    #[default]
    Unknown,
    /// The provider has all desired record sets, except those whose change was refused.
    InSync,
    /// Some changes still have to be made.
    Pending,
    /// The zone could not be read or changed at the provider.
    Failing,
}

/// Why a record set is not in the desired state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "ZoneTroubleKind")]
pub enum RecordTroubleKind {
    /// The change of the record set was refused, and an operator has to resolve that.
    Refused,
    /// A change failed, and will be tried again.
    Failing,
    /// The record set changed as a side effect of a change that Portolan made, although Portolan did not ask for that.
    #[serde(rename = "beside")]
    Unmanaged,
    /// The provider lists the record set in the zone, but its name is outside the zone.
    Stray,
}

/// A record set that is not in the desired state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ZoneTrouble")]
pub struct RecordTrouble {
    /// The record set.
    pub key: RecordKey,
    /// The kind of problem that the record set has.
    pub kind: RecordTroubleKind,
    /// Why the record set is not in the desired state.
    pub reason: Message,
    /// When the provider last rejected the record set's change with a permanent error. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected_ms: Option<u64>,
    /// Whether only the records' comments or tags are missing at the provider, so that clients still get the desired
    /// answers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_texts: bool,
}

impl RecordTrouble {
    /// Creates a report of a record set's problem, other than a change that the provider rejected.
    pub fn new(key: RecordKey, kind: RecordTroubleKind, reason: Message) -> Self {
        Self { key, kind, reason, rejected_ms: None, only_texts: false }
    }
}

/// The state of a zone at one DNS provider, for a zone that has several providers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProviderStatus {
    /// The provider's name.
    pub provider: BindingName,
    /// The state in one word.
    pub state: ZoneState,
    /// The error that affects the whole zone at this provider.
    pub error: Option<Message>,
    /// How many changes still have to be made at this provider.
    pub pending: usize,
    /// How many record sets at this provider are refused and need an operator.
    pub refused: usize,
    /// When the zone was last in sync at this provider. Milliseconds since 1970.
    pub last_good_ms: Option<u64>,
}

/// The state of a zone. The leader reports it live, and other members show what the leader last stored. The leader
/// stores it whenever anything but a timestamp changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneStatus {
    /// The zone.
    pub zone: ZoneName,
    /// The provider that serves the zone. If there are several, the one that has served it longest.
    pub provider: Option<BindingName>,
    /// The zone's state in one word.
    pub state: ZoneState,
    /// Whether Portolan only watches the zone, so that its changes stay pending.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watched: bool,
    /// The error that concerns the zone as a whole.
    pub error: Option<Message>,
    /// How many changes still have to be made.
    pub pending: usize,
    /// How many record sets are refused and need an operator.
    pub refused: usize,
    /// How many record sets are unmanaged.
    pub unmanaged: usize,
    /// The record sets that are not in the desired state; at most the first hundred.
    pub troubles: Vec<RecordTrouble>,
    /// How many record sets were repaired after drift since the current leader took over.
    pub drift_repaired: u64,
    /// When the zone was last compared with the provider. Milliseconds since 1970.
    pub last_reconcile_ms: Option<u64>,
    /// When the zone was last in sync. Milliseconds since 1970.
    pub last_good_ms: Option<u64>,
    /// When the zone is next compared with the provider. Milliseconds since 1970.
    pub next_attempt_ms: Option<u64>,
    /// The approximate time between reads of the zone while nothing changes, in milliseconds. It is
    /// `steering.interval_ms` plus the time that the last regular read had to wait for other zones and the vendor's
    /// quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_interval_ms: Option<u64>,
    /// The zone's state at each provider, if it has several. The other fields then hold the worst state, the oldest
    /// times, and the sums.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub providers: Vec<ProviderStatus>,
}

impl Document for ZoneStatus {}

impl ZoneStatus {
    /// The status of a zone that was never compared.
    pub fn new(zone: ZoneName) -> Self {
        Self {
            zone,
            provider: None,
            state: ZoneState::Unknown,
            watched: false,
            error: None,
            pending: 0,
            refused: 0,
            unmanaged: 0,
            troubles: Vec::new(),
            drift_repaired: 0,
            last_reconcile_ms: None,
            last_good_ms: None,
            next_attempt_ms: None,
            read_interval_ms: None,
            providers: Vec::new(),
        }
    }

    /// Combines the statuses of a zone at its providers into one. `None` if the list is empty.
    pub fn of_copies(copies: &[Self]) -> Option<Self> {
        let [first, _, ..] = copies else {
            return copies.first().cloned();
        };
        let each = || copies.iter();
        let at = |copy: &Self, text: &Message| match &copy.provider {
            Some(provider) => message!("dns-at-provider-text", "at {provider}: {text}"),
            None => text.to_owned(),
        };
        let errors = each().filter_map(|it| Some(at(it, it.error.as_ref()?)));
        let troubles = each().flat_map(|copy| {
            copy.troubles
                .iter()
                .map(move |it| RecordTrouble { reason: at(copy, &it.reason), ..it.clone() })
        });
        let worst = [ZoneState::Failing, ZoneState::Pending, ZoneState::Unknown]
            .into_iter()
            .find(|state| each().any(|it| it.state == *state));
        Some(Self {
            zone: first.zone.clone(),
            provider: first.provider.clone(),
            state: worst.unwrap_or(ZoneState::InSync),
            watched: first.watched,
            error: errors.reduce(|all, next| message!("{all}; {next}")),
            pending: each().map(|it| it.pending).sum(),
            refused: each().map(|it| it.refused).sum(),
            unmanaged: each().map(|it| it.unmanaged).sum(),
            troubles: troubles.take(NAMED).collect(),
            drift_repaired: each().map(|it| it.drift_repaired).sum(),
            last_reconcile_ms: each().map(|it| it.last_reconcile_ms).min().flatten(),
            last_good_ms: each().map(|it| it.last_good_ms).min().flatten(),
            next_attempt_ms: each().filter_map(|it| it.next_attempt_ms).min(),
            read_interval_ms: each().filter_map(|it| it.read_interval_ms).max(),
            providers: each().filter_map(Self::summary).collect(),
        })
    }

    fn summary(&self) -> Option<ProviderStatus> {
        Some(ProviderStatus {
            provider: self.provider.clone()?,
            state: self.state,
            error: self.error.clone(),
            pending: self.pending,
            refused: self.refused,
            last_good_ms: self.last_good_ms,
        })
    }

    /// Whether this status was written for the provider that now has this copy of the zone, and is not left over from
    /// an earlier provider.
    pub fn is_of(&self, active: &ActiveCopy) -> bool {
        active.binding.is_none() || active.binding == self.provider
    }

    /// Updates the zone's list of record set problems. The entries for the domain names in `scope` are replaced with
    /// `troubles`. The list keeps at most `NAMED` entries.
    pub fn name_troubles(&mut self, scope: &Scope, troubles: impl Iterator<Item = RecordTrouble>) {
        self.troubles.retain(|trouble| !scope.has(&trouble.key.name));
        let room = NAMED - self.troubles.len().min(NAMED);
        self.troubles.extend(troubles.take(room));
    }

    /// Returns a copy without the timestamps. The status is stored only when this copy changes.
    pub fn timeless(&self) -> Self {
        Self { last_reconcile_ms: None, last_good_ms: None, next_attempt_ms: None, ..self.clone() }
    }
}
