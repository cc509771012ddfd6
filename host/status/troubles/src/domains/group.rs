//! Troubles of the Raft group and its members, derived from each member's status report and from what the leader knows
//! about the members.

use portolan_consensus::{GroupView, MemberId, MemberView};
use portolan_types::{Message, Trouble, TroubleKind, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::store;
use crate::report::{Report, Reports};

/// A member that has not answered for this long is reported as unresponsive. This spans many heartbeat intervals, even
/// between distant members.
pub(crate) const SILENT_AFTER_MS: u64 = 10_000;
/// A member counts as behind once it has lacked committed entries for this long. The value equals the longest time that
/// the leader waits for a write to reach a majority.
const BEHIND_AFTER_MS: u64 = 30_000;

/// The leader's status report or, if that is missing, the report of the member that answers the request.
pub(super) fn best_report<'a>(own: &'a Report, reports: &'a Reports) -> &'a Report {
    let leader = own.group.leader.and_then(|leader| reports.get(&leader));
    let leaders = leader.and_then(|report| report.as_ref().ok());
    let leaders = leaders.filter(|report| report.group.is_leaders());
    leaders.unwrap_or(own)
}

/// The problems that a member can find by itself.
pub(crate) fn own(report: &Report) -> Vec<Trouble> {
    let mut troubles = of_member(report);
    if report.removed.is_none() {
        // Report a full store only for the member that answers the status request, because all members have the same
        // store.
        troubles.extend(report.room.and_then(store::trouble));
    }
    troubles
}

fn of_member(report: &Report) -> Vec<Trouble> {
    let mut troubles = report.troubles.clone();
    let (view, id) = (&report.group, report.group.id);
    if let Some(reason) = &report.removed {
        return vec![Trouble::new(TroubleKind::MemberRemoved, id, reason.clone())];
    }
    // A divergence of the Raft logs also causes "not ready" and "no leader", so report only the divergence.
    if let Some(reason) = &report.divergence {
        return vec![Trouble::new(TroubleKind::Diverged, "group", reason.clone())];
    }
    // If a problem with the member's disk is reported, do not also report that the member is not ready, which is only a
    // consequence.
    let is_reported = troubles.iter().any(|it| it.kind == TroubleKind::Disk);
    if let Some(reason) = report.not_ready.as_ref().filter(|_| !is_reported) {
        let text = message!("status-member-not-ready", "member {id} is not ready: {reason}");
        troubles.push(Trouble::new(TroubleKind::MemberNotReady, id, text));
    }
    // A standby member that is still waiting to join a group is not ready, but that is not a trouble.
    if view.leader.is_none() && !view.members.is_empty() {
        let changing = changing(view);
        let text = message!(
            "status-group-no-leader-nothing-can",
            "the group has no leader, so nothing can be changed{changing}"
        );
        troubles.push(Trouble::new(TroubleKind::NoLeader, "group", text));
    }
    troubles
}

/// The problems of the Raft group, as seen by the member that answers the status request.
pub(crate) fn troubles(asked: &Report, reports: &Reports) -> Vec<Trouble> {
    let mut troubles = own(asked);
    if asked.removed.is_some() || asked.divergence.is_some() {
        // Report nothing about the group if this member was removed from it or its log has diverged from the group's,
        // because its view of the group is then outdated.
        return troubles;
    }
    let view = &best_report(asked, reports).group;
    if view.is_leaders() && !view.has_quorum(SILENT_AFTER_MS) {
        let text = message!(
            "status-member-leads-no-majority-voters",
            "member {id} leads, and no majority of the voters has answered it for {silent_after_ms} s{view}",
            id = view.id,
            silent_after_ms = SILENT_AFTER_MS / 1_000,
            view = changing(view)
        );
        troubles.push(Trouble::new(TroubleKind::NoQuorum, "group", text));
    }
    for member in view.members.iter().filter(|it| it.id != asked.group.id) {
        let MemberView { id, address, .. } = member;
        match reports.get(id) {
            Some(Ok(report)) => {
                let theirs = of_member(report).into_iter();
                troubles.extend(theirs.filter(|it| it.kind != TroubleKind::NoLeader));
            }
            // A member that the local member cannot reach may still be up, so go by whether the leader hears from it.
            answer if !is_heard(view, member) => {
                let reason = answer.and_then(|answer| answer.as_ref().err());
                let reason = reason.map(|it| message!(": {it}")).unwrap_or_default();
                let who = if view.is_leaders() {
                    message!("status-leader", "the leader")
                } else {
                    message!("status-this-member", "this member")
                };
                let text = message!(
                    "status-not-hear-member",
                    "{who} does not hear member {id} at {address}{reason}"
                );
                troubles.push(Trouble::new(TroubleKind::MemberSilent, id, text));
            }
            _ => {}
        }
    }
    for behind in view.members.iter().filter_map(|it| behind(view, it)) {
        // A member that is behind is also not ready. Report only that it is behind.
        troubles
            .retain(|it| it.kind != TroubleKind::MemberNotReady || it.subject != behind.subject);
        troubles.push(behind);
    }
    troubles
}

/// During a joint-consensus membership change, a sentence that names both voter sets, for messages about a missing
/// majority. Otherwise empty.
fn changing(view: &GroupView) -> Message {
    match &view.voters[..] {
        [old, new] => message!(
            "status-voters-changing-each-these-sets",
            ". The voters are changing from {old:?} to {new:?}, and each of these sets needs its majority"
        ),
        _ => Message::default(),
    }
}

fn behind(view: &GroupView, member: &MemberView) -> Option<Trouble> {
    let ms = member.behind_ms.filter(|ms| *ms >= BEHIND_AFTER_MS)?;
    let cause = match member.bytes_per_second {
        Some(bytes) => message!(
            "status-data-reaches-kbit-wait-write",
            "data reaches it at {bytes} kbit/s: wait, write less, or give it a faster link",
            bytes = bytes / 125
        ),
        None => message!("status-read-log-check-disk", "read its log, and check its disk"),
    };
    let text = message!(
        "status-member-entries-behind-leader",
        "member {id} is {ms} s and {lag} entries behind the leader; {cause}",
        id = member.id,
        ms = ms / 1_000,
        lag = member.lag?
    );
    is_heard(view, member).then(|| Trouble::new(TroubleKind::MemberBehind, member.id, text))
}

fn is_heard(view: &GroupView, member: &MemberView) -> bool {
    let lately = member.heard_ms.is_some_and(|ms| ms <= SILENT_AFTER_MS);
    view.is_leaders() && (member.id == view.id || lately)
}

/// What a member does in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// A voter that leads.
    Leader,
    /// A member that votes.
    Voter,
    /// A member that has a copy of the store, and no vote.
    Learner,
}

impl MemberRole {
    /// The role of a member that leads or not, and votes or not.
    pub fn of(leads: bool, votes: bool) -> Self {
        match (leads, votes) {
            (true, _) => Self::Leader,
            (false, true) => Self::Voter,
            (false, false) => Self::Learner,
        }
    }
}

/// A member, as the status shows it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Member")]
pub struct MemberStatus {
    /// The member's id.
    pub id: MemberId,
    /// The address at which the other members reach this member.
    pub address: String,
    /// The member's role in the Raft group.
    pub role: MemberRole,
    /// How many log entries the member is behind the leader. None if the leader has not answered.
    pub lag: Option<u64>,
    /// How long ago the leader last heard from the member, in milliseconds.
    pub heard_ms: Option<u64>,
    /// The round-trip time from the leader to the member, in milliseconds.
    pub round_trip_ms: Option<f64>,
    /// The version of Portolan that the member runs. None if the member does not answer.
    pub version: Option<String>,
    /// The commit that the member's program was built from. None if the member does not answer or does not report it.
    pub commit: Option<String>,
    /// The feature level that the member supports. The group uses the lowest level among its members.
    pub features: Option<u32>,
    /// When the member's certificate expires, in milliseconds since 1970.
    pub certificate_until_ms: Option<u64>,
    /// Whether the member can serve requests.
    pub ready: bool,
    /// `ready`, or the reason why the member is not ready.
    pub state: Message,
    /// When the member made its newest automatic backup, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_ms: Option<u64>,
}

/// The status of each member of the group.
pub(crate) fn members(asked: &Report, reports: &Reports) -> Vec<MemberStatus> {
    let view = &best_report(asked, reports).group;
    let members = view.members.iter().map(|member| {
        let id = member.id;
        let answer = match reports.get(&id) {
            _ if id == asked.group.id => Ok(asked),
            Some(Ok(report)) => Ok(report),
            Some(Err(reason)) => Err(reason.clone()),
            None => Err(message!("status-not-asked", "not asked")),
        };
        let report = answer.as_ref().ok().copied();
        let version = report.map(|report| report.version.clone());
        let state = match answer.map(|report| &report.not_ready) {
            Ok(None) => Message::word("ready"),
            // Keep this text short: the diverged Raft logs are also reported as a problem, with the details.
            Ok(Some(_)) if report.is_some_and(|it| it.divergence.is_some()) => {
                message!("status-not-ready-group", "not ready: the group has two histories")
            }
            Ok(Some(reason)) => message!("status-not-ready", "not ready: {reason}"),
            Err(reason) => message!("status-not-answer-here", "does not answer here: {reason}"),
        };
        MemberStatus {
            id,
            address: member.address.clone(),
            role: MemberRole::of(view.leader == Some(id), view.is_voter(id)),
            lag: member.lag,
            heard_ms: member.heard_ms.filter(|_| view.leader != Some(id)),
            round_trip_ms: member.round_trip_us.map(|us| us as f64 / 1_000.0),
            version: version.filter(|version| !version.is_empty()),
            commit: report.and_then(|report| report.commit.clone()),
            features: report.map(|report| report.features),
            certificate_until_ms: report.and_then(|report| report.certificate_until_ms),
            ready: state == "ready",
            state,
            backup_ms: report.and_then(|report| report.backup_ms),
        }
    });
    members.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a test status report from member 1, the leader of three voters and a learner. `heard` is how many
    /// milliseconds ago it heard from each other member.
    fn leads(heard: [Option<u64>; 3]) -> Report {
        let heard = [None].into_iter().chain(heard);
        let members = (1..).zip(heard).map(|(id, heard_ms)| MemberView {
            id,
            address: format!("m{id}:1"),
            heard_ms,
            ..MemberView::default()
        });
        Report {
            group: GroupView {
                id: 1,
                leader: Some(1),
                term: 4,
                members: members.collect(),
                voters: vec![[1, 2, 3].into()],
            },
            ..Report::default()
        }
    }

    fn follows(id: MemberId, leader: Option<MemberId>) -> Report {
        let mut report = leads([None; 3]);
        (report.group.id, report.group.leader) = (id, leader);
        report
    }

    fn all_well() -> Reports {
        (2..=4).map(|id| (id, Ok(follows(id, Some(1))))).collect()
    }

    fn found(asked: &Report, reports: &Reports) -> Vec<(TroubleKind, String)> {
        let troubles = troubles(asked, reports).into_iter();
        troubles.map(|it| (it.kind, it.subject)).collect()
    }

    const FINE: [Option<u64>; 3] = [Some(90), Some(100), Some(50)];

    #[test]
    fn healthy_group_has_no_trouble_on_leader_or_follower() {
        assert_eq!(found(&leads(FINE), &all_well()), []);
        let mut reports = all_well();
        reports.insert(1, Ok(leads(FINE)));
        assert_eq!(found(&follows(2, Some(1)), &reports), []);
    }

    #[test]
    fn single_member_group_has_no_trouble() {
        let mut alone = leads([None; 3]);
        alone.group.members.truncate(1);
        alone.group.voters = vec![[1].into()];
        assert_eq!(found(&alone, &Reports::new()), []);
    }

    #[test]
    fn a_member_is_silent_when_the_leader_does_not_hear_it() {
        let mut reports = all_well();
        reports.insert(2, Err("no answer".into()));
        reports.insert(3, Err("no answer".into()));
        let asked = leads([Some(90), Some(10_001), Some(50)]);
        assert_eq!(found(&asked, &reports), [(TroubleKind::MemberSilent, "3".into())]);
        let text = &troubles(&asked, &reports)[0].message;
        assert_eq!(text, "the leader does not hear member 3 at m3:1: no answer");
        let states: Vec<_> = members(&asked, &reports).into_iter().map(|row| row.state).collect();
        let silent = "does not answer here: no answer";
        assert_eq!(states, ["ready", silent, silent, "ready"]);
    }

    #[test]
    fn a_member_that_answers_and_lacks_old_entries_is_behind() {
        let lags = |heard_ms, behind_ms| {
            let mut leader = leads([Some(90), Some(heard_ms), Some(50)]);
            let third = &mut leader.group.members[2];
            (third.lag, third.behind_ms) = (Some(4), Some(behind_ms));
            let mut reports = all_well();
            reports.insert(3, Err("no answer".into()));
            found(&leader, &reports)
        };
        assert_eq!(lags(100, 29_000), []);
        assert_eq!(lags(100, 31_000), [(TroubleKind::MemberBehind, "3".into())]);
        assert_eq!(lags(31_000, 31_000), [(TroubleKind::MemberSilent, "3".into())]);
    }

    #[test]
    fn a_group_that_is_stuck_in_a_change_names_both_sets_of_voters() {
        let mut asked = follows(2, None);
        asked.group.voters.push([1, 4].into());
        let text = &own(&asked)[0].message;
        assert!(text.contains("from {1, 2, 3} to {1, 4}"), "{text}");
    }

    #[test]
    fn leader_without_a_majority_reports_no_quorum() {
        let mut reports = all_well();
        reports.insert(2, Err("gone".into()));
        reports.insert(3, Err("gone".into()));
        let found = found(&leads([None, None, Some(50)]), &reports);
        assert_eq!(found[0].0, TroubleKind::NoQuorum);
    }

    #[test]
    fn removed_member_reports_only_its_removal() {
        let mut asked = follows(1, None);
        asked.not_ready = Some("no leader".into());
        asked.removed = Some("ask the group at m2:1".into());
        let expected = [(TroubleKind::MemberRemoved, "1".to_owned())];
        assert_eq!(found(&asked, &Reports::new()), expected);
    }

    #[test]
    fn failing_disk_is_reported_once() {
        let mut reports = all_well();
        let mut faulty = follows(2, Some(1));
        faulty.not_ready = Some("its directory is gone".into());
        let disk = Trouble::new(TroubleKind::Disk, 2, "its directory is gone".into());
        faulty.troubles = vec![disk];
        reports.insert(2, Ok(faulty));
        assert_eq!(found(&leads(FINE), &reports), [(TroubleKind::Disk, "2".into())]);
    }

    #[test]
    fn missing_leader_is_reported_once_beside_member_troubles() {
        let mut reports: Reports = [(2, Ok(follows(2, None))), (3, Err("gone".into()))].into();
        reports.insert(4, Ok(follows(4, None)));
        let mut asked = follows(1, None);
        asked.not_ready = Some("no leader".into());
        let expected = [
            (TroubleKind::MemberNotReady, "1".to_owned()),
            (TroubleKind::NoLeader, "group".to_owned()),
            (TroubleKind::MemberSilent, "3".to_owned()),
        ];
        assert_eq!(found(&asked, &reports), expected);
    }
}
