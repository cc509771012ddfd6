//! A change of the voters ends, whatever becomes of its client and its leader. A removed member can return.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use portolan_tests::{
    Client, Cluster, Daemon, Line, Setup, Switchboard, eventually, on_virtual_time,
};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::routed::Routed;

/// On this line, a change stays joint long enough to be seen.
const LINE: Line = Line { delay: Duration::from_millis(50), loss_percent: 0 };
const TIMING: &str = "[raft]\nheartbeat_ms = 300\nelection_ms = [1200, 1500]\n";

async fn membership(client: &Client) -> Result<Value, String> {
    Ok(client.raft_metrics().await?["Ok"]["membership_config"]["membership"].take())
}

/// Waits until the members that stay know exactly these voters, and no learner.
async fn only_members_are(cluster: &Cluster, ids: &[u64]) {
    for id in ids {
        let client = cluster.client(*id as usize - 1);
        eventually("the change is complete", async || {
            let membership = membership(&client).await?;
            let members = membership["nodes"].as_object().map(serde_json::Map::len);
            match membership["configs"] == json!([ids]) && members == Some(ids.len()) {
                true => Ok(()),
                false => Err(membership.to_string()),
            }
        })
        .await;
    }
}

/// Asks one member for these voters, and returns when the change has reached another one.
async fn begin(cluster: &Cluster, asked: usize, ids: &[u64], seen_by: usize) -> JoinHandle<()> {
    let (client, watched) = (cluster.client(asked), cluster.client(seen_by));
    let before = membership(&watched).await.unwrap();
    let body = json!(ids).to_string();
    let request = tokio::spawn(async move {
        let _ = client.send("POST", "/change-membership", &[], body).await;
    });
    eventually("the change has begun", async || {
        let has_begun = membership(&watched).await? != before;
        has_begun.then_some(()).ok_or_else(|| before.to_string())
    })
    .await;
    request
}

/// Three voters, and the learners 4, 5 and 6.
async fn with_three_learners() -> Routed {
    let mut group = Routed::start(3, TIMING, LINE).await;
    for index in 3..6 {
        group.add(Daemon::standby).await.listening().await;
        let learner = json!([index + 1, group.address(index)]);
        let added = group.cluster.client(0).post("/add-learner", &learner).await;
        assert_eq!(added.status, 200, "{}", added.complaint());
    }
    group.cluster.all_ready().await;
    group.cluster.all_caught_up().await;
    group
}

#[on_virtual_time]
async fn a_change_outlives_its_client() {
    let group = Routed::start(3, TIMING, LINE).await;
    let (leader, _) = group.leader().await;
    let mut stay = [leader as u64 + 1, (leader as u64 + 1) % 3 + 1];
    stay.sort_unstable();
    begin(&group.cluster, leader, &stay, leader).await.abort();
    only_members_are(&group.cluster, &stay).await;
}

#[on_virtual_time]
async fn a_change_outlives_its_leader() {
    let mut group = with_three_learners().await;
    let (leader, _) = group.leader().await;
    let _request = begin(&group.cluster, leader, &[4, 5, 6], (leader + 1) % 3).await;
    group.cluster.members[leader].kill9();
    only_members_are(&group.cluster, &[4, 5, 6]).await;
    let client = group.cluster.client(4);
    eventually("they write", async || client.write("it", "works").await).await;
}

#[on_virtual_time]
async fn a_follower_that_leaves_can_ask_for_all_voters_to_be_replaced() {
    let group = with_three_learners().await;
    let follower = group.cluster.client((group.leader().await.0 + 1) % 3);
    let reply = follower.post("/change-membership", &json!([4, 5, 6])).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(reply.json()["Ok"]["membership"]["configs"], json!([[4, 5, 6]]));
    only_members_are(&group.cluster, &[4, 5, 6]).await;
}

#[on_virtual_time]
async fn a_leader_that_reaches_one_of_three_followers_makes_way() {
    let board = Switchboard::new(4);
    let mut cluster = Cluster::without_members(Setup::default());
    for place in 0..4 {
        let member = cluster.new_member(place as u64 + 1);
        let mut member = member.argument("--advertise").argument(board.address(place));
        if place > 0 {
            member = member.join(board.address(0));
        }
        member.start();
        board.connect(place, &member);
        member.ready().await;
        cluster.members.push(member);
    }
    cluster.voters_are(&[1, 2, 3, 4]).await;
    let leader = cluster.leader().await;
    let [reached, cut @ ..] = [1, 2, 3].map(|step| (leader + step) % 4);
    for other in cut {
        board.cut(leader, other);
        board.cut(other, leader);
    }
    for index in [reached, cut[0]] {
        let client = cluster.client(index);
        eventually("the others write", async || client.write("k", "v").await).await;
    }
    let metrics = cluster.members[leader].metrics().await.unwrap();
    assert_ne!(metrics["state"], "Leader");

    for other in cut {
        board.mend(leader, other);
        board.mend(other, leader);
    }
    let client = cluster.client(leader);
    let read = eventually("it follows", async || client.read("k").await).await;
    assert_eq!(read, "v");
}

async fn set_voters(client: &Client, ids: &[u64]) {
    let reply = client.post("/change-membership", &json!(ids)).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
}

#[on_virtual_time]
async fn a_removed_member_returns_and_leads_a_member_that_missed_its_return() {
    let mut cluster = Cluster::start_with(Setup { members: Some(4), ..Setup::default() }).await;
    let first = cluster.client(0);
    set_voters(&first, &[1, 2, 3]).await;
    first.write("without", "4").await.unwrap();
    assert_eq!(cluster.client(2).read("without").await.unwrap(), "4");
    cluster.members[2].stop().await;

    let learner = json!([4, cluster.members[3].address()]);
    let added = first.post("/add-learner", &learner).await;
    assert_eq!(added.status, 200, "{}", added.complaint());
    set_voters(&first, &[1, 2, 3, 4]).await;
    assert_eq!(cluster.client(3).read("without").await.unwrap(), "4");

    // Member 3 remembers that 4 was removed, and meets it as the leader.
    eventually("member 4 leads", async || {
        let reply = first.send("POST", "/api/v1/members/4/transfer", &[], "").await?;
        (reply.status == 200).then_some(()).ok_or(reply.body)
    })
    .await;
    first.write("with", "4").await.unwrap();
    cluster.members[2].start_ready().await;
    assert_eq!(cluster.client(2).read("with").await.unwrap(), "4");
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

#[on_virtual_time]
async fn a_copy_of_a_removed_member_and_its_emptied_directory_stay_out() {
    let mut cluster = Cluster::start().await;
    let first = cluster.client(0);
    cluster.all_caught_up().await;
    let data = cluster.members[2].data().to_owned();
    let old = data.with_extension("old");
    cluster.members[2].pause();
    copy(&data, &old);
    cluster.members[2].resume();
    first.write("after", "the copy").await.unwrap();
    cluster.client(2).read("after").await.unwrap();
    cluster.all_caught_up().await;
    set_voters(&first, &[1, 2]).await;

    let mut third = cluster.members.remove(2);
    let learner = json!([3, third.address()]);
    third.kill9();
    std::fs::remove_dir_all(&data).unwrap();
    copy(&old, &data);
    third.start();
    third.listening().await;
    let refused = eventually("the copy is refused", async || {
        let reply = first.post("/add-learner", &learner).await;
        assert_ne!(reply.status, 200);
        reply.body.contains("old copy").then_some(()).ok_or(reply.body)
    });
    refused.await;

    third.kill9();
    let mut emptied = Daemon::new(&data.with_extension("emptied"), 3).standby();
    emptied.start();
    emptied.listening().await;
    let refused = first.post("/add-learner", &json!([3, emptied.address()])).await;
    assert_eq!(refused.status, 409, "{}", refused.body);
    assert!(refused.body.contains("another data directory"), "{}", refused.body);
}
