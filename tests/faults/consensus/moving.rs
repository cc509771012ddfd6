//! Members move to other addresses, and copies of them are told apart.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use portolan_consensus::{MemberId, RaftOptions, Relocation, StartError, StartMode};
use tokio::net::TcpListener;

use crate::common::{Node, bind, directory, eventually, rebind, solo, solo_at, trio};

/// Starts the member of a directory behind this listener.
async fn start_at(listener: TcpListener, data: &Path) -> Result<Node, StartError> {
    let (start, raft) = (StartMode::Bootstrap, RaftOptions::default());
    Node::start(listener, None, data, start, raft).await
}

async fn is_ready(node: &Node) {
    let ready = async || node.member.lifecycle().ready().await.map_err(|it| it.to_string());
    eventually("it is ready", ready).await;
}

/// Waits until `node` knows member `id` at `addr`.
async fn knows(node: &Node, id: MemberId, addr: &str) {
    eventually("the address is known", async || {
        let known = node.member.addresses();
        let is_known = known[&id] == addr;
        is_known.then_some(()).ok_or_else(|| format!("{known:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sole_member_keeps_its_data_at_another_address_but_does_not_run_twice() {
    let (data, copy) = (directory(), directory());
    let node = solo(data.path()).await;
    let old = node.member.advertise().to_owned();
    node.put("k", "v").await;
    node.stop().await;
    let mut copying = std::process::Command::new("cp");
    copying.arg("-a").arg(data.path().join(".")).arg(copy.path());
    assert!(copying.status().unwrap().success());

    let node = solo_at(rebind(&old).await, data.path()).await;
    let second = start_at(bind().await, copy.path()).await.err();
    assert!(
        matches!(&second, Some(StartError::RunsElsewhere { id: 1, addr, .. }) if *addr == old),
        "{second:?}"
    );
    node.put("still", "works").await;
    node.stop().await;

    let moved = start_at(bind().await, data.path()).await.unwrap();
    moved.leads().await;
    assert_eq!(moved.get("still").await.as_deref(), Some("works"));
    knows(&moved, 1, moved.member.advertise()).await;
    moved.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_starts_elsewhere_tells_the_group_by_itself() {
    let (mut nodes, dirs) = trio(RaftOptions::default()).await;
    nodes[0].put("k", "v").await;
    // The leader moves, too.
    for (index, id) in [(2, 3), (0, 1)] {
        nodes.remove(index).stop().await;
        let moved = start_at(bind().await, dirs[index].path()).await.unwrap();
        is_ready(&moved).await;
        assert_eq!(moved.member.id(), id);
        assert_eq!(moved.get("k").await.as_deref(), Some("v"));
        for other in &nodes {
            knows(other, id, moved.member.advertise()).await;
        }
        nodes.insert(index, moved);
    }
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_two_voters_moves_after_the_group_was_told() {
    let (mut nodes, dirs) = trio(RaftOptions::default()).await;
    let pair = BTreeSet::from([1, 2]);
    nodes[0].member.membership().change_membership(pair).await.unwrap();
    nodes.pop().unwrap().stop().await;
    nodes[0].put("k", "v").await;
    let second = nodes.pop().unwrap();
    let old = second.member.advertise().to_owned();
    second.stop().await;

    // The first alone is no majority, so it cannot know whether this is a copy.
    let data = dirs[1].path();
    let moved = start_at(bind().await, data).await.unwrap();
    eventually("it names the command", async || {
        let reason = moved.member.lifecycle().ready().await.unwrap_err().to_string();
        let is_named = reason.contains("portolan member set 2 --address");
        is_named.then_some(()).ok_or(reason)
    })
    .await;
    moved.stop().await;

    // It does what it was told.
    let second = start_at(rebind(&old).await, data).await.unwrap();
    is_ready(&second).await;
    let listener = bind().await;
    let new = listener.local_addr().unwrap().to_string();
    let changed = nodes[0].member.membership().set_address(2, new.clone()).await.unwrap();
    assert_eq!(changed.member(2), Some((new.as_str(), true)));
    nodes[0].put("between", "it is still there").await;
    second.stop().await;
    let second = start_at(listener, data).await.unwrap();
    is_ready(&second).await;
    nodes[0].put("after", "it is here").await;
    let between = second.get("between").await;
    assert_eq!(between.as_deref(), Some("it is still there"));
    second.stop().await;
    nodes.remove(0).stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_has_moved_at_once_is_told_where_its_members_are() {
    let (nodes, dirs) = trio(RaftOptions::default()).await;
    nodes[0].put("k", "v").await;
    for node in nodes {
        node.stop().await;
    }
    let mut listeners = Vec::new();
    for _ in 0..3 {
        listeners.push(bind().await);
    }
    let addresses = listeners.iter().map(|it| it.local_addr().unwrap().to_string());
    let moved: BTreeMap<MemberId, String> = (1..).zip(addresses).collect();
    let mut nodes = Vec::new();
    for (dir, listener) in dirs.iter().zip(listeners) {
        let relocation = Relocation::examine(dir.path(), moved.clone()).unwrap();
        relocation.carry_out().unwrap();
        nodes.push(start_at(listener, dir.path()).await.unwrap());
    }
    for node in &nodes {
        is_ready(node).await;
        assert_eq!(node.get("k").await.as_deref(), Some("v"));
        for (id, addr) in &moved {
            knows(node, *id, addr).await;
        }
    }
    for node in nodes {
        node.stop().await;
    }
}
