//! Whether Raft's timing fits the distance between the members, and is the same on all of them.

use std::collections::BTreeMap;

use portolan_consensus::{MemberId, Profile, RaftOptions};
use portolan_types::{Joined as _, Message, Trouble, TroubleKind, message};

use super::group::best_report;
use crate::report::{Report, Reports};

/// The Raft heartbeat interval must be at least this many network round trips long. A broken connection to a member can
/// then be reopened within one interval.
const ROUND_TRIPS: u64 = 4;

pub(crate) fn troubles(asked: &Report, reports: &Reports) -> Vec<Trouble> {
    if asked.removed.is_some() {
        // Report nothing on a member that was removed from the group, because its view of the group is outdated.
        return Vec::new();
    }
    let too_far = too_far(best_report(asked, reports));
    let texts = too_far.into_iter().chain(differing(asked, reports));
    texts.map(|text| Trouble::new(TroubleKind::RaftProfile, "group", text)).collect()
}

/// Recommends Raft timing options if the round trip to the farthest member is too long for the heartbeat interval.
fn too_far(leader: &Report) -> Option<Message> {
    let (heartbeat_ms, _) = leader.timing?;
    let members = leader.group.members.iter();
    let round_trips = members.filter_map(|member| Some((member.round_trip_us?, member.id)));
    let (round_trip_us, id) = round_trips.max()?;
    let needed_ms = (ROUND_TRIPS * round_trip_us).div_ceil(1_000);
    if needed_ms <= heartbeat_ms {
        return None;
    }
    let wan = RaftOptions { profile: Profile::Wan, ..RaftOptions::default() };
    let options = match wan.timing() {
        (wan_ms, _) if needed_ms <= wan_ms => {
            message!(
                "status-raft-profile-wan-neither-raft",
                "raft.profile = \"wan\", and neither raft.heartbeat_ms nor raft.election_ms,"
            )
        }
        _ => {
            let heartbeat_ms = needed_ms.next_multiple_of(100);
            let (low, high) = (4 * heartbeat_ms, 5 * heartbeat_ms);
            message!(
                "status-raft-heartbeat-ms-raft-election",
                "raft.heartbeat_ms = {heartbeat_ms} and raft.election_ms = [{low}, {high}]"
            )
        }
    };
    Some(message!(
        "status-round-trip-member-takes-ms",
        "the round trip to member {id} takes {round_trip_us} ms, and a heartbeat interval of {heartbeat_ms} ms is too short \
         for that, so that the group can lose its leader without need: set {options} on every member, and \
         restart one after another",
        round_trip_us = round_trip_us / 1_000
    ))
}

/// Returns a message that lists each member's heartbeat interval, if the members' Raft timings differ.
fn differing(asked: &Report, reports: &Reports) -> Option<Message> {
    let others = reports.values().filter_map(|report| report.as_ref().ok());
    let mut members: BTreeMap<_, Vec<MemberId>> = BTreeMap::new();
    for report in others.chain([asked]) {
        if let Some(timing) = report.timing {
            members.entry(timing).or_default().push(report.group.id);
        }
    }
    if members.len() < 2 {
        return None;
    }
    let intervals = members.iter().map(|((heartbeat_ms, _), ids)| {
        let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        message!(
            "status-ms-on-member",
            "{heartbeat_ms} ms on member {ids}",
            ids = ids.join(" and ")
        )
    });
    let intervals: Vec<Message> = intervals.collect();
    Some(message!(
        "status-members-not-same-raft-timing",
        "the members do not have the same Raft timing (heartbeats every {intervals}): set the same raft.profile on all \
         of them",
        intervals = intervals.joined(", ")
    ))
}

#[cfg(test)]
mod tests {
    use portolan_consensus::{GroupView, MemberView};

    use super::*;

    const LAN: (u64, (u64, u64)) = (100, (300, 350));
    const WAN: (u64, (u64, u64)) = (500, (2_000, 2_500));

    /// The report of a leader whose round trip to the farthest member takes `round_trip_us`.
    fn leads(timing: (u64, (u64, u64)), round_trip_us: u64) -> Report {
        let member = |id, round_trip_us| MemberView { id, round_trip_us, ..MemberView::default() };
        Report {
            timing: Some(timing),
            group: GroupView {
                id: 1,
                leader: Some(1),
                members: vec![
                    member(1, None),
                    member(2, Some(300)),
                    member(3, Some(round_trip_us)),
                ],
                ..GroupView::default()
            },
            ..Report::default()
        }
    }

    fn follows(id: MemberId, timing: (u64, (u64, u64))) -> Report {
        let mut report = leads(timing, 0);
        report.group.id = id;
        report.group.members.clear();
        report
    }

    fn found(asked: &Report, reports: &Reports) -> Vec<String> {
        let troubles = troubles(asked, reports).into_iter();
        troubles.map(|trouble| trouble.message.to_string()).collect()
    }

    #[test]
    fn members_that_are_too_far_apart_are_told_which_options_fit() {
        let nobody = Reports::new();
        for near in [leads(LAN, 25_000), leads(WAN, 125_000)] {
            assert_eq!(found(&near, &nobody), Vec::<String>::new());
        }
        for (far, part) in [
            (leads(LAN, 62_500), "member 3 takes 62 ms, and a heartbeat interval of 100 ms"),
            (leads(LAN, 62_500), "set raft.profile = \"wan\""),
            (leads(WAN, 160_000), "raft.heartbeat_ms = 700 and raft.election_ms = [2800, 3500]"),
        ] {
            let found = found(&far, &nobody);
            assert!(found.len() == 1 && found[0].contains(part), "{found:?}");
        }
        // A follower also reports that the members are too far apart, using the leader's measurements.
        let asked = follows(2, LAN);
        let reports = Reports::from([(1, Ok(leads(LAN, 62_500)))]);
        assert_eq!(found(&asked, &reports).len(), 1);
    }

    #[test]
    fn members_with_different_timing_are_named() {
        let mut reports = Reports::from([(2, Ok(follows(2, LAN))), (3, Err("gone".into()))]);
        assert_eq!(found(&leads(LAN, 300), &reports), Vec::<String>::new());
        reports.insert(3, Ok(follows(3, WAN)));
        let found = found(&leads(LAN, 300), &reports);
        assert!(found[0].contains("100 ms on member 2 and 1, 500 ms on member 3"), "{found:?}");
    }
}
