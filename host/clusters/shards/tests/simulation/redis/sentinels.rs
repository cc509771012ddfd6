//! A replica set that is imported while Sentinels still watch it.
//!
//! While the Sentinels have a quorum, Portolan follows their failovers. It changes no role and pauses no node, except
//! in a failover that an operator requests. A single Sentinel that was left running after the others were stopped has
//! no effect.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use portolan_engine::simulated::{Cut, ReceivedChange, Reply, SentinelSetup, ServerId};
use portolan_shards::{ImportRequest, SentinelSource};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep};

use super::layout::one_of;
use super::stage::{RedisStage, WARM_UP, up_to_ms};
use super::{Defect, clients, recovery};
use crate::stage::{CLUSTER, NAMESPACE};

const SENTINELS: usize = 3;
const QUORUM: usize = 2;
const FAULTS: usize = 2;
/// How long the Sentinels take at most to give every node its role again.
const SETTLING: Duration = Duration::from_secs(90);
/// How long Portolan may take to notice that the Sentinels are gone. `REPLACING` is how long it may then take to
/// replace a dead master.
const NOTICING: Duration = Duration::from_secs(15);
const REPLACING: Duration = Duration::from_secs(8);

pub(super) async fn run(stage: &Arc<RedisStage>, mut random: StdRng) {
    let sentinels = import(stage, &mut random).await;
    let clients = clients::start(stage, &mut random);
    sleep(up_to_ms(&mut random, 5_000)).await;
    let (mut requests, mut was_emptied) = (vec![], false);
    if random.random_ratio(1, 3) {
        // Kill one of the three Sentinels. The other two still have a quorum.
        stage.world.kill(sentinels[SENTINELS - 1]);
    }
    for _ in 0..FAULTS {
        if random.random_ratio(1, 4) {
            let began = Instant::now();
            let _ = stage.fail_over(0).await;
            requests.push(began..Instant::now());
        } else {
            was_emptied |= fault(stage, &mut random).await;
        }
        let agreed = agree(stage, sentinels[0]).await;
        stage.trace.check(no_role_is_changed(stage, &requests).and(agreed));
        if stage.trace.has_failed() {
            return;
        }
    }
    if was_emptied {
        // A node that lost its data looks like a foreign server if clients write to it before the first probe. The
        // operator must then confirm that it is the same node.
        recovery::adopt_nodes(stage).await;
    }
    if random.random() {
        stage.trace.check(forget_one(stage, &sentinels).await);
    }
    drop(clients);
    recovery::comes_to_rest(stage).await;
}

/// Sets up a replica set with its Sentinels, and imports it from one of them or from its nodes.
async fn import(stage: &RedisStage, random: &mut StdRng) -> Vec<ServerId> {
    let (world, master) = (&stage.world, stage.servers()[0]);
    let addr = world.addr(master);
    let (host, port) = addr.split_once(':').unwrap();
    world.run(master, &["SET", "first", "first"]);
    for replica in &stage.servers()[1..] {
        world.run(*replica, &["REPLICAOF", host, port]);
        world.run(*replica, &["CONFIG", "REWRITE"]);
    }
    let setup = SentinelSetup {
        name: CLUSTER,
        master,
        quorum: QUORUM,
        down_after: Duration::from_secs(one_of(random, &[2, 5, 30])),
        is_hidden: stage.defect == Some(Defect::SentinelsAreHidden),
    };
    let sentinels = Vec::from_iter((0..SENTINELS).map(|_| world.start_sentinel(&setup)));
    sleep(WARM_UP).await;
    let source = SentinelSource { addr: world.addr(sentinels[0]), ..SentinelSource::default() };
    let sentinel = random.random::<bool>().then_some(source);
    stage.trace.note(format!("{setup:?}; imported from a Sentinel: {}", sentinel.is_some()));
    let (shards, request) = (
        stage.shards(),
        ImportRequest { nodes: stage.new_nodes(), sentinel, ..ImportRequest::default() },
    );
    shards.namespaces.create_namespace(NAMESPACE).await.unwrap();
    shards.provisioner.import_cluster(NAMESPACE, CLUSTER, request).await.unwrap();
    stage.elect(Duration::ZERO);
    sentinels
}

/// Inflicts a fault on a server and ends it again. Returns whether the server has come back empty.
async fn fault(stage: &RedisStage, random: &mut StdRng) -> bool {
    let (world, server) = (&stage.world, stage.victim(random));
    let what = one_of(random, &["killed", "stalled", "cut", "cut from Portolan"]);
    stage.trace.note(format!("{server} is {what}"));
    match what {
        "killed" => world.kill(server),
        "stalled" => world.set_stalled(server, true),
        "cut" => world.set_cut(server, Some(Cut::FromAll)),
        _ => world.set_cut(server, Some(Cut::FromPortolan)),
    }
    sleep(up_to_ms(random, 8_000)).await;
    if random.random_ratio(1, 4) {
        stage.trace.note("the leader dies");
        stage.elect(up_to_ms(random, 1_500));
    }
    sleep(up_to_ms(random, 8_000)).await;
    stage.trace.note(format!("{server} is back"));
    world.set_stalled(server, false);
    world.set_cut(server, None);
    world.restart(server);
    stage.count("faults under Sentinels", 1);
    world.contents(server).is_empty()
}

fn named_master(stage: &RedisStage, sentinel: ServerId) -> Option<ServerId> {
    let Reply::List(addr) =
        stage.world.run(sentinel, &["SENTINEL", "get-master-addr-by-name", CLUSTER])
    else {
        return None;
    };
    let [Reply::Text(host), Reply::Text(port)] = &addr[..] else {
        return None;
    };
    stage.world.server_at(&format!("{host}:{port}").parse().ok()?)
}

/// Waits until all nodes follow the Sentinels' master, and Portolan has stored the same master.
async fn agree(stage: &RedisStage, sentinel: ServerId) -> Result<(), String> {
    let began = Instant::now();
    loop {
        sleep(Duration::from_secs(2)).await;
        let (theirs, ours) = (named_master(stage, sentinel), stage.master(0));
        let follows =
            |it: &ServerId| Some(*it) == theirs || stage.world.view(*it).linked_to == theirs;
        if theirs == ours && stage.servers().iter().all(follows) {
            return Ok(());
        }
        if began.elapsed() > SETTLING {
            return Err(format!(
                "the Sentinels name {theirs:?}, Portolan {ours:?}, and the nodes may differ"
            ));
        }
    }
}

fn no_role_is_changed(stage: &RedisStage, requests: &[Range<Instant>]) -> Result<(), String> {
    let interferes = |it: &ReceivedChange| {
        let names =
            ["SLAVEOF", "REPLICAOF", "CLIENT PAUSE", "CLIENT KILL TYPE", "SENTINEL FAILOVER"];
        names.iter().any(|name| it.command.starts_with(name))
            && !requests.iter().any(|time| time.contains(&it.at))
    };
    match stage.world.changes().into_iter().find(interferes) {
        Some(ReceivedChange { server, command, at }) => Err(format!(
            "{server} has got {command} at {} ms, while Sentinels watch",
            stage.trace.ms(at)
        )),
        None => Ok(()),
    }
}

/// Stops all Sentinels but one, and then the master. The last Sentinel cannot replace the master, so Portolan must.
async fn forget_one(stage: &RedisStage, sentinels: &[ServerId]) -> Result<(), String> {
    stage.trace.note("all Sentinels but one are stopped");
    sentinels[1..].iter().for_each(|it| stage.world.kill(*it));
    sleep(NOTICING).await;
    let old = stage.master(0).unwrap();
    stage.trace.note(format!("{old} is killed"));
    stage.world.kill(old);
    // Wait longer for the failover if `failover_after` is set. Importing a replica set from a Sentinel derives that
    // setting from `down-after-milliseconds`.
    let probes = stage.journal.cluster().settings.failover_after.unwrap_or(0);
    sleep(REPLACING + Duration::from_secs(probes.into())).await;
    let new = stage.master(0).filter(|it| *it != old && stage.world.view(*it).is_master);
    stage.world.restart(old);
    stage.count("forgotten Sentinels", 1);
    new.map(drop).ok_or(format!("one forgotten Sentinel keeps {old} from being replaced"))
}
