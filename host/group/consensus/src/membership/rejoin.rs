//! Checks whether a removed member may be added again.
//!
//! The removed member's own data directory may rejoin if its log is intact. A copy of it may not: the copy lacks
//! entries that the member has acknowledged, or runs beside the original under the same id.

use std::time::Duration;

use portolan_store::{Boot, Incarnation, MemberId, MemberNode};
use portolan_types::message;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::history::boots;
use crate::member::Member;
use crate::peers::{Link, RpcRequest};

const TOPIC: &str = "returning";
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

/// A member's address and progress when the leader began to remove it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Departure {
    addr: String,
    /// The index of the last committed Raft log entry that the departed member had acknowledged.
    confirmed: u64,
}

impl Departure {
    pub(crate) fn of(leader: &Member, id: MemberId, node: &MemberNode) -> Self {
        let metrics = leader.core().raft_metrics();
        let has = metrics.replication.and_then(|all| *all.get(&id)?);
        Self {
            addr: node.addr.clone(),
            confirmed: has.min(metrics.last_applied).map_or(0, |it| it.index),
        }
    }
}

/// What a returning member reports about its data directory, so that the leader can detect a copy.
#[derive(Debug, Serialize, Deserialize)]
struct DirectorySummary {
    /// The ids of the daemon's recent starts that it reported to the group. If the group knows of a later start, this
    /// data directory is an old copy.
    reported: Vec<Boot>,
    /// The index of the last entry in the member's log.
    last: u64,
}

/// Registers the handler that describes this member's data directory to a leader that is about to add the member again
/// after a removal.
pub(crate) fn answer(member: &Member) {
    member.answer_with(TOPIC, |member, _| {
        let directory = DirectorySummary {
            reported: member.core().group.file().reported,
            last: member.core().log.last().map_or(0, |id| id.index),
        };
        postcard::to_vec(&directory).unwrap_or_default()
    });
}

/// Checks that a removed member may be added again under its old `id`. The daemon at `addr` must still have the data
/// directory from the time of the removal, and not an older copy.
///
/// # Errors
/// [`Error::CannotAdd`] with the reason.
pub(crate) async fn check(
    leader: &Member,
    id: MemberId,
    addr: &str,
    incarnation: Incarnation,
) -> Result<(), Error> {
    let link = Link::to(addr).from(&leader.core().group);
    let link = link.expecting(id, Some(incarnation));
    let question = RpcRequest::new(TOPIC, Vec::new());
    let answer = link.call(&question, ANSWERS_WITHIN).await;
    let directory = answer
        .map_err(|error| error.to_string())
        .and_then(|answer| postcard::from_bytes(&answer).map_err(|error| error.to_string()));
    let departure = leader.registry().departure_of(id).await?;
    let last_boot = boots::last_of(&leader.core().store.state(), id, incarnation);
    let objection = match directory {
        Ok(directory) => objection(addr, &directory, departure.as_ref(), last_boot),
        Err(reason) => Some(format!("it does not tell what its directory holds ({reason})")),
    };
    objection.map_or(Ok(()), |objection| {
        let reason = message!("group-removed-join-again-new-member", "it was removed from the group, and {objection}. To join again as a new member, empty its data \
             directory and start it with --join");
        Err(Error::cannot_add(id, addr, reason))
    })
}

fn objection(
    addr: &str,
    directory: &DirectorySummary,
    departure: Option<&Departure>,
    last_boot: Option<Boot>,
) -> Option<String> {
    let has_forgotten = last_boot.is_some_and(|it| boots::has_forgotten(&directory.reported, it));
    if has_forgotten || departure.is_some_and(|it| directory.last < it.confirmed) {
        return Some("this is an old copy of its directory".to_owned());
    }
    let elsewhere = departure.filter(|it| it.addr != addr)?;
    Some(format!(
        "it can only return at {}, where it was: a directory elsewhere may be a copy",
        elsewhere.addr
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_directory_that_left_returns() {
        let earlier = Boot::after(None);
        let known = Boot::after(Some(earlier));
        let departure = r#"{"addr":"a:1","confirmed":50}"#;
        let departure: Departure = serde_json::from_str(departure).unwrap();
        let returns = |addr, boot, last| {
            let reported = vec![boot];
            objection(addr, &DirectorySummary { reported, last }, Some(&departure), Some(known))
                .is_none()
        };
        assert!(returns("a:1", known, 50) && returns("a:1", Boot::after(Some(known)), 53));
        assert!(!returns("a:1", known, 49), "copied while it ran");
        assert!(!returns("a:1", Boot::after(Some(earlier)), 50), "copied before a start");
        assert!(!returns("b:1", known, 50), "copied to another place");
    }
}
