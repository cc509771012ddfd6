//! The part of the port that reads nodes.

use std::collections::BTreeMap;

use async_trait::async_trait;
use portolan_types::{Message, message};

use crate::failover::FailoverSettings;
use crate::figures::NodeFigures;
use crate::forks::LogComparison;
use crate::link;
use crate::migration::{Arrival, Transfer};
use crate::names::{NodeAddr, NodeId};
use crate::node::{Inspection, NodeAccess, NodeError, Peer, Probe, SinceStart, Statistics};
use crate::profile::Profile;

use crate::sample::{KeyComparison, KeySample, SampleMatch};
use crate::slots::{SlotRange, SlotSet};
use crate::topology::Topology;

/// What Portolan asks one kind of server. [`EngineCommands`](crate::EngineCommands) has the operations that change it.
#[async_trait]
pub trait Engine: Send + Sync {
    /// Checks whether a node is a server of this kind, and whether it can join a cluster.
    async fn inspect(&self, node: &NodeAccess) -> Result<Inspection, NodeError>;

    /// Reads the current state of a node.
    async fn probe(&self, node: &NodeAccess) -> Result<Probe, NodeError>;

    /// The process of a server that is loading its data, if it shows meanwhile that it is the node `id`.
    async fn identify_loading(
        &self,
        _: &NodeAccess,
        _id: &NodeId,
    ) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// Whether the data of `candidate` comes from the same history as that of `witness`; none if that cannot be told.
    async fn shares_data(
        &self,
        candidate: &NodeAccess,
        witness: &NodeAccess,
    ) -> Result<Option<bool>, NodeError> {
        self.logs_agree(candidate, witness).await
    }

    /// Some keys by which the data of a node can be recognised later; none for servers that have a better proof.
    async fn sample_keys(&self, _: &NodeAccess) -> Result<Option<KeySample>, NodeError> {
        Ok(None)
    }

    /// Looks for the keys of a sample at a node.
    async fn find_sample(&self, _: &NodeAccess, _: &KeySample) -> Result<SampleMatch, NodeError> {
        Ok(SampleMatch::default())
    }

    /// [`Engine::shares_data`] for servers whose logs can be compared.
    async fn logs_agree(
        &self,
        candidate: &NodeAccess,
        witness: &NodeAccess,
    ) -> Result<Option<bool>, NodeError> {
        let (ours, theirs) = (self.probe(candidate).await?, self.probe(witness).await?);
        // The last entries may be those that the candidate has logged as it started, which no other log has.
        let from = ours.sequence.min(theirs.sequence).saturating_sub(16).max(1);
        let compared = self.compare(witness, candidate, from);
        Ok(compared.await?.map(LogComparison::is_exact))
    }

    /// A digest of the write with this sequence number, for servers whose histories have no ids. None if the log of the
    /// node does not have that write.
    async fn digest_at(&self, _: &NodeAccess, _sequence: u64) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// The values of settings, without those that the node does not show, and those that are Portolan's own.
    /// With `may_be_replaced`, values that a push would have set count as Portolan's, too.
    async fn original_settings(
        &self,
        _: &NodeAccess,
        _names: &[&str],
        _may_be_replaced: bool,
    ) -> Result<BTreeMap<String, String>, NodeError> {
        Ok(BTreeMap::new())
    }

    /// The code of each library of functions that a node has loaded, by its name. Empty if the node does not show them.
    async fn functions(&self, _: &NodeAccess) -> Result<BTreeMap<String, String>, NodeError> {
        Ok(BTreeMap::new())
    }

    /// Whether this process has had a node send or receive keys, and the time that their size allows is not up yet.
    fn is_moving_keys(&self, _: &NodeAddr) -> bool {
        false
    }

    /// Whether nothing listens at an address: the server has ended. A busy one still accepts connections.
    async fn has_ended(&self, addr: &NodeAddr) -> bool {
        link::has_ended(addr).await
    }

    /// Whether an address accepts no connection. That of a busy server does.
    async fn is_silent(&self, addr: &NodeAddr) -> bool {
        link::is_silent(addr).await
    }

    /// Whether a node answers on a new connection. After lost packets, that is sooner than on an open one.
    async fn answers_anew(&self, node: &NodeAccess) -> bool {
        link::answers_anew(node).await
    }

    /// Returns when a node closes an idle connection, as it does when its process ends.
    async fn wait_for_close(&self, node: &NodeAccess) {
        link::wait_for_close(node).await;
    }

    /// The settings of a node that invite the loss of data, each as the end of a sentence about the node.
    async fn risks(&self, _: &NodeAccess) -> Result<Vec<Message>, NodeError> {
        Ok(vec![])
    }

    /// [`NodeError::Unsupported`] if a master cannot be kept from taking writes.
    async fn check_fence(&self, _: &NodeAccess) -> Result<(), NodeError> {
        Ok(())
    }

    /// Whether a node whose probe has a lineage is held, and whether it withholds copies. Its probe shows a restraint only
    /// while that has an effect.
    async fn dormant_restraints(&self, _: &NodeAccess) -> Result<(bool, bool), NodeError> {
        Ok((false, false))
    }

    /// What a node whose probe has a lineage has done since its start.
    async fn since_start(&self, _: &NodeAccess) -> Result<SinceStart, NodeError> {
        Ok(SinceStart::default())
    }

    /// Looks for the keys of a replica at its master, for a limited time. Both probes have a lineage.
    async fn compare_keys(
        &self,
        _master: &NodeAccess,
        _replica: &NodeAccess,
        _deadline: tokio::time::Instant,
    ) -> KeyComparison {
        KeyComparison::default()
    }

    /// Checks on a new connection that a node takes all commands of a failover; [`NodeError::Unsupported`] says what
    /// to change. Returns the login with which it would follow a master, if it shows that.
    async fn rehearse(&self, _: &NodeAccess) -> Result<Option<NodeAccess>, NodeError> {
        Ok(None)
    }

    /// Checks that a node would let a replica with this login follow it.
    async fn admits_replica(&self, _: &NodeAccess, _login: &NodeAccess) -> Result<(), NodeError> {
        Ok(())
    }

    /// How a node is set up.
    async fn profile(&self, _: &NodeAccess) -> Result<Profile, NodeError> {
        Err(NodeError::Unsupported(message!(
            "node-not-show-settings",
            "does not show its settings"
        )))
    }

    /// Compares the writes of a replica and its master by their contents, around the sequence number `from` and
    /// after it. None if their logs do not tell.
    async fn compare(
        &self,
        _master: &NodeAccess,
        _replica: &NodeAccess,
        _from: u64,
    ) -> Result<Option<LogComparison>, NodeError> {
        Ok(None)
    }

    /// Whether the copy that [`EngineCommands::resync`] began has replaced the replica's data.
    async fn has_resynced(&self, _replica: &NodeAccess, _mark: u64) -> Result<bool, NodeError> {
        Ok(true)
    }

    /// Reads the settings that matter in a failover. Those that the node does not show count as not set.
    async fn failover_settings(&self, _: &NodeAccess) -> Result<FailoverSettings, NodeError> {
        Ok(FailoverSettings::default())
    }

    /// Sends a write to one of `slots` that changes no data. The error is the one that a client would get.
    async fn test_write(&self, node: &NodeAccess, slots: SlotRange) -> Result<(), NodeError>;

    /// Whether a node would come back from a restart with its topology, but without its migrations.
    async fn persists_topology(&self, _: &NodeAccess) -> Result<bool, NodeError> {
        Ok(false)
    }

    /// What a node reports about itself and the other nodes. Empty for servers that do not watch one another.
    async fn peers(&self, _: &NodeAccess) -> Result<Vec<Peer>, NodeError> {
        Ok(vec![])
    }

    /// The topology that a node knows; none if it belongs to no cluster.
    async fn topology(&self, node: &NodeAccess) -> Result<Option<Topology>, NodeError>;

    /// Whether a replica that replaces this master would not know which of its slots are half moved.
    async fn forgets_open_slots(&self, _: &NodeAccess) -> Result<bool, NodeError> {
        Ok(false)
    }

    /// Whether the slots have arrived at the target. The source cannot tell for sure: it forgets a migration
    /// when it restarts. Sending the slots again would overwrite what the target has written since.
    async fn arrival(&self, _: &Transfer) -> Result<Arrival, NodeError> {
        Ok(Arrival::No)
    }

    /// Whether the source remembers that it has sent exactly these slots since it started.
    async fn was_sent(&self, _: &Transfer) -> Result<bool, NodeError> {
        Ok(false)
    }

    /// The slots to which a master forbids writes although it serves `slots`, because it once sent them away
    /// together with others. None if it accepts writes.
    async fn write_forbidden_slots(
        &self,
        _: &NodeAccess,
        _slots: SlotRange,
    ) -> Result<Option<SlotRange>, NodeError> {
        Ok(None)
    }

    /// The load of a master that serves `slots`.
    async fn statistics(&self, node: &NodeAccess, slots: &SlotSet)
    -> Result<Statistics, NodeError>;

    /// What a node counts about itself.
    async fn figures(&self, _: &NodeAccess) -> Result<NodeFigures, NodeError> {
        Ok(NodeFigures::default())
    }

    /// Whether a node compares replication histories. If a replica and its master both do, the replica drops
    /// the writes that only it has. Otherwise it keeps them, and misses as many writes of its master.
    async fn compares_histories(&self, node: &NodeAccess) -> Result<bool, NodeError>;
}
