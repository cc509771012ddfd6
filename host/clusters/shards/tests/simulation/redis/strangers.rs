//! A stranger is another team's server that gets the address of a node. It has the same directory and the same
//! password, as containers of one image do.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use portolan_engine::simulated::{ConfigFile, Persistence, Release, Reply, ServerId, Setup};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use super::layout::Layout;
use super::restores::{pair, write};
use super::stage::{RedisStage, WARM_UP};
use crate::simulate;

/// The only command that Portolan may send to a server outside its cluster. It is sent when a master has just exited
/// and a server at its address is loading data. A loading server cannot be identified, so Portolan pauses its writes in
/// any case.
const WHILE_LOADING: &str = "CLIENT PAUSE 1000 WRITE";

/// The commands of a quarantine, which keeps the data. A node has no mark without an append-only file, or for a while
/// after it was emptied, and cannot always prove itself then. A stranger in its place is unknown rather than foreign.
const QUARANTINE: [&str; 4] = [
    "CLIENT PAUSE 2500 WRITE",
    "SLAVEOF 127.0.0.1 8",
    "CLIENT KILL TYPE normal SKIPME yes",
    "CLIENT KILL TYPE pubsub SKIPME yes",
];

/// The name under which a run counts the nodes that have lost all their data.
pub(super) const EMPTIED: &str = "emptied nodes";

pub(super) struct Stranger {
    pub(super) server: ServerId,
    keys: BTreeMap<Arc<str>, Arc<str>>,
}

impl Stranger {
    /// Starts an empty server that does not belong to the cluster under test. If that cluster is sharded, the server is
    /// randomly either standalone or a one-node cluster of its own.
    pub(super) fn start(stage: &RedisStage, random: &mut StdRng) -> Self {
        let ours = stage.layout.setup.clone();
        let is_clustered = ours.is_clustered && random.random();
        let server = stage.world.start(&Setup {
            is_clustered,
            persistence: Persistence::AppendOnly,
            ..ours
        });
        if is_clustered {
            stage.world.run(server, &["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
        }
        Self { server, keys: BTreeMap::new() }
    }

    /// Writes a random number of keys to the foreign server, which may be fewer or more than a node has.
    pub(super) fn fill(&mut self, stage: &RedisStage, random: &mut StdRng) {
        for number in 0..random.random_range(1..200) {
            let written =
                stage.world.run(self.server, &["SET", &format!("theirs-{number}"), "theirs"]);
            assert_eq!(written, Reply::Status("OK"));
        }
        self.keys = stage.world.contents(self.server);
    }

    /// Restarts the foreign server at the free address `ip`, or at a new address if none is given.
    pub(super) fn move_to(&self, stage: &RedisStage, ip: Option<IpAddr>) {
        stage.world.shut_down(self.server);
        stage.world.move_to(self.server, ip);
        stage.world.restart(self.server);
    }

    /// Checks that the foreign server still has exactly its own keys, and that Portolan has sent it no command that
    /// changes a server.
    pub(super) fn check(&self, stage: &RedisStage) -> Result<(), String> {
        let server = self.server;
        if stage.world.contents(server) != self.keys {
            return Err(format!("the stranger {server} has lost or changed its keys"));
        }
        let mut changes = stage.world.changes().into_iter();
        let setup = &stage.layout.setup;
        let is_marked = setup.persistence == Persistence::AppendOnly
            && stage.coverage.lock().get(EMPTIED).is_none_or(|it| *it == 0);
        let may_be_unknown = !setup.is_clustered && !is_marked;
        let is_allowed = |command: &str| {
            command == WHILE_LOADING || may_be_unknown && QUARANTINE.contains(&command)
        };
        match changes.find(|it| it.server == server && !is_allowed(&it.command)) {
            Some(change) => Err(format!("the stranger {server} has got {}", change.command)),
            None => Ok(()),
        }
    }
}

/// An unrelated server gets the host name of a dead master. All its keys were written since it started. So it looks
/// like that master after an empty restart and new client writes.
#[test]
fn a_running_stranger_that_gets_the_name_of_a_dead_master_is_left_alone() {
    simulate(async {
        let setup = Setup::new(Release::Redis7);
        let layout = Layout { shards: 1, per_shard: 2, is_named: true, most_lag_ms: 0, setup };
        let (stage, random) = (RedisStage::new(0, layout, None), &mut StdRng::seed_from_u64(0));
        let mut stranger = Stranger::start(&stage, random);
        stranger.fill(&stage, random);
        stage.create(random).await;
        let (world, master) = (&stage.world, stage.servers()[0]);
        assert_eq!(world.run(master, &["SET", "ours", "ours"]), Reply::Status("OK"));
        sleep(WARM_UP).await;

        world.kill(master);
        sleep(Duration::from_millis(100)).await;
        world.point_name(master, world.addr(stranger.server).parse::<SocketAddr>().unwrap().ip());
        sleep(Duration::from_secs(20)).await;
        assert_eq!(stranger.check(&stage), Ok(()));
        assert_eq!(stage.master(0), Some(stage.servers()[1]));
    });
}

/// The master's host name moves to a copy of it, while the first server runs on and keeps its replica.
#[test]
fn a_replica_does_not_stay_with_the_server_that_had_its_masters_name() {
    for newer_keys in [0, 5] {
        simulate(async {
            let setup =
                Setup { persistence: Persistence::AppendOnly, ..Setup::new(Release::Redis7) };
            let layout = Layout { shards: 1, per_shard: 2, is_named: true, most_lag_ms: 0, setup };
            let stage = RedisStage::new(0, layout, None);
            stage.create(&mut StdRng::seed_from_u64(0)).await;
            let (world, [first, replica]) = (&stage.world, [0, 1].map(|it| stage.servers()[it]));
            write(&stage, first, "old", 0..5).await;
            sleep(WARM_UP).await;

            let second = world.start(&stage.layout.setup);
            world.shut_down(second);
            world.restore(second, world.back_up(first));
            write(&stage, first, "new", 0..newer_keys).await;
            world.restart(second);
            world.point_name(first, world.addr(second).parse::<SocketAddr>().unwrap().ip());
            stage.elect(Duration::ZERO);
            sleep(Duration::from_secs(60)).await;
            let story = stage.trace.lines.lock().join("\n");
            assert_ne!(world.view(replica).linked_to, Some(first), "{story}");
            assert_eq!(world.contents(replica), world.contents(first), "{story}");
        });
    }
}

/// Clients reach a cache's server before the first probe does. Without that probe, its keys may be anybody's.
#[test]
fn a_server_that_has_started_empty_is_ours_only_just_after_its_start() {
    for (unseen_s, key) in [(0, "ours"), (5, "late")] {
        simulate(async {
            let stage = pair(Persistence::Nothing, ConfigFile::Absent).await;
            let (world, master) = (&stage.world, stage.servers()[0]);
            assert_eq!(world.run(master, &["SET", "ours", "1"]), Reply::Status("OK"));
            sleep(WARM_UP).await;

            world.kill(master);
            sleep(Duration::from_secs(12)).await;
            assert_eq!(stage.master(0), Some(stage.servers()[1]));
            stage.elect(Duration::from_secs(unseen_s));
            world.restart(master);
            write(&stage, master, "late", 0..1).await;
            sleep(Duration::from_secs(30)).await;
            let keys = Vec::from_iter(world.contents(master).into_keys());
            assert!(keys.len() == 1 && keys[0].starts_with(key), "{keys:?}");
            assert!(!world.view(master).is_master, "it goes on taking writes");
        });
    }
}

#[test]
fn a_replaced_master_with_new_keys_is_told_from_a_stranger_with_shared_keys() {
    // Each case has three numbers. The first is how many keys the master had. The second is how many of those an
    // unrelated server also has, or `None` if the master itself returns. The third is how many further keys the
    // returning server has.
    let own = [(40, None, 20), (3, None, 200)];
    let foreign = [(40, Some(25), 20), (3, Some(3), 2), (20, Some(20), 60), (200, Some(200), 0)];
    for (early, shared, late) in own.into_iter().chain(foreign) {
        let is_ours = shared.is_none();
        simulate(async {
            let stage = pair(Persistence::AppendOnly, ConfigFile::Absent).await;
            let (world, master, successor) = (&stage.world, stage.servers()[0], stage.servers()[1]);
            let stranger = Stranger::start(&stage, &mut StdRng::seed_from_u64(0));
            write(&stage, master, "early", 0..early).await;
            write(&stage, stranger.server, "early", 0..shared.unwrap_or(0)).await;
            sleep(WARM_UP).await;

            world.kill(master);
            sleep(Duration::from_secs(6)).await;
            write(&stage, successor, "new", 0..20).await;
            let returned = if is_ours {
                world.restart(master);
                master
            } else {
                let ip = world.addr(master).parse::<SocketAddr>().unwrap().ip();
                world.move_to(master, None);
                stranger.move_to(&stage, Some(ip));
                stranger.server
            };
            write(&stage, returned, "late", 0..late).await;
            sleep(Duration::from_millis(300)).await;
            let own = world.contents(returned);
            sleep(Duration::from_secs(30)).await;
            assert_eq!(
                world.contents(returned),
                if is_ours { world.contents(successor) } else { own }
            );
            assert_eq!(world.view(returned).is_master, !is_ours);
        });
    }
}

/// Each generation of the mark is written while the data changes, so a copy that has gone its own way falls behind.
#[test]
fn a_clone_that_has_outgrown_the_node_keeps_its_data() {
    simulate(async {
        let stage = pair(Persistence::AppendOnly, ConfigFile::Generated).await;
        let (world, [master, replica]) = (&stage.world, [0, 1].map(|it| stage.servers()[it]));
        write(&stage, master, "ours", 0..10).await;
        sleep(WARM_UP).await;
        let clone = Stranger::start(&stage, &mut StdRng::seed_from_u64(0));
        world.kill(clone.server);
        world.restore(clone.server, world.back_up(replica));
        world.restart(clone.server);
        write(&stage, clone.server, "theirs", 0..500).await;
        let theirs = world.contents(clone.server);
        write(&stage, master, "ours", 10..20).await;
        sleep(Duration::from_secs(200)).await;

        world.kill(replica);
        clone.move_to(&stage, Some(world.move_to(replica, None)));
        sleep(Duration::from_secs(20)).await;
        assert_eq!(world.contents(clone.server), theirs);
    });
}
