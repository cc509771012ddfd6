//! Reports which members of the Raft group have a copy of a plugin's WebAssembly file, and why the others do not.

use portolan_consensus::MemberId;
use portolan_types::{Joined as _, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A member, and whether it has a component.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Holder {
    /// The member's id.
    pub member: MemberId,
    /// Why the member does not have the component yet. None if it has the component.
    pub missing: Option<Message>,
}

/// Lists the members that lack the component, with reasons: `member 3: no answer; member 4: …`.
pub(crate) fn list(holders: &[Holder]) -> Message {
    let missing = holders.iter().filter_map(|holder| {
        let reason = holder.missing.as_ref()?;
        Some(message!("plugin-member", "member {member}: {reason}", member = holder.member))
    });
    missing.collect::<Vec<_>>().joined("; ")
}

/// Whether more than half of the Raft voters have a copy of a plugin's WebAssembly component.
pub(crate) fn is_majority(voters: &[MemberId], holders: &[Holder]) -> bool {
    let has_it = |voter: &&MemberId| {
        let mut holders = holders.iter();
        holders.any(|holder| holder.member == **voter && holder.missing.is_none())
    };
    voters.iter().filter(has_it).count() * 2 > voters.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn learners_do_not_make_a_majority() {
        let holder = |member, has_it: bool| Holder {
            member,
            missing: (!has_it).then(|| "no answer".into()),
        };
        let holders = [holder(1, true), holder(2, false), holder(3, false)];
        assert!(!is_majority(&[1, 2, 3], &holders));
        assert!(is_majority(&[1], &holders));
        assert!(!is_majority(&[1, 2], &holders));
        let holders = [holder(1, true), holder(2, true), holder(3, false)];
        assert!(is_majority(&[1, 2, 3], &holders));
        let expected = "member 3: no answer";
        assert_eq!(list(&holders), expected);
    }
}
