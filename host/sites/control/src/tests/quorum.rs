use portolan_consensus::{GroupView, MemberView};

use crate::quorum::{members_at, without};

/// Whether a group of three voters, led by member 1, keeps its quorum without the site `east`.
fn is_kept(east: &[u64], west: &[u64], silent: Option<u64>) -> bool {
    let sites = [("east", east), ("west", west)];
    let sites = sites.map(|(name, ids)| (name.into(), ids.iter().copied().collect())).into();
    let member = |id| MemberView {
        id,
        heard_ms: Some(if silent == Some(id) { 60_000 } else { 10 }),
        ..Default::default()
    };
    let view = GroupView {
        id: 1,
        members: (1..=4).map(member).collect(),
        voters: vec![[1, 2, 3].into()],
        ..Default::default()
    };
    without(&view, &sites, members_at(&sites, "east"), 300).is_kept
}

#[test]
fn the_quorum_counts_only_answering_voters_at_other_sites() {
    assert!(is_kept(&[1], &[2], None));
    assert!(!is_kept(&[1, 3], &[2, 4], None), "a learner does not help");
    assert!(!is_kept(&[1], &[2], Some(3)), "the witness is down");
    assert!(is_kept(&[1, 3], &[3], None), "member 3 has another uplink");
}
