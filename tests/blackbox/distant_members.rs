//! Members in different cities: two sites behind routers, and a witness, on long lines that lose packets.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{
    Client, Daemon, Line, Network, Port, Router, Workload, ahead_of_other_tests, eventually,
    on_virtual_time,
};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The time from any member to any other, and how many of a hundred packets get lost.
const DELAY: Duration = Duration::from_millis(50);
const LOSS_PERCENT: u64 = 1;

/// The example's members, by their files.
const MEMBERS: [&str; 3] = ["site-a", "site-b", "witness"];

/// The example: members that reach one another only through the ports that routers forward.
struct Stage {
    members: Vec<Daemon>,
    _routers: Vec<Router>,
    _ports: Vec<Port>,
    // Dropped after everything that runs in it.
    _network: Arc<Network>,
    _home: TempDir,
}

impl Stage {
    async fn start() -> Self {
        ahead_of_other_tests();
        let network = Arc::new(Network::new(3));
        let line = match network.impair(DELAY, LOSS_PERCENT) {
            Ok(()) => Line::default(),
            Err(reason) => {
                println!("{reason}; the routers delay and lose instead");
                Line { delay: DELAY, loss_percent: LOSS_PERCENT }
            }
        };
        for (one, other) in [(0, 1), (0, 2), (1, 2)] {
            network.cut(one, other);
        }
        let home = TempDir::new().unwrap();
        let mut members: Vec<Daemon> = vec![];
        let mut routers: Vec<Router> = vec![];
        let mut ports: Vec<Port> = vec![];
        for (host, name) in (0..).zip(MEMBERS) {
            let file = format!("{}/../examples/two-sites/{name}.toml", env!("CARGO_MANIFEST_DIR"));
            let member = Daemon::new(home.path(), u64::from(host) + 1)
                .config(&fs::read_to_string(file).unwrap())
                .at(&network, host);
            let port = Port::reserve();
            let public = network.caller_at(port.number());
            let router = Router::forward(public, &member.address(), line).await;
            let mut member = member.argument("--advertise").argument(&router.address());
            if let Some(first) = routers.first().map(Router::address) {
                member = member.join(&first);
            }
            member.start_ready().await;
            members.push(member);
            routers.push(router);
            ports.push(port);
        }
        let stage =
            Self { members, _routers: routers, _ports: ports, _network: network, _home: home };
        eventually("all three vote", async || {
            let metrics = stage.members[0].metrics().await?;
            match &metrics["membership_config"]["membership"]["configs"] {
                voters if *voters == json!([[1, 2, 3]]) => Ok(()),
                voters => Err(voters.to_string()),
            }
        })
        .await;
        stage
    }

    /// The index of the leader that all running members agree on, and its term.
    async fn leader(&self) -> (usize, u64) {
        eventually("the running members agree on a leader", async || {
            let mut named = vec![];
            for member in self.members.iter().filter(|member| member.is_running()) {
                let metrics = member.metrics().await?;
                named.push((metrics["current_leader"].as_u64(), metrics["current_term"].as_u64()));
            }
            named.dedup();
            match named[..] {
                [(Some(leader), Some(term))] => {
                    let index = usize::try_from(leader).expect("a small id") - 1;
                    let runs = self.members[index].is_running();
                    runs.then_some((index, term))
                        .ok_or_else(|| format!("member {leader} does not run"))
                }
                _ => Err(format!("{named:?}")),
            }
        })
        .await
    }
}

/// What is said about the members' Raft profile, if anything.
async fn said_about_profile(client: &Client) -> Result<Option<String>, String> {
    let status = client.send("GET", "/api/v1/status", &[], "").await?.json();
    let troubles = status["troubles"].as_array().ok_or("no list")?;
    let said = troubles.iter().find(|it| it["kind"] == "raft-profile");
    Ok(said.map(|it| it["message"].to_string()))
}

async fn profile_fits(client: &Client) {
    eventually("the Raft profile fits", async || match said_about_profile(client).await? {
        None => Ok(()),
        Some(said) => Err(said),
    })
    .await;
}

#[tokio::test]
async fn two_sites_and_a_witness_keep_their_leader_and_survive_its_end() {
    let mut stage = Stage::start().await;
    let (leader, term) = stage.leader().await;
    let client = stage.members[leader].client();
    eventually("the leader knows how far away the others are", async || {
        let members = client.get("/api/v1/members").await.json();
        let members = members["members"].as_array().ok_or("no list")?;
        let far = |member: &&Value| {
            let round_trip = member["round_trip_ms"].as_f64();
            round_trip.is_some_and(|ms| ms >= 2.0 * DELAY.as_secs_f64() * 1_000.0)
        };
        match members.iter().filter(far).count() {
            2 => Ok(()),
            _ => Err(format!("{members:?}")),
        }
    })
    .await;
    profile_fits(&client).await;

    let addresses: Vec<String> = stage.members.iter().map(Daemon::address).collect();
    let workload = Workload::start("client", 8, &addresses);
    workload.goes_on_for(200).await;
    assert_eq!(stage.leader().await, (leader, term), "nobody was elected");

    stage.members[leader].kill9();
    workload.goes_on_for(50).await;
    let (next, next_term) = stage.leader().await;
    assert!(next != leader && next_term > term);
    let history = workload.stop().await;
    stage.members[leader].start_ready().await;
    for index in [next, leader] {
        let all = stage.members[index].client().read_all().await.unwrap();
        history.check(MEMBERS[index], &all);
    }
}

#[on_virtual_time]
async fn members_too_far_apart_for_their_profile_are_told_which_one_fits() {
    let home = TempDir::new().unwrap();
    let line = Line { delay: Duration::from_millis(15), ..Line::default() };
    let mut members: Vec<Daemon> = vec![];
    let mut routers: Vec<Router> = vec![];
    for id in 1..=3 {
        let member = Daemon::new(home.path(), id);
        let anywhere = "127.0.0.1:0".parse().unwrap();
        let router = Router::forward(anywhere, &member.address(), line).await;
        let mut member = member.argument("--advertise").argument(&router.address());
        if let Some(first) = routers.first().map(Router::address) {
            member = member.join(&first);
        }
        member.start_ready().await;
        members.push(member);
        routers.push(router);
    }
    let client = members[0].client();
    eventually("the profile that fits is named", async || {
        let said = said_about_profile(&client).await?.unwrap_or_default();
        match said.contains("raft.profile = ") && said.contains("wan") {
            true => Ok(()),
            false => Err(said),
        }
    })
    .await;

    for index in 0..3 {
        let mut member = members.remove(index);
        assert!(member.stop().await.success());
        let mut member = member.config("[raft]\nprofile = \"wan\"\n");
        member.start_ready().await;
        members.insert(index, member);
    }
    profile_fits(&client).await;
    client.write("it", "works").await.unwrap();
}
