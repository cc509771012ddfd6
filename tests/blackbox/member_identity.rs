//! The identity of a member: an id together with the data directory that joined under it, in one group.

use std::fs;

use portolan_tests::{Client, Cluster, Daemon, Setup, eventually, on_virtual_time};
use serde_json::json;
use tempfile::TempDir;

/// Kills the member and deletes its data.
fn lose(member: &mut Daemon) {
    if member.is_running() {
        member.kill9();
    }
    fs::remove_dir_all(member.data()).unwrap();
}

async fn remove(client: &Client, id: u64) {
    let body = json!({"id": id, "operation": "remove"});
    let reply = client.post("/api/v1/raft/peers", &body).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
}

#[on_virtual_time]
async fn a_member_that_lost_its_data_cannot_help_elect_a_leader_that_lacks_writes() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let (mut a, others) = (cluster.members.remove(leader), cluster.members);
    let [mut b, mut c]: [Daemon; 2] = others.try_into().unwrap();
    c.pause();
    for key in 0..20 {
        let key = format!("key-{key}");
        a.client().write(&key, "acknowledged").await.unwrap();
    }
    lose(&mut b);
    a.kill9();
    c.resume();

    // It does not return under its old id, whether it joins, waits to be added, or founds a group.
    let mut b = b.plainly().join(&c.address());
    let (status, said) = b.start_and_fail().await;
    assert_eq!(status.code(), Some(1), "{said}");
    let way_out = format!("portolan member delete {}", b.id());
    assert!(said.contains(&way_out), "no {way_out:?} in: {said}");
    let mut b = b.plainly().standby();
    b.start();
    b.listening().await;
    let write = c.client().write("key-0", "elected without the rest").await;
    assert!(write.is_err(), "{} leads with a member that lost its data", c.id());
    b.kill9();
    fs::remove_dir_all(b.data()).unwrap();
    let (status, said) = b.plainly().start_and_fail().await;
    assert_eq!(status.code(), Some(1), "{said}");
    assert!(said.contains(&way_out), "no {way_out:?} in: {said}");

    a.start_ready().await;
    c.ready().await;
    for client in [a.client(), c.client()] {
        let all = client.read_all().await.unwrap();
        assert_eq!(all.len(), 20);
        assert!(all.values().all(|value| value == "acknowledged"), "{all:?}");
    }
}

#[on_virtual_time]
async fn an_id_is_given_once() {
    let mut cluster = Cluster::start().await;
    // Not the leader, so that the removal does not change the leader as well.
    let gone = cluster.follower().await;
    let mut gone = cluster.members.remove(gone);
    let stays = cluster.members[0].client();
    lose(&mut gone);
    remove(&stays, gone.id()).await;

    let address = cluster.members[0].address();
    let mut again = gone.plainly().join(&address);
    let (status, said) = again.start_and_fail().await;
    assert_eq!(status.code(), Some(1), "{said}");
    assert!(said.contains("take 4"), "{said}");
    let mut standby = again.plainly().standby();
    standby.start();
    standby.listening().await;
    let learner = json!([standby.id(), standby.address()]);
    let reply = stays.post("/add-learner", &learner).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    lose(&mut standby);

    let mut renewed = standby.plainly().without_id().join(&address);
    renewed.start_ready().await;
    let metrics = renewed.metrics().await.unwrap();
    assert_eq!(metrics["id"], 4);
    // Even the highest id is not used again after its member was removed.
    lose(&mut renewed);
    remove(&stays, 4).await;
    renewed.start_ready().await;
    assert_eq!(renewed.metrics().await.unwrap()["id"], 5);
}

#[on_virtual_time]
async fn a_founder_that_lost_its_data_founds_no_second_group_under_its_address() {
    let mut cluster = Cluster::start().await;
    let mut founder = cluster.members.remove(0);
    lose(&mut founder);
    let client = cluster.client(0);
    eventually("the others go on", async || client.write("after", "the founder").await).await;

    let (status, said) = founder.start_and_fail().await;
    assert_eq!(status.code(), Some(1), "{said}");
    for part in ["portolan member delete 1 --server", "--join"] {
        assert!(said.contains(part), "no {part:?} in: {said}");
    }
    // The second start fails too.
    let (status, _) = founder.start_and_fail().await;
    assert_eq!(status.code(), Some(1));
    assert_eq!(client.read("after").await.unwrap(), "the founder");
}

#[on_virtual_time]
async fn a_member_of_another_group_at_a_members_address_is_reported_as_a_mix_up() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let lost = cluster.follower().await;
    let last = 3 - leader - lost;
    // A group of two of its own, at the address of one of the three.
    lose(&mut cluster.members[lost]);
    let other = Cluster::start_with(Setup { members: Some(1), ..Setup::default() }).await;
    let stranger = cluster.members.remove(lost);
    let mut stranger = stranger.plainly().without_id().join(&other.members[0].address());
    stranger.start_ready().await;
    other.voters_are(&[1, 2]).await;

    let leader = if leader > lost { leader - 1 } else { leader };
    let last = if last > lost { last - 1 } else { last };
    let (leader, last) = (cluster.client(leader), cluster.client(last));
    for (client, part) in [(&leader, "belongs to group"), (&stranger.client(), "takes this daemon")]
    {
        eventually("the mix-up is told", async || {
            let ready = client.get("/readyz").await;
            assert_eq!(ready.status, 200, "it works all the same: {}", ready.body);
            match ready.json()["warnings"].to_string() {
                warnings if warnings.contains(part) => Ok(()),
                _ => Err(ready.body),
            }
        })
        .await;
    }
    last.write("goes", "on").await.unwrap();
    let status = last.get("/api/v1/status").await.json();
    let kinds: Vec<_> =
        status["troubles"].as_array().unwrap().iter().map(|it| &it["kind"]).collect();
    assert!(kinds.contains(&&json!("member-mix-up")), "{status:#}");
}

#[on_virtual_time]
async fn a_voter_that_is_not_there_is_refused_and_learners_can_be_removed() {
    let home = TempDir::new().unwrap();
    let mut first = Daemon::new(home.path(), 1);
    first.start_ready().await;
    let client = first.client();
    let mut second = Daemon::new(home.path(), 2).standby();
    second.start();
    second.listening().await;
    let learner = json!([2, second.address()]);
    let reply = client.post("/add-learner", &learner).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    // The leader heard from it a moment ago.
    second.pause();
    let reply = client.post("/change-membership", &json!([1, 2])).await;
    assert_eq!(reply.status, 412, "{}", reply.complaint());
    assert!(reply.body.contains("lacks"), "{}", reply.body);
    client.write("still", "works").await.unwrap();

    second.kill9();
    remove(&client, 2).await;
    let peers = client.get("/api/v1/raft/peers").await.json();
    assert_eq!(peers["data"]["peers"], json!({"1": first.address()}));
}

#[on_virtual_time]
async fn a_removed_member_says_where_its_group_is() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    for removed in [leader, (leader + 1) % 3] {
        let member = &cluster.members[removed];
        let stays = &cluster.members[(leader + 2) % 3];
        remove(&stays.client(), member.id()).await;
        eventually("the removed member says so", async || {
            let ready = member.client().get("/readyz").await;
            let told = ready.status == 503 && ready.body.contains(&stays.address());
            // Until it steps down, a leader that removes itself still serves the others.
            match member.client().write("a", "b").await {
                Err(refused) if told && refused.contains("was removed") => Ok(()),
                other => Err(format!("{}, {other:?}", ready.body)),
            }
        })
        .await;
        stays.client().write("goes", "on").await.unwrap();
    }
}

#[on_virtual_time]
async fn one_directory_of_a_lost_majority_becomes_a_group_of_its_own() {
    let mut cluster = Cluster::start().await;
    cluster.client(0).write("kept", "by all").await.unwrap();
    cluster.all_caught_up().await;
    let mut last = cluster.members.pop().unwrap();
    let refused = last.recover(&["--yes"]);
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(said.contains("held by another process"), "{said}");
    for member in [&mut cluster.members[0], &mut last] {
        member.kill9();
    }
    lose(&mut cluster.members[1]);

    let asked = last.recover(&[]);
    let said = String::from_utf8_lossy(&asked.stderr).into_owned();
    assert_eq!(asked.status.code(), Some(1), "{said}");
    for part in ["WRITES MAY BE LOST", "--yes", &cluster.members[0].address()] {
        assert!(said.contains(part), "no {part:?} in: {said}");
    }
    let done = last.recover(&["--yes"]);
    let said = String::from_utf8_lossy(&done.stderr).into_owned();
    assert!(done.status.success(), "{said}");
    let mut last = last.plainly();
    last.start_ready().await;
    let client = last.client();
    assert_eq!(client.read("kept").await.unwrap(), "by all");
    client.write("new", "group").await.unwrap();

    // A member of the old group that comes back has no vote, and can join once it is empty.
    cluster.members[0].start();
    cluster.members[0].listening().await;
    assert_eq!(cluster.client(0).get("/readyz").await.status, 503);
    client.write("still", "alone").await.unwrap();
    lose(&mut cluster.members[0]);
    let first = cluster.members.remove(0);
    let mut first = first.plainly().without_id().join(&last.address());
    first.start_ready().await;
    assert_eq!(first.client().read("kept").await.unwrap(), "by all");
    // Its new role survives a restart.
    assert!(last.stop().await.success());
    last.start_ready().await;
    assert_eq!(last.client().read("new").await.unwrap(), "group");
}
