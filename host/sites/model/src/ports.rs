//! What moving a site needs from DNS steering and from the clusters.
//!
//! Any method that changes something may be called again, even by another leader or after being cancelled halfway.
//! Before anything moves, each implementation stores what it needs to bring the site back. The caller retries after a
//! [transient](SitesError::is_transient) error until the step's time is up. Methods run on the leader unless they say
//! otherwise. They write through the store handle passed to `through`, which rejects writes from former leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_consensus::Member;
use portolan_types::Message;
use tokio_util::sync::CancellationToken;

use crate::addresses::{AddressBook, Layout};
use crate::error::SitesError;
use crate::evidence::{Evidence, Need};
use crate::forecast::{LineMove, MasterMove, QuorumForecast, Risk, Scenario};
use crate::plan::Stall;
use crate::trial::{Effort, Finding, Trial};
use crate::view::{ServedLine, SiteNode};

/// A cluster's name, as `namespace/name`. For services that follow a site resource, the resource's name stands for a
/// cluster with one shard.
pub type ClusterName = String;

/// For each cluster, the site that has most of its masters, or several sites if they have equally many.
pub type DataSites = BTreeMap<ClusterName, BTreeSet<String>>;

/// A site, as DNS steering knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TrafficSite {
    /// The site's code.
    pub name: String,
    /// Whether the site is up, and no operator has drained it or forced it down. An evacuation does not affect this.
    pub is_healthy: bool,
    /// Whether the site is in service and passes its own check, whatever the checks of its services say.
    pub is_up_itself: bool,
    /// Whether the site's checks report it as down, and no operator has drained it or forced its state.
    pub is_lost: bool,
    /// The ISP lines that the site currently serves.
    pub lines: Vec<ServedLine>,
}

/// The sites at which a database cluster's masters should be. They are derived from the DNS services that are
/// configured to run at the same site as those masters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Followers {
    /// The candidate sites for the cluster's masters, best first. Healthy sites that currently serve the associated DNS
    /// services come before standby sites.
    pub sites: Vec<String>,
    /// The sites where all DNS services that belong to this database cluster are down. The cluster's masters should
    /// move away from these sites.
    pub down: BTreeSet<String>,
}

/// Selects the DNS services that move independently of the databases, or those that move with database masters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Services {
    /// The DNS services that do not depend on where database masters are. They move as soon as the site's traffic is
    /// moved.
    Independent,
    /// The services that follow a cluster's masters, or point to its nodes.
    Following,
}

/// The predicted effects on DNS of losing, evacuating or returning a site.
#[derive(Debug, Clone, Default)]
pub struct TrafficForecast {
    /// The clusters whose nodes some DNS service points to.
    pub published: BTreeSet<ClusterName>,
    /// The ISP lines in DNS that move to other sites.
    pub lines: Vec<LineMove>,
    /// The DNS lines that would not move or recover, and why.
    pub risks: Vec<Risk>,
    /// What the DNS failover depends on, such as a working provider and a site that can take over. Each item has a test
    /// result or a pending test.
    pub evidence: Evidence,
}

/// The predicted effects on the database clusters of losing, evacuating or returning a site.
#[derive(Debug, Clone, Default)]
pub struct DataForecast {
    /// The shards that get another master.
    pub masters: Vec<MasterMove>,
    /// The shards that would not move or recover, and why.
    pub risks: Vec<Risk>,
    /// The conditions that moving the masters depends on.
    pub evidence: Evidence,
    /// The sites of each cluster's masters after the site's loss or move.
    pub sites: DataSites,
    /// The replica sets that have a node outside the site that is lost or moved.
    pub replica_sets: Vec<ClusterName>,
}

/// The outcome of one attempt to move masters.
#[derive(Debug, Default)]
pub struct Handovers {
    /// One write interruption for each master that was stopped, even if it then stayed the master.
    pub stalls: Vec<Stall>,
    /// Why the moves of some shards are not done. Each error names its shard.
    pub errors: Vec<SitesError>,
}

/// The interface through which sites use DNS steering.
#[async_trait]
pub trait Traffic: Send + Sync {
    /// Returns a copy of this DNS steering service that makes all its store reads and writes through `member`.
    fn through(self: Arc<Self>, member: &Member) -> Arc<dyn Traffic>;

    /// All sites, including every change that this member had applied before the call. May be called on any member.
    async fn sites(&self) -> Result<Vec<TrafficSite>, SitesError>;

    /// Predicts how DNS records would change in `scenario`, assuming that the database masters move as `data` predicts.
    /// No DNS provider is called.
    async fn forecast(
        &self,
        scenario: &Scenario,
        quorum: &QuorumForecast,
        data: &DataForecast,
        effort: Effort,
    ) -> Result<TrafficForecast, SitesError>;

    /// The addresses and the members of all sites. Cheap while they do not change.
    async fn layout(&self) -> Result<Arc<Layout>, SitesError>;

    /// Runs tests that help to predict the effects of losing or moving a site. `trials` holds either several tests of
    /// health checks, or one test of a DNS provider. Returns a result for each test. May be called on any member.
    async fn try_out(&self, trials: &[&Trial], effort: Effort) -> Vec<Finding>;

    /// `moves` sends ISP lines to other sites. Returns the tests that would prove that those sites really serve the
    /// application.
    async fn spares(&self, moves: &[LineMove]) -> Result<Vec<Need>, SitesError>;

    /// How long resolvers may still cache an outdated answer that points to a site.
    async fn lingering(&self, site: &str) -> Result<Duration, SitesError>;

    /// Takes the site out of service or returns it to service. Completes once the ISP lines that this affects have been
    /// assigned to their new sites in the store.
    async fn move_lines(&self, scenario: &Scenario) -> Result<(), SitesError>;

    /// Waits at most a few seconds until the ISP lines have moved to their new sites and the name servers give the new
    /// answers. Returns how long resolvers may cache an older answer. With `force`, a line may stay at its old site if
    /// no other site can serve it.
    async fn verify(
        &self,
        scenario: &Scenario,
        services: Services,
        force: bool,
    ) -> Result<Duration, SitesError>;

    /// One sentence for each DNS line that ended up at other sites than the forecast expected.
    async fn differences(&self, expected: &[LineMove]) -> Result<Vec<Message>, SitesError>;

    /// Returns the preferred sites for each cluster's masters. They are derived from the DNS services that must run at
    /// the same site as those masters. The result is cached.
    async fn followers(&self) -> Result<BTreeMap<ClusterName, Followers>, SitesError>;

    /// Stores the sites at which each cluster's masters now run, so that DNS services can point to the same sites.
    /// Deletes that entry for clusters that no DNS service follows.
    async fn follow(&self, sites: &DataSites) -> Result<(), SitesError>;
}

/// The interface through which the code that evacuates sites and predicts their loss queries and controls the database
/// clusters.
#[async_trait]
pub trait Data: Send + Sync {
    /// A copy of this interface that reads and writes the store through the handle `member`.
    fn through(self: Arc<Self>, member: &Member) -> Arc<dyn Data>;

    /// The nodes that have a site, by site. May be called on any member.
    async fn nodes(&self) -> Result<BTreeMap<String, Vec<SiteNode>>, SitesError>;

    /// For each node without a configured site, stores the site that its address belongs to. This is nearly free while
    /// nothing changes.
    async fn locate(&self, book: &AddressBook) -> Result<(), SitesError>;

    /// Predicts which database masters would fail over or move in `scenario`, such as the loss of a site. If there are
    /// few nodes and `effort` is not `Routine`, probes them again first.
    async fn forecast(
        &self,
        scenario: &Scenario,
        quorum: &QuorumForecast,
        book: &AddressBook,
        effort: Effort,
    ) -> Result<DataForecast, SitesError>;

    /// Tests the database nodes that a site's failover would rely on, and returns one result per test. May be called on
    /// any member.
    async fn try_out(&self, trials: &[&Trial], effort: Effort) -> Vec<Finding>;

    /// Watches whether the shards with a node at the site accept writes. While a shard does not, calls `note`
    /// repeatedly with the length of the stall so far. May be called on any member.
    async fn watch_writes(&self, scenario: &Scenario, note: &(dyn Fn(Stall) + Send + Sync));

    /// For an evacuation, hands the site's masters over without data loss and drains its nodes. For a return, undoes
    /// both. No new handover starts once `stop` is cancelled. With `force`, it is not an error if a master has no
    /// replica elsewhere to take over.
    async fn move_masters(
        &self,
        scenario: &Scenario,
        force: bool,
        stop: &CancellationToken,
    ) -> Handovers;

    /// After a site's evacuation or return, checks that the masters have left the site or come back to it, and that
    /// they accept writes. No data is changed.
    async fn verify(&self, scenario: &Scenario, force: bool) -> Result<(), SitesError>;

    /// Compares the predicted master moves in `expected` with what happened. Returns a message for each shard that got
    /// a different master, and for each failover or data loss in the affected clusters since `since_ms`.
    async fn differences(
        &self,
        expected: &[MasterMove],
        since_ms: u64,
    ) -> Result<Vec<Message>, SitesError>;

    /// Sets the preferred failover sites of these database clusters, and clears the preference of all other clusters.
    /// Each prefers the sites of the DNS services that follow its masters. Returns the sites of each cluster's masters.
    /// No node is contacted, and the call is nearly free while nothing changes.
    async fn follow(
        &self,
        followers: &BTreeMap<ClusterName, Followers>,
    ) -> Result<DataSites, SitesError>;

    /// Keeps a cluster's masters at the same site as the application that uses them. If the cluster's DNS services are
    /// down at a healthy master's site, hands that master over to the site that now serves them. A master stays if that
    /// site has no up-to-date replica, or if automatic failover is off.
    async fn join_followers(&self, cluster: &str, followers: &Followers) -> Handovers;
}
