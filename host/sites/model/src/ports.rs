//! What moving a site needs from DNS steering and from the clusters.
//!
//! Each method that changes something may be repeated, also by another leader and after it was dropped halfway. What a
//! return needs is stored by the domain before anything moves. The caller repeats a call that fails with a
//! [transient](SitesError::is_transient) error until the step's time is up. Methods run on the leader unless they say
//! otherwise, and write through the handle that `through` was given, which fences a step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_consensus::Member;
use portolan_types::{MemberId, Message};
use tokio_util::sync::CancellationToken;

use crate::addresses::AddressBook;
use crate::error::SitesError;
use crate::evidence::{Evidence, Need};
use crate::forecast::{LineMove, MasterMove, QuorumForecast, Risk, Scenario};
use crate::plan::Stall;
use crate::trial::{Effort, Finding, Trial};
use crate::view::{ServedLine, SiteNode};

/// `namespace/name`. Where services follow a site resource, its name stands for a cluster with one shard.
pub type ClusterName = String;

/// By cluster, the sites with the most of its masters: one, or several with equally many.
pub type DataSites = BTreeMap<ClusterName, BTreeSet<String>>;

/// A site, as DNS steering knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TrafficSite {
    /// Its code.
    pub name: String,
    /// Whether it is up, and no operator has drained it or forced it down. An evacuation does not count here.
    pub is_healthy: bool,
    /// Whether it is in service and passes its own check, whatever the checks of its services say.
    pub is_up_itself: bool,
    /// Whether its checks call it down, and no operator has drained it or forced it to be anything.
    pub is_lost: bool,
    /// The members there.
    pub members: BTreeSet<MemberId>,
    /// The lines that it serves now.
    pub lines: Vec<ServedLine>,
}

/// What the services that follow one cluster need of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Followers {
    /// The healthy sites that serve their lines, and then those that would take them over, the best first.
    pub sites: Vec<String>,
    /// The sites that are down for all of these services.
    pub down: BTreeSet<String>,
}

/// Which of the services that a scenario touches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Services {
    /// Those that move with the site's lines.
    Independent,
    /// Those that follow a cluster's masters, or point to its nodes.
    Following,
}

/// The part of a forecast that is about DNS.
#[derive(Debug, Clone, Default)]
pub struct TrafficForecast {
    /// The clusters whose nodes services point to.
    pub published: BTreeSet<ClusterName>,
    /// The lines that move.
    pub lines: Vec<LineMove>,
    /// What would not.
    pub risks: Vec<Risk>,
    /// What the moves depend on.
    pub evidence: Evidence,
}

/// The part of a forecast that is about clusters.
#[derive(Debug, Clone, Default)]
pub struct DataForecast {
    /// The shards that get another master.
    pub masters: Vec<MasterMove>,
    /// What would not.
    pub risks: Vec<Risk>,
    /// What the moves depend on.
    pub evidence: Evidence,
    /// Where the masters of all clusters are afterwards.
    pub sites: DataSites,
    /// The replica sets that have a node elsewhere.
    pub replica_sets: Vec<ClusterName>,
}

/// The outcome of one attempt to move masters.
#[derive(Debug, Default)]
pub struct Handovers {
    /// One for each master that was stopped, even if it then stayed.
    pub stalls: Vec<Stall>,
    /// Why shards are not done. Each error names its shard.
    pub errors: Vec<SitesError>,
}

/// DNS steering.
#[async_trait]
pub trait Traffic: Send + Sync {
    /// The same, read and written through another handle.
    fn through(self: Arc<Self>, member: &Member) -> Arc<dyn Traffic>;

    /// All sites, on any member, with all that it had applied before the call.
    async fn sites(&self) -> Result<Vec<TrafficSite>, SitesError>;

    /// What steering would decide after the clusters have done what `data` says. No provider is called.
    async fn forecast(
        &self,
        scenario: &Scenario,
        quorum: &QuorumForecast,
        data: &DataForecast,
        effort: Effort,
    ) -> Result<TrafficForecast, SitesError>;

    /// The addresses of all sites.
    async fn addresses(&self) -> Result<AddressBook, SitesError>;

    /// Carries out trials of checks, or one of a provider, on any member. It returns a finding for each.
    async fn try_out(&self, trials: &[&Trial], effort: Effort) -> Vec<Finding>;

    /// What would prove that the sites to which these lines move serve.
    async fn spares(&self, moves: &[LineMove]) -> Result<Vec<Need>, SitesError>;

    /// How long resolvers may still hold an answer from before any change that leads to a site.
    async fn lingering(&self, site: &str) -> Result<Duration, SitesError>;

    /// Takes the site out of service, or back into it, and returns once the new owners of the lines are stored.
    async fn move_lines(&self, scenario: &Scenario) -> Result<(), SitesError>;

    /// Waits for a few seconds at most until the lines have moved and the name servers answer accordingly. Returns how
    /// long resolvers may keep an older answer. With `force`, a line that no other site can serve may stay.
    async fn verify(
        &self,
        scenario: &Scenario,
        services: Services,
        force: bool,
    ) -> Result<Duration, SitesError>;

    /// One sentence for each of these moves whose line has other owners now than it says.
    async fn differences(&self, expected: &[LineMove]) -> Result<Vec<Message>, SitesError>;

    /// The clusters that services follow. It costs next to nothing while nothing changes.
    async fn followers(&self) -> Result<BTreeMap<ClusterName, Followers>, SitesError>;

    /// Stores where the masters of those clusters are, if that has changed, and forgets all other clusters.
    async fn follow(&self, sites: &DataSites) -> Result<(), SitesError>;
}

/// The clusters.
#[async_trait]
pub trait Data: Send + Sync {
    /// The same, read and written through another handle.
    fn through(self: Arc<Self>, member: &Member) -> Arc<dyn Data>;

    /// The nodes that have a site, by site, on any member.
    async fn nodes(&self) -> Result<BTreeMap<String, Vec<SiteNode>>, SitesError>;

    /// Stores the sites that have the addresses of nodes without one. It costs next to nothing while nothing changes.
    async fn locate(&self, book: &AddressBook) -> Result<(), SitesError>;

    /// What the controller would decide. Beyond the routine, a few nodes are probed anew.
    async fn forecast(
        &self,
        scenario: &Scenario,
        quorum: &QuorumForecast,
        book: &AddressBook,
        effort: Effort,
    ) -> Result<DataForecast, SitesError>;

    /// Carries out trials of nodes, on any member. It returns a finding for each.
    async fn try_out(&self, trials: &[&Trial], effort: Effort) -> Vec<Finding>;

    /// Probes the shards with a node at the site, on any member, and reports each stall again as it grows.
    async fn watch_writes(&self, scenario: &Scenario, note: &(dyn Fn(Stall) + Send + Sync));

    /// Hands the site's masters over without a loss and takes its nodes out of service, or undoes both. It begins no
    /// further handover after `stop`. With `force`, a master that no replica elsewhere can replace may stay.
    async fn move_masters(
        &self,
        scenario: &Scenario,
        force: bool,
        stop: &CancellationToken,
    ) -> Handovers;

    /// Checks that each shard with a node at the site has its master where the scenario wants it, and that the master
    /// takes a write. It changes no data.
    async fn verify(&self, scenario: &Scenario, force: bool) -> Result<(), SitesError>;

    /// One sentence for each of these moves whose shard has another master now than it says, and for each failover or
    /// loss in their clusters since `since_ms`.
    async fn differences(
        &self,
        expected: &[MasterMove],
        since_ms: u64,
    ) -> Result<Vec<Message>, SitesError>;

    /// Has the failovers of these clusters prefer the sites of their followers, and those of other clusters no longer.
    /// Returns where their masters are. It asks no node, and costs next to nothing while nothing changes.
    async fn follow(
        &self,
        followers: &BTreeMap<ClusterName, Followers>,
    ) -> Result<DataSites, SitesError>;

    /// Hands over the living masters at sites that are down for a cluster's followers, to the site that has taken
    /// their lines. A master stays if no replica there keeps up with it, or automatic failover is off.
    async fn join_followers(&self, cluster: &str, followers: &Followers) -> Handovers;
}
