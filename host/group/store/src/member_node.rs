//! A member's entry in the Raft membership: its address and the identity of its data directory.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::identity::Incarnation;

/// Separates a member's address from the identity of its data directory in the log, the checkpoint and messages. No
/// address contains it.
const SEPARATOR: char = '#';

/// A member's address and the identity of its data directory, used as openraft's `Node`.
///
/// The HTTP API shows `{"addr": "host:port"}`. The log, the checkpoint and messages hold `host:port#incarnation`, where
/// the incarnation identifies the data directory. A membership from an older release has only the address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberNode {
    /// `host:port` where the member is reached.
    pub addr: String,
    /// The identity of the member's data directory; `None` if the member was added by a release that did not record
    /// such identities.
    pub incarnation: Option<Incarnation>,
}

impl MemberNode {
    /// Creates the entry for a member at `addr` with this data directory.
    pub fn new(addr: impl Into<String>, incarnation: Incarnation) -> Self {
        Self { addr: addr.into(), incarnation: Some(incarnation) }
    }

    /// Whether `incarnation`, the random id of a data directory, matches the id that the group recorded when it added
    /// this member. Also true if the group recorded none.
    pub fn is(&self, incarnation: Incarnation) -> bool {
        self.incarnation.is_none_or(|known| known == incarnation)
    }
}

/// The JSON form of a `MemberNode`, which shows only the address.
#[derive(Serialize, Deserialize)]
struct JsonNode<T> {
    addr: T,
}

impl Serialize for MemberNode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return JsonNode { addr: &self.addr }.serialize(serializer);
        }
        match self.incarnation {
            Some(incarnation) => {
                serializer.collect_str(&format_args!("{}{SEPARATOR}{incarnation}", self.addr))
            }
            None => self.addr.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for MemberNode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            let JsonNode { addr } = JsonNode::deserialize(deserializer)?;
            return Ok(Self { addr, incarnation: None });
        }
        let text = String::deserialize(deserializer)?;
        let Some((addr, incarnation)) = text.split_once(SEPARATOR) else {
            return Ok(Self { addr: text, incarnation: None });
        };
        Ok(Self {
            addr: addr.to_owned(),
            incarnation: Some(incarnation.parse().map_err(D::Error::custom)?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_reads_back_and_people_see_its_address() {
        let node = MemberNode::new("[::1]:8420", Incarnation::random());
        let stored = postcard::to_vec(&node).unwrap();
        assert_eq!(postcard::from_bytes::<MemberNode>(&stored).unwrap(), node);
        let shown = serde_json::to_string(&node).unwrap();
        assert_eq!(shown, r#"{"addr":"[::1]:8420"}"#);
    }

    #[test]
    fn a_membership_from_before_there_were_incarnations_is_read() {
        let stored = postcard::to_vec(&openraft::BasicNode::new("a:1")).unwrap();
        let node: MemberNode = postcard::from_bytes(&stored).unwrap();
        assert_eq!((node.addr.as_str(), node.incarnation), ("a:1", None));
        assert!(node.is(Incarnation::random()));
    }
}
