//! An operator adds, promotes, moves and removes members, and changes the leader.

use portolan_tests::{Cluster, Port, Workload, eventually, on_virtual_time};
use serde_json::{Value, json};

use crate::command_line::portolan;

const MEMBERS: &str = "/api/v1/members";

/// What a command says; it must succeed.
async fn done(cluster: &Cluster, line: &str) -> String {
    let (said, code) = portolan(cluster, line).await;
    assert_eq!(code, Some(0), "{line}: {said}");
    said
}

/// A field of each member, as the member at `index` lists them.
async fn listed(cluster: &Cluster, index: usize, field: &str) -> Result<Vec<Value>, String> {
    let reply = cluster.client(index).send("GET", MEMBERS, &[], "").await?;
    let members = reply.json()["members"].take();
    let members = members.as_array().ok_or("no list")?;
    Ok(members.iter().map(|it| it[field].clone()).collect())
}

#[on_virtual_time]
async fn a_member_is_added_promoted_made_the_leader_and_removed() {
    let mut cluster = Cluster::start().await;
    let mut fourth = cluster.new_member(4).standby();
    fourth.start();
    fourth.listening().await;
    let address = fourth.address();
    cluster.members.push(fourth);

    done(&cluster, &format!("member add 4 {address}")).await;
    let (said, code) = portolan(&cluster, "member transfer 4").await;
    assert_eq!(code, Some(4), "{said}");
    assert!(said.contains("portolan member promote 4"), "{said}");
    done(&cluster, "member promote 4").await;
    cluster.voters_are(&[1, 2, 3, 4]).await;

    let said = done(&cluster, "member transfer 4").await;
    assert_eq!(said, "member 4 leads\n");
    assert_eq!(cluster.leader().await, 3);
    eventually("all are listed with their state", async || {
        let table = done(&cluster, "member list").await;
        let rows: Vec<Vec<&str>> =
            table.lines().map(|line| line.split_whitespace().collect()).collect();
        let leader = ["4", address.as_str(), "leader"];
        let version = env!("CARGO_PKG_VERSION");
        let is_whole = rows.len() == 5
            && rows[0].starts_with(&["MEMBER", "ADDRESS", "ROLE", "LAG", "HEARD"])
            && rows[4].starts_with(&leader)
            && rows[1..].iter().all(|row| row.contains(&version));
        is_whole.then_some(()).ok_or(table)
    })
    .await;
    let lag = listed(&cluster, 0, "lag").await.unwrap();
    assert!(lag.iter().all(Value::is_u64), "{lag:?}");

    // It leads, so it hands over first.
    done(&cluster, "member demote 4").await;
    cluster.voters_are(&[1, 2, 3]).await;
    assert_ne!(cluster.leader().await, 3);
    done(&cluster, "member delete 4").await;
    let ids = listed(&cluster, 0, "id").await.unwrap();
    assert_eq!(ids, [1, 2, 3].map(|id| json!(id)));
    for (line, code, part) in [
        ("member delete 4", 3, "[1, 2, 3]"),
        ("member promote 9", 3, "member 9 is not in the group"),
        ("member transfer 9", 3, "member 9 is not in the group"),
        ("member set 2 --address nowhere", 1, "the port is missing"),
    ] {
        let (said, ended) = portolan(&cluster, line).await;
        assert_eq!(ended, Some(code), "{line}: {said}");
        assert!(said.contains(part), "{line}: {said}");
    }
}

#[on_virtual_time]
async fn a_leader_that_is_removed_hands_over_first_and_no_write_is_lost() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    let addresses = others.iter().map(|index| cluster.members[*index].address());
    let workload = Workload::start("client", 4, &addresses.collect::<Vec<_>>());
    workload.goes_on_for(100).await;

    let path = format!("{MEMBERS}/{}", cluster.members[leader].id());
    let client = cluster.client(leader);
    let reply = client.send("DELETE", &path, &[], "").await.unwrap();
    assert_eq!(reply.status, 204, "{}", reply.body);
    workload.goes_on_for(100).await;
    let log = cluster.members[leader].log();
    assert!(log.contains("handing leadership over"), "{log}");
    cluster.members[leader].kill9();
    workload.goes_on_for(100).await;

    let history = workload.stop().await;
    cluster.all_caught_up().await;
    for index in others {
        let all = cluster.client(index).read_all().await.unwrap();
        history.check("a member that stayed", &all);
    }
}

/// Restarts the member at `index` at another port.
async fn restart_at(cluster: &mut Cluster, index: usize, port: Port) {
    let member = &mut cluster.members[index];
    assert!(member.stop().await.success());
    member.listen_at(port);
    member.start_ready().await;
}

/// Waits until every member lists all of them where they are.
async fn all_know_where_all_are(cluster: &Cluster) {
    let wanted: Vec<Value> = cluster.addresses().into_iter().map(Value::from).collect();
    eventually("all know the members' addresses", async || {
        for index in 0..wanted.len() {
            let known = listed(cluster, index, "address").await?;
            if known != wanted {
                return Err(format!("member {} knows {known:?}", index + 1));
            }
        }
        Ok(())
    })
    .await;
}

#[on_virtual_time]
async fn a_member_changes_its_address_with_or_without_prior_notice_to_the_group() {
    let mut cluster = Cluster::start().await;
    let follower = cluster.follower().await;
    let (id, port) = (cluster.members[follower].id(), Port::reserve());
    let line = format!("member set {id} --address {}", port.address());
    done(&cluster, &line).await;
    let client = cluster.client(follower);
    client.write("told", "and still there").await.unwrap();
    restart_at(&mut cluster, follower, port).await;
    all_know_where_all_are(&cluster).await;

    let leader = cluster.leader().await;
    restart_at(&mut cluster, leader, Port::reserve()).await;
    all_know_where_all_are(&cluster).await;
    let read = cluster.client(leader).read("told").await.unwrap();
    assert_eq!(read, "and still there");

    // The address of another member is no place to go to.
    let taken = cluster.members[leader].address();
    let (said, code) = portolan(&cluster, &format!("member set {id} --address {taken}")).await;
    assert_eq!(code, Some(4), "{said}");
}

#[on_virtual_time]
async fn a_group_whose_members_all_moved_reconnects_after_recover_moved() {
    let mut cluster = Cluster::start().await;
    cluster.client(0).write("kept", "by all").await.unwrap();
    cluster.all_caught_up().await;
    cluster.kill9_all();
    let ports: Vec<Port> = (0..3).map(|_| Port::reserve()).collect();
    let moved = (1..).zip(&ports);
    let moved = moved.map(|(id, port): (u64, _)| format!("{id}={}", port.address()));
    let moved = moved.collect::<Vec<_>>().join(",");
    for (member, port) in cluster.members.iter_mut().zip(ports) {
        let asked = member.recover(&["--moved", &moved]);
        assert_eq!(asked.status.code(), Some(1), "only --yes changes anything");
        let told = member.recover(&["--moved", &moved, "--yes"]);
        let said = String::from_utf8_lossy(&told.stderr).into_owned();
        assert!(told.status.success(), "{said}");
        member.listen_at(port);
    }
    cluster.restart_all().await;
    all_know_where_all_are(&cluster).await;
    assert_eq!(cluster.client(2).read("kept").await.unwrap(), "by all");
}
