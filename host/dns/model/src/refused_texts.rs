//! Retries a record set without its comments or tags if the provider refuses them, so that they cannot block a
//! failover.
//!
//! A retry never leaves out boolean attributes. For example, a record must keep its `proxied` flag, so that the address
//! of the origin server stays hidden.

use portolan_types::{ToMessage as _, message};

use crate::{
    Action, Attributes, Caps, Desired, DnsProvider, Normalized, Observation, RecordSet, Refusal,
    ZoneName, normalize,
};

/// Which text attributes (comments, tags) a retry of a refused set leaves out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Omission {
    /// Writes the record set to the provider without the comments and tags that an operator has set. They stay in
    /// Portolan's desired state, so nothing is lost.
    Requested,
    /// Sends the record set without any comments or tags. This also omits those inherited from earlier records with the
    /// same name.
    All,
}

impl Omission {
    /// The ways to leave comments and tags out of a refused record set, in the order in which they are tried.
    pub const IN_TURN: [Self; 2] = [Self::Requested, Self::All];

    fn apply(self, attributes: &mut Attributes, requested: Option<&Attributes>) {
        let is_omitted =
            |name: &str| self == Self::All || requested.is_some_and(|it| it.0.contains_key(name));
        attributes.0.retain(|name, value| value.is_switch() || !is_omitted(name));
    }

    /// Returns a copy of the record set without comments and tags, or `None` if there is nothing to remove. The variant
    /// `All` removes every comment and tag. `Requested` removes only those in `requested`, the attributes that an
    /// operator has set.
    pub fn of_set(self, set: &RecordSet, requested: Option<&Attributes>) -> Option<RecordSet> {
        let mut plain = set.clone();
        plain.details.as_mut()?.attributes.values_mut().for_each(|it| self.apply(it, requested));
        (plain != *set).then_some(plain)
    }

    fn of_desired(self, set: &Desired) -> Option<Desired> {
        let mut plain = set.clone();
        for attributes in plain.carried.values_mut().chain([&mut plain.attributes]) {
            self.apply(attributes, Some(&set.attributes));
        }
        (plain != *set).then_some(plain)
    }
}

impl Action {
    /// Whether the change affects only comments and tags, so that clients get the same answers without it.
    pub fn changes_only_texts(&self) -> bool {
        self.before.as_ref().zip(self.after.as_ref()).is_some_and(|(before, after)| {
            before.data == after.data
                && Omission::All.of_set(after, None).is_some_and(|it| before.has_attributes_of(&it))
        })
    }
}

/// The DNS provider may have rejected record sets only for their comments or tags. This asks whether it would accept
/// each rejected set without them. If so, they are removed from the set, and `normalized` is updated. Returns the
/// original rejection reasons of those sets. If the provider cannot be asked, the set stays rejected.
pub async fn leave_out_refused_texts(
    provider: &dyn DnsProvider,
    zone: &ZoneName,
    caps: &Caps,
    desired: &mut [Desired],
    normalized: &mut Normalized,
) -> Vec<Refusal> {
    let mut reasons = Vec::new();
    for omission in Omission::IN_TURN {
        let (mut refused, mut plain) = (Vec::new(), Vec::new());
        for set in desired.iter_mut().filter(|it| it.names_attributes()) {
            if let Some(Err(error)) = normalized.get(&set.key)
                && error.is_rejection()
                && let Some(other) = omission.of_desired(set)
            {
                plain.push(other);
                refused.push((set, error.to_message()));
            }
        }
        let Ok(mut answers) =
            normalize(provider, zone, caps, &plain, &Observation::default()).await
        else {
            break;
        };
        for ((set, why), plain) in refused.into_iter().zip(plain) {
            if let Some(answer @ Ok(_)) = answers.remove(&set.key) {
                *set = plain;
                normalized.insert(set.key.clone(), answer);
                let reason = message!(
                    "record-attributes-refused",
                    "the provider refuses its attributes: {why}"
                );
                reasons.push(Refusal { key: set.key.clone(), reason });
            }
        }
    }
    reasons
}
