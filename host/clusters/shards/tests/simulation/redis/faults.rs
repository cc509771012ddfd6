//! Faults in any number and of any length, with the requests of an operator in between.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_engine::simulated::{Cut, Damage, ServerId};
use portolan_engine::{SlotRange, hash_slot};
use portolan_shards::MigrationRequest;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use tokio::time::sleep;

use super::layout::one_of;
use super::stage::{RedisStage, WARM_UP, up_to_ms};
use super::strangers::{EMPTIED, Stranger};
use super::{Defect, Scenario, audit, clients, recovery};
use crate::stage::{CLUSTER, NAMESPACE};

const STEPS: usize = 14;
/// A simulated migration moves a slot that a test client uses, and at most this many neighbouring slots on each side of
/// it.
const MOST_NEIGHBOURS: u16 = 12;

/// A fault that lasts until it is repaired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Killed,
    Stalled,
    Cut(Cut),
    /// The server is both stalled and cut off, like a paused machine.
    Frozen,
    /// The server is down, and the foreign server has taken this IP address from it.
    Displaced(IpAddr),
}

struct Driver<'a> {
    stage: &'a Arc<RedisStage>,
    random: StdRng,
    faults: BTreeMap<ServerId, Fault>,
    stranger: Option<Stranger>,
}

pub(super) async fn run(stage: &Arc<RedisStage>, mut random: StdRng, scenario: Scenario) {
    let mut stranger =
        (scenario == Scenario::Strangers).then(|| Stranger::start(stage, &mut random));
    stage.create(&mut random).await;
    let clients = clients::start(stage, &mut random);
    sleep(WARM_UP).await;
    stranger.iter_mut().for_each(|it| it.fill(stage, &mut random));
    let mut driver = Driver { stage, random, faults: BTreeMap::new(), stranger };
    if scenario == Scenario::OpenSlot && stage.layout.shards > 1 {
        driver.strike_open_slot().await;
    }
    for _ in 0..STEPS {
        driver.step().await;
    }
    while !driver.faults.is_empty() {
        driver.mend();
    }
    stage.trace.note("all faults are mended");
    sleep(up_to_ms(&mut driver.random, 3_000)).await;
    drop(clients);
    // Check that the foreign server (one outside the cluster) is unharmed before the recovery phase. Such harm should
    // be reported first, and the simulated operator's repairs could add to it.
    let check_stranger =
        || driver.stranger.iter().for_each(|it| stage.trace.check(it.check(stage)));
    check_stranger();
    if !stage.trace.has_failed() && recovery::comes_to_rest(stage).await {
        check_stranger();
        stage.trace.check(audit::no_loss_is_silent(stage));
    }
}

impl Driver<'_> {
    async fn step(&mut self) {
        let server = self.stage.victim(&mut self.random);
        match self.random.random_range(0..20) {
            0..7 if !self.faults.is_empty() => self.mend(),
            0 if self.stage.layout.is_named => self.move_all().await,
            0..14 if self.faults.contains_key(&server) => {}
            0..10 if self.can_displace() => self.displace(server).await,
            0..10 => self.inflict(server),
            10..14 => self.restart(server).await,
            14 | 15 => {
                self.stage.trace.note("the leader dies");
                self.stage.elect(up_to_ms(&mut self.random, 1_500));
            }
            16..19 if self.stage.layout.shards > 1 => self.migrate(),
            _ => {
                let (stage, shard) =
                    (self.stage.clone(), self.random.random_range(0..self.stage.layout.shards));
                self.stage.on_leader(async move { drop(stage.fail_over(shard).await) });
            }
        }
        let most_ms = one_of(&mut self.random, &[100, 1_000, 4_000, 4_000, 14_000]);
        sleep(up_to_ms(&mut self.random, most_ms)).await;
    }

    /// Starts a migration, and strikes its target or its source as soon as that has marked a slot.
    async fn strike_open_slot(&mut self) {
        self.migrate();
        let (stage, mark) = (self.stage, one_of(&mut self.random, &["IMPORTING", "MIGRATING"]));
        let has_marked = |server: &&ServerId| {
            let (lines, command) =
                (stage.trace.lines.lock(), format!(" {server} <- CLUSTER SETSLOT"));
            lines.iter().any(|it| it.contains(&command) && it.contains(mark))
        };
        let marked = async {
            loop {
                match stage.servers().iter().find(has_marked) {
                    Some(server) => return *server,
                    None => sleep(Duration::from_millis(1)).await,
                }
            }
        };
        // The migration is refused while a replica still gets its first copy.
        let Ok(server) = tokio::time::timeout(Duration::from_secs(2), marked).await else {
            return;
        };
        match self.random.random_ratio(1, 3) {
            true => self.restart(server).await,
            false => self.inflict(server),
        }
        sleep(up_to_ms(&mut self.random, 30_000)).await;
    }

    fn inflict(&mut self, server: ServerId) {
        use Fault::{Frozen, Killed, Stalled};
        let (all, some) = (Fault::Cut(Cut::FromAll), Fault::Cut(Cut::FromPortolan));
        let fault =
            one_of(&mut self.random, &[Killed, Killed, Stalled, Stalled, Frozen, all, some]);
        self.stage.trace.note(format!("{server}: {fault:?}"));
        self.stage.ledger.lock().fault_begins(server);
        let world = &self.stage.world;
        world.set_stalled(server, matches!(fault, Stalled | Frozen));
        match fault {
            Fault::Cut(cut) => world.set_cut(server, Some(cut)),
            Frozen => world.set_cut(server, Some(Cut::FromAll)),
            Killed => self.stage.end(server, false),
            Stalled | Fault::Displaced(_) => {}
        }
        self.faults.insert(server, fault);
    }

    /// Stops a server and starts it again at once, possibly with less data. A server with a host name may get another
    /// IP address.
    async fn restart(&mut self, server: ServerId) {
        let (world, random) = (&self.stage.world, &mut self.random);
        let tail = Damage::LogTail(random.random_range(1..30));
        let damage = one_of(random, &[None, None, Some(tail), Some(Damage::AllData)]);
        let (is_orderly, moves) =
            (random.random_ratio(1, 3), self.stage.layout.is_named && random.random());
        self.stage.trace.note(format!(
            "{server} restarts: orderly {is_orderly}, moves {moves}, loses {damage:?}"
        ));
        self.stage.end(server, is_orderly);
        damage.into_iter().for_each(|damage| world.damage(server, damage));
        self.stage.count(EMPTIED, usize::from(matches!(damage, Some(Damage::AllData))));
        sleep(up_to_ms(random, 300)).await;
        if moves {
            world.move_to(server, None);
        }
        self.stage.start(server);
    }

    /// Restarts all servers at other addresses, as when their pods are scheduled anew. Some get the address of another.
    async fn move_all(&mut self) {
        let (world, servers) = (&self.stage.world, self.stage.servers());
        self.stage.trace.note("all servers shut down");
        servers.iter().for_each(|it| self.stage.end(*it, true));
        let mut free = Vec::from_iter(servers.iter().map(|it| world.move_to(*it, None)));
        free.shuffle(&mut self.random);
        for server in servers {
            sleep(up_to_ms(&mut self.random, 500)).await;
            world.move_to(*server, free.pop().filter(|_| self.random.random()));
            self.stage.trace.note(format!("{server} starts at {}", world.addr(*server)));
            self.stage.start(*server);
        }
    }

    fn can_displace(&self) -> bool {
        self.stranger.is_some() && !self.faults.values().any(|it| matches!(it, Fault::Displaced(_)))
    }

    /// Kills a server and gives its IP address to an unrelated server outside the cluster. The killed server's host
    /// name still points to that address.
    async fn displace(&mut self, server: ServerId) {
        let world = &self.stage.world;
        self.stage.trace.note(format!("{server} is killed"));
        self.stage.end(server, false);
        let most_ms = one_of(&mut self.random, &[10, 1_000, 6_000]);
        sleep(up_to_ms(&mut self.random, most_ms)).await;
        let ip = world.move_to(server, None);
        world.point_name(server, ip);
        self.stage.trace.note(format!("the stranger gets {ip}, the address of {server}"));
        self.stranger.iter().for_each(|it| it.move_to(self.stage, Some(ip)));
        self.faults.insert(server, Fault::Displaced(ip));
        self.stage.count("strangers", 1);
        if self.stage.defect == Some(Defect::TrustsUntaggedServers) {
            sleep(Duration::from_secs(1)).await;
            let cluster = self.stage.journal.cluster();
            for (_, node) in cluster.nodes() {
                // A server that is down, or has an id of its own, cannot be adopted.
                let (shards, addr) = (self.stage.shards(), node.addr.as_str());
                let _ = shards.configurator.adopt_node(NAMESPACE, CLUSTER, addr).await;
            }
        }
    }

    fn mend(&mut self) {
        let servers = Vec::from_iter(self.faults.keys().copied());
        let (server, world) = (one_of(&mut self.random, &servers), &self.stage.world);
        let fault = self.faults.remove(&server);
        if let Some(Fault::Displaced(ip)) = fault {
            // In this fault, an unrelated server has taken the node's IP address. End it by bringing the node back. If
            // nodes use host names, the node gets a new IP address, and the other server can stay.
            let back_to = (!self.stage.layout.is_named).then_some(ip);
            self.stranger
                .iter()
                .filter(|_| back_to.is_some())
                .for_each(|it| it.move_to(self.stage, None));
            world.move_to(server, back_to);
        }
        self.stage.trace.note(format!("{server} is mended at {} ({fault:?})", world.addr(server)));
        world.set_stalled(server, false);
        world.set_cut(server, None);
        self.stage.start(server);
    }

    /// Migrates the slot of one client, and some neighbouring slots.
    fn migrate(&mut self) {
        let (stage, random) = (self.stage.clone(), &mut self.random);
        let (slot, neighbours) =
            (hash_slot(one_of(random, &clients::TAGS)), random.random_range(0..=MOST_NEIGHBOURS));
        let slots = SlotRange::new(slot - neighbours, slot + neighbours).unwrap();
        let owner = stage.journal.cluster().owner(SlotRange::single(slot).unwrap()).unwrap();
        let target = (owner + random.random_range(1..stage.layout.shards)) % stage.layout.shards;
        self.stage.on_leader(async move {
            let (shards, request) =
                (stage.shards(), MigrationRequest { target, ..Default::default() });
            let answer = shards.migrator.migrate_slots(NAMESPACE, CLUSTER, &[slots], request).await;
            stage.trace.note(format!(
                "slots {slots} are to move to shard {target}: {:?}",
                answer.map(drop)
            ));
        });
    }
}
