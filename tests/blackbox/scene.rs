//! A managed cluster of real servers, with the writes that it has acknowledged.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_tests::{
    Cluster, ClusterClient, ClusterLoad, ManagedCluster, Network, Process, RedisOptions,
    RedisServer, Reply, Setup, binary, eventually, master_named_by,
};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::sleep;

use crate::stage::{CLUSTER, RealStage, alone, kvrocks};

/// Between two looks at whole nodes, which keep a debug build busy.
const PAUSE: Duration = Duration::from_millis(100);

/// One member that probes four times a second, for stories in which the interval plays no part.
pub(crate) fn brisk() -> Setup {
    Setup { config: "[shards]\nprobe_interval_ms = 250\n".to_owned(), ..alone() }
}

/// So many [`brisk`] members that speak Sentinel's protocol, which the clients of a replica set need.
pub(crate) fn as_sentinels(members: u64) -> Setup {
    Setup { members: Some(members), sentinel: true, ..brisk() }
}

/// Stories name nodes by their place in `nodes`: shard by shard, the first master before its replicas.
pub(crate) struct Scene {
    stage: RealStage,
    acknowledged: BTreeMap<String, String>,
}

impl Deref for Scene {
    type Target = RealStage;

    fn deref(&self) -> &RealStage {
        &self.stage
    }
}

impl DerefMut for Scene {
    fn deref_mut(&mut self) -> &mut RealStage {
        &mut self.stage
    }
}

impl Scene {
    /// A [`brisk`] member with shards of this many nodes each.
    pub(crate) async fn new(options: &RedisOptions, shards: usize, per_shard: usize) -> Self {
        let nodes = RedisServer::start_many(shards * per_shard, options).await;
        Self::of(brisk(), nodes, per_shard).await
    }

    /// One shard of Kvrocks: its master on host 1 of a network, its replica on host 2.
    pub(crate) async fn apart(setup: Setup, network: &Arc<Network>) -> Self {
        let nodes = RedisServer::start_on(network, 1..3, &kvrocks()).await;
        Self::of(setup, nodes, 2).await
    }

    /// Three shards of two nodes with this many keys, on the hosts 1 to 6 of a network. A [`brisk`] member has host 0.
    pub(crate) async fn on_own_hosts(options: &RedisOptions, keys: usize) -> (Self, Arc<Network>) {
        let network = Arc::new(Network::new(7));
        let nodes = RedisServer::start_on(&network, 1..7, options).await;
        let setup = Setup { network: Some(Arc::clone(&network)), ..brisk() };
        let mut scene = Self::of(setup, nodes, 2).await;
        scene.write(keys).await;
        scene.is_copy(1, 0).await;
        scene.probed().await;
        (scene, network)
    }

    /// A cluster of these servers, in which each replica can take over.
    pub(crate) async fn of(setup: Setup, nodes: Vec<RedisServer>, per_shard: usize) -> Self {
        let stage = RealStage::of(setup, nodes, per_shard).await;
        stage.all_up().await;
        Self { stage, acknowledged: BTreeMap::new() }
    }

    /// One member, and a replica set of so many nodes.
    pub(crate) async fn replica_set(options: &RedisOptions, count: usize) -> Self {
        let nodes = RedisServer::start_many(count, options).await;
        Self::of(as_sentinels(1), nodes, count).await
    }

    /// Members and servers. The story creates or imports the cluster.
    pub(crate) async fn unmanaged(setup: Setup, nodes: Vec<RedisServer>) -> Self {
        let setup = nodes.iter().map(RedisServer::flavour).fold(setup, Setup::managing);
        Self {
            stage: RealStage::around(ManagedCluster::empty(setup).await, nodes),
            acknowledged: BTreeMap::new(),
        }
    }

    fn cluster_client(&self) -> ClusterClient {
        let client = ClusterClient::of(&self.nodes);
        match self.nodes[0].options().cluster {
            true => client,
            false => client.through(&self.group.sentinel_addresses(), "c"),
        }
    }

    /// Writes so many new keys.
    pub(crate) async fn write(&mut self, count: usize) {
        let first = self.acknowledged.len();
        let pairs = (first..first + count).map(|n| (format!("key:{n}"), format!("value {n}")));
        self.write_pairs(pairs.collect()).await;
    }

    /// Writes these keys and values.
    pub(crate) async fn write_pairs(&mut self, pairs: Vec<(String, String)>) {
        let mut client = self.cluster_client();
        client.pipeline_set(pairs.clone()).await.unwrap();
        self.acknowledged.extend(pairs);
    }

    /// Sends a write to one node, and notes it if the node acknowledges it.
    pub(crate) async fn offer(
        &mut self,
        node: usize,
        key: &str,
        value: &str,
    ) -> Result<(), String> {
        let reply = self.nodes[node].call(&["SET", key, value]).await;
        if let Some(error) = reply.error() {
            return Err(error.to_owned());
        }
        self.acknowledged.insert(key.to_owned(), value.to_owned());
        Ok(())
    }

    /// How many acknowledged writes a client cannot read back.
    pub(crate) async fn missing(&self) -> usize {
        let mut client = self.cluster_client();
        let mut missing = 0;
        for (key, value) in &self.acknowledged {
            let found = client.get(key).await.unwrap();
            missing += usize::from(found.as_ref() != Some(value));
        }
        missing
    }

    /// Every acknowledged write is there, and nothing says otherwise.
    pub(crate) async fn has_lost_nothing(&self) {
        let (missing, all) = (self.missing().await, self.acknowledged.len());
        let story = self.story().await;
        assert_eq!(missing, 0, "of {all} writes are missing\n{story}");
        self.has_no_event("writes-lost").await;
        assert_eq!(self.troubles("writes-lost").await, [""; 0], "{story}");
    }

    /// Four writers of new keys, each with this time between its writes.
    pub(crate) async fn load(&self, interval: Duration) -> ClusterLoad {
        let load = ClusterLoad::start_like(&self.cluster_client(), 4, interval);
        load.goes_on_for(100).await;
        load
    }

    /// The writers are served, and have lost nothing.
    pub(crate) async fn has_served(&self, load: ClusterLoad) {
        load.goes_on_for(100).await;
        let report = load.stop().await;
        let losses = report.verify_with(self.cluster_client()).await;
        assert!(
            losses.is_empty(),
            "{} of {} writes are lost and {} wrong\n{}",
            losses.lost.len(),
            report.acknowledged,
            losses.wrong.len(),
            self.story().await
        );
        self.has_lost_nothing().await;
    }

    /// Waits until a replica follows a master, and holds the same keys and values.
    pub(crate) async fn is_copy(&self, replica: usize, master: usize) {
        let (replica, master) = (&self.nodes[replica], &self.nodes[master]);
        self.until("the replica is a copy of its master", async || {
            let follows = replica.follows().await;
            if follows != Some(master.addr()) {
                return Err(format!("{} follows {follows:?}", replica.addr()));
            }
            let (copy, original) = (replica.contents().await?, master.contents().await?);
            let sizes = format!("they differ, with {} and {} keys", copy.len(), original.len());
            (copy == original).then_some(()).ok_or(sizes)
        })
        .await;
    }

    /// Waits until a node is a shard's master, in the store and in fact, and clients are told so.
    pub(crate) async fn is_master(&self, shard: usize, node: usize) {
        self.master_becomes(shard, &self.nodes[node]).await;
        if !self.nodes[node].options().cluster {
            let member = self.group.members[self.group.running()[0]].sentinel_address();
            self.until("clients are told the master", async || {
                let named = master_named_by(&member, "c").await?;
                (named == self.nodes[node].addr()).then_some(()).ok_or(named)
            })
            .await;
        }
    }

    /// The process of the only member.
    pub(crate) fn daemon(&self) -> &Process {
        self.group.members[0].running()
    }

    /// Requests a failover.
    pub(crate) async fn fail_over(&self, shard: usize, body: Value) -> Reply {
        let path = format!("{CLUSTER}/shards/{shard}/failover");
        self.client().post(&path, &body).await
    }

    /// Makes a node the master of its shard. That is refused until it has been seen with all data.
    pub(crate) async fn hand_over(&self, shard: usize, node: usize) {
        let request = json!({"preferred_node_id": self.shown(node).await["id"]});
        self.until("the failover is granted", async || {
            let reply = self.fail_over(shard, request.clone()).await;
            (reply.status == 200).then_some(()).ok_or(reply.body)
        })
        .await;
        self.is_master(shard, node).await;
    }

    /// Waits until all other nodes of a replica set are copies of this one, and the leader has seen that.
    pub(crate) async fn all_follow(&self, master: usize) {
        self.is_master(0, master).await;
        for replica in (0..self.nodes.len()).filter(|node| *node != master) {
            self.is_copy(replica, master).await;
            self.nodes[replica].caught_up_with(&self.nodes[master]).await;
        }
        self.probed().await;
    }

    /// Waits until the first node has this `min-replicas-to-write`.
    pub(crate) async fn needs_replicas(&self, count: &str) {
        self.until("the master has that fence", async || {
            let fence = self.nodes[0].config("min-replicas-to-write").await;
            (fence == count).then_some(()).ok_or(fence)
        })
        .await;
    }

    /// Waits until another node than `old` is the master of shard 0, and returns it.
    pub(crate) async fn successor_of(&self, old: usize) -> usize {
        let new = self
            .until("the master is replaced", async || {
                let master = self.master(0).await?;
                let place = self.seeds().iter().position(|addr| *addr == master);
                place.filter(|node| *node != old).ok_or(master)
            })
            .await;
        self.is_master(0, new).await;
        new
    }

    /// Sends a request to a path below the cluster's, which must answer with this status.
    pub(crate) async fn answers(
        &self,
        status: u16,
        method: &str,
        below: &str,
        body: Value,
    ) -> Reply {
        let path = format!("{CLUSTER}{below}");
        let reply = self.client().send_json(method, &path, &body).await;
        assert_eq!(reply.status, status, "{method} {path}: {}", reply.body);
        reply
    }

    /// The cluster as the API shows it, with its status.
    pub(crate) async fn view(&self) -> Value {
        let reply = self.client().get(&format!("{CLUSTER}?status=true")).await;
        assert_eq!(reply.status, 200, "{}", reply.complaint());
        reply.json()["data"]["cluster"].take()
    }

    /// Waits until a warning has these words, or until none has.
    pub(crate) async fn warns(&self, words: &str, is_expected: bool) {
        self.until(&format!("a warning of {words:?} is {is_expected}"), async || {
            let warnings = self.view().await["warnings"].to_string();
            (warnings.contains(words) == is_expected).then_some(()).ok_or(warnings)
        })
        .await;
    }

    /// A node as the API shows it, with its status.
    pub(crate) async fn shown(&self, node: usize) -> Value {
        let addr = json!(self.nodes[node].addr());
        let mut nodes = self.statuses().await.unwrap().into_iter();
        nodes.find(|node| node["addr"] == addr).unwrap()
    }

    async fn all_troubles(&self) -> Vec<Value> {
        let status = self.client().get("/api/v1/status").await.json();
        status["troubles"].as_array().unwrap().clone()
    }

    /// The messages of the troubles of this kind.
    pub(crate) async fn troubles(&self, kind: &str) -> Vec<String> {
        let all = self.all_troubles().await;
        let troubles = all.iter().filter(|trouble| trouble["kind"] == kind);
        troubles.map(|trouble| text(&trouble["message"])).collect()
    }

    /// Waits for a trouble of this kind; its message.
    pub(crate) async fn trouble(&self, kind: &str) -> String {
        self.until(&format!("there is the trouble {kind}"), async || {
            let found = self.troubles(kind).await.pop();
            found.ok_or_else(|| "there is none".to_owned())
        })
        .await
    }

    /// Waits until there is no trouble. Whether a site could be lost is evaluated later, and does not count. Nor does
    /// a shard that the story has given no replica.
    pub(crate) async fn is_calm(&self) {
        self.until("there is no trouble", async || match self.all_troubles().await {
            troubles
                if troubles
                    .iter()
                    .all(|it| it["kind"] == "site-at-risk" || it["kind"] == "no-replica") =>
            {
                Ok(())
            }
            troubles => Err(json!(troubles).to_string()),
        })
        .await;
    }

    /// Waits for an event of this kind; the text of the newest.
    pub(crate) async fn told(&self, kind: &str) -> String {
        text(&self.event(kind).await["text"])
    }

    /// Waits until a trouble asks for consent to the server at a node's address, and returns that command.
    pub(crate) async fn awaits_adoption(&self, node: usize) -> String {
        let consent = format!("node adopt ns/c {}", self.nodes[node].addr());
        let is_named = async || {
            let troubles = self.troubles("node-down").await.concat();
            troubles.contains(&format!("portolan {consent}")).then_some(()).ok_or(troubles)
        };
        self.until("a trouble names the command that consents", is_named).await;
        consent
    }

    pub(crate) async fn has_no_event(&self, kind: &str) {
        let count = self.count_events(kind).await;
        assert_eq!(count, 0, "events {kind}\n{}", self.story().await);
    }

    /// All events, a line each.
    pub(crate) async fn story(&self) -> String {
        let events = self.events().await.unwrap_or_default();
        let line =
            |event: &Value| format!("{} {} {}\n", event["at_ms"], event["kind"], event["text"]);
        events.iter().map(line).collect()
    }

    /// [`eventually`], with the events in its complaint.
    pub(crate) async fn until<T>(
        &self,
        what: &str,
        mut check: impl AsyncFnMut() -> Result<T, String>,
    ) -> T {
        eventually(what, async || match check().await {
            Ok(value) => Ok(value),
            Err(objection) => {
                sleep(PAUSE).await;
                Err(format!("{objection}\n{}", self.story().await))
            }
        })
        .await
    }
}

/// What a command prints on both streams; it must succeed.
pub(crate) async fn portolan(group: &Cluster, line: &str) -> String {
    let mut command = Command::new(binary());
    command.env_clear().args(line.split(' '));
    command.env("PORTOLAN_SERVER", format!("http://{}", group.members[0].address()));
    let output = command.output().await.unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{line}: {printed}");
    printed
}

/// Repeats a command until it prints these words, whatever its exit code.
pub(crate) async fn portolan_says(group: &Cluster, line: &str, words: &str) {
    eventually(&format!("`{line}` says {words:?}"), async || {
        let (said, _) = crate::command_line::portolan(group, line).await;
        said.contains(words).then_some(()).ok_or(said)
    })
    .await;
}

/// Repeats the assertions of `check` for this long: what must not happen has no condition to wait for.
pub(crate) async fn throughout(time: Duration, mut check: impl AsyncFnMut()) {
    let start = Instant::now();
    while start.elapsed() < time {
        sleep(PAUSE * 2).await;
        check().await;
    }
}

/// The text counts so many missing writes, in any unit. Servers count a few entries of their own as writes.
pub(crate) fn assert_counts(text: &str, missing: usize) {
    let bounds = ["has lost at least ", "has lost up to "];
    let counted = bounds.iter().find_map(|bound| text.split_once(bound));
    let (_, counted) = counted.unwrap_or_else(|| panic!("no count in {text:?}"));
    let (count, unit) = counted.split_once(' ').unwrap();
    let count: usize = count.parse().unwrap();
    assert!(missing > 0, "nothing is missing, but: {text}");
    assert!(count >= missing, "{missing} are missing, but: {text}");
    let is_exact = unit.starts_with("bytes") || count <= missing + 3;
    assert!(is_exact, "only {missing} are missing, but: {text}");
}

/// The request is refused, with these words.
#[track_caller]
pub(crate) fn assert_refused(reply: &Reply, words: &str) {
    let is_refused = reply.status >= 400 && reply.status != 500;
    assert!(
        is_refused && reply.body.contains(words),
        "no refusal with {words:?}: {}",
        reply.complaint()
    );
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}
