//! Another team's server, which gets the address of a node. It has the same directory and the same password, as
//! containers of one image have.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_engine::simulated::{Persistence, Reply, ServerId, Setup};
use rand::Rng;
use rand::rngs::StdRng;

use super::stage::RedisStage;

/// What any server gets that loads its data where a master has just ended.
const WHILE_LOADING: &str = "CLIENT PAUSE 1000 WRITE";

pub(super) struct Stranger {
    pub(super) server: ServerId,
    keys: BTreeMap<Arc<str>, Arc<str>>,
}

impl Stranger {
    /// Starts an empty server. Among the nodes of a sharded cluster, it may be a cluster of its own.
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

    /// Gives it fewer keys than a node has, or more.
    pub(super) fn fill(&mut self, stage: &RedisStage, random: &mut StdRng) {
        for number in 0..random.random_range(1..200) {
            let written =
                stage.world.run(self.server, &["SET", &format!("theirs-{number}"), "theirs"]);
            assert_eq!(written, Reply::Status("OK"));
        }
        self.keys = stage.world.contents(self.server);
    }

    /// Restarts it at an address that is free, or else at a new one.
    pub(super) fn move_to(&self, stage: &RedisStage, ip: Option<IpAddr>) {
        stage.world.shut_down(self.server);
        stage.world.move_to(self.server, ip);
        stage.world.restart(self.server);
    }

    /// It has its keys and no others, and Portolan has sent it nothing else that changes a server.
    pub(super) fn check(&self, stage: &RedisStage) -> Result<(), String> {
        let server = self.server;
        if stage.world.contents(server) != self.keys {
            return Err(format!("the stranger {server} has lost or changed its keys"));
        }
        let mut changes = stage.world.changes().into_iter();
        match changes.find(|it| it.server == server && it.command != WHILE_LOADING) {
            Some(change) => Err(format!("the stranger {server} has got {}", change.command)),
            None => Ok(()),
        }
    }
}
