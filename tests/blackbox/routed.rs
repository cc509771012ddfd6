//! A group whose members reach one another through routers. Clients reach them directly.

use std::sync::Arc;

use portolan_tests::{
    Cluster, Daemon, Line, Network, Port, Router, Setup, eventually, virtual_time,
};
use serde_json::Value;

pub(crate) struct Routed {
    pub cluster: Cluster,
    line: Line,
    routers: Vec<(Router, Port)>,
    /// None on virtual time, where all is on loopback.
    network: Option<Arc<Network>>,
}

impl Routed {
    /// Starts so many voters, on a network with room for three more members.
    pub(crate) async fn start(voters: u8, config: &str, line: Line) -> Self {
        let network = (!virtual_time::is_on()).then(|| Arc::new(Network::new(voters + 3)));
        let cluster = Cluster::without_members(Setup {
            config: config.to_owned(),
            network: network.clone(),
            ..Setup::default()
        });
        let mut routed = Self { cluster, line, routers: Vec::new(), network };
        routed.add(|first| first).await.ready().await;
        let first = routed.address(0);
        for _ in 1..voters {
            routed.add(|other| other.join(&first)).await;
        }
        let ids: Vec<u64> = (1..=voters.into()).collect();
        routed.cluster.all_ready().await;
        routed.cluster.voters_are(&ids).await;
        routed
    }

    /// Starts one more member.
    pub(crate) async fn add(&mut self, how: impl FnOnce(Daemon) -> Daemon) -> &mut Daemon {
        let index = self.cluster.members.len();
        let member = self.cluster.new_member(index as u64 + 1);
        let port = Port::reserve();
        let public = match &self.network {
            Some(network) => network.caller_at(port.number()),
            None => port.address().parse().unwrap(),
        };
        let router = Router::forward(public, &member.address(), self.line).await;
        let mut member = how(member.argument("--advertise").argument(&router.address()));
        member.start();
        self.routers.push((router, port));
        self.cluster.members.push(member);
        &mut self.cluster.members[index]
    }

    /// Where the others reach a member.
    pub(crate) fn address(&self, index: usize) -> String {
        self.routers[index].0.address()
    }

    /// Limits every member's uplink.
    pub(crate) fn limit(&self, kbit_per_s: u64) {
        let network = self.network.as_ref().expect("a real network");
        if let Err(reason) = network.limit(kbit_per_s) {
            println!("{reason}; the routers limit the rate instead");
            for (router, _) in &self.routers {
                router.shaper().limit(Some(kbit_per_s));
            }
        }
    }

    /// The leader's index and its term.
    pub(crate) async fn leader(&self) -> (usize, Value) {
        let leader = self.cluster.leader().await;
        let metrics =
            eventually("the leader answers", async || self.cluster.members[leader].metrics().await);
        (leader, metrics.await["current_term"].take())
    }
}
