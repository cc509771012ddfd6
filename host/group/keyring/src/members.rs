//! How members ask one another for keys, over their own connections.
//!
//! An empty request asks for the ids of the keys that a member holds. A request with a key id asks for that key.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::{ClusterKey, KeyId, Member, MemberId};
use portolan_types::message;
use zeroize::Zeroizing;

use crate::keyring::Keyring;
use crate::rotation::MemberKeys;

const TOPIC: &str = "cluster-key";
/// The time limit for an answer.
const PATIENCE: Duration = Duration::from_secs(2);

impl Keyring {
    /// Registers the handler for other members' key requests.
    pub(crate) fn answer_members(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        self.member.on_ask(TOPIC, move |question| {
            let key = weak.upgrade().and_then(|it| it.member.cluster_key());
            let answer = key.map(|key| reply(&key, &question));
            async move { answer.unwrap_or_default() }
        });
    }

    /// Asks all members which keys they hold.
    pub(crate) async fn held(&self, own: &ClusterKey) -> MemberKeys {
        let asked = others(&self.member).into_iter().map(|id| async move {
            let answer = self.member.ask(id, TOPIC, Vec::new(), PATIENCE).await;
            let keys = answer.map_err(|error| error.reason).and_then(|answer| {
                parse_ids(&answer).ok_or_else(|| message!("key-it-has", "it has no key yet"))
            });
            (id, keys)
        });
        let mut held: MemberKeys = join_all(asked).await.into_iter().collect();
        held.insert(self.member.id(), Ok(own.ids()));
        held
    }

    /// Gets a key from any member that has it.
    pub(crate) async fn fetch(&self, id: KeyId) -> Option<ClusterKey> {
        for other in others(&self.member) {
            let question = id.as_bytes().to_vec();
            let answer = self.member.ask(other, TOPIC, question, PATIENCE).await;
            let bytes = Zeroizing::new(answer.unwrap_or_default());
            // A key's id is derived from the key, so an answer with the wrong key is detected.
            let key = ClusterKey::from_bytes(&bytes).filter(|key| key.ids() == [id]);
            if key.is_some() {
                return key;
            }
        }
        None
    }
}

fn others(member: &Member) -> Vec<MemberId> {
    let ids = member.addresses().into_keys();
    ids.filter(|id| *id != member.id()).collect()
}

fn reply(key: &ClusterKey, question: &[u8]) -> Vec<u8> {
    match parse_ids(question).as_deref() {
        Some([id]) => key.only(&[*id]).map(|key| key.to_bytes().to_vec()).unwrap_or_default(),
        _ => key.ids().iter().flat_map(|id| *id.as_bytes()).collect(),
    }
}

/// Parses the key ids in a request or an answer. `None` if there are none, or if the bytes are malformed.
fn parse_ids(bytes: &[u8]) -> Option<Vec<KeyId>> {
    let ids = bytes.chunks(KeyId::BYTES);
    let ids = ids.map(|id| Some(KeyId::from_bytes(id.try_into().ok()?)));
    let ids: Vec<KeyId> = ids.collect::<Option<_>>()?;
    (!ids.is_empty()).then_some(ids)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_lists_its_key_ids_and_returns_a_requested_key() {
        let (old, new) = (ClusterKey::random(), ClusterKey::random());
        let both = old.and(&new);
        assert_eq!(parse_ids(&reply(&both, &[])), Some(both.ids()));
        let id = new.ids()[0];
        let given = reply(&both, id.as_bytes());
        assert_eq!(ClusterKey::from_bytes(&given).unwrap().ids(), [id]);
        assert!(reply(&old, id.as_bytes()).is_empty());
        assert_eq!(parse_ids(&[0; 9]), None);
    }
}
