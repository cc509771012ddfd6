//! Members that form one group.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::client::Client;
use crate::daemon::Daemon;
use crate::network::Network;
use crate::redis::Flavour;
use crate::virtual_time;
use crate::wait::eventually;

/// How a group is started.
#[derive(Debug, Clone, Default)]
pub struct Setup {
    /// Every member's configuration file (TOML).
    pub config: String,
    /// Every member's plugin directory.
    pub plugins: Option<PathBuf>,
    /// The network on whose hosts the members run, member 1 on host 0; `None` for loopback.
    pub network: Option<Arc<Network>>,
    /// How many members; `None` for three.
    pub members: Option<u64>,
    /// Whether every member answers DNS queries, at [`Daemon::dns_address`].
    pub dns: bool,
    /// Whether every member speaks Sentinel's protocol, at [`Daemon::sentinel_address`].
    pub sentinel: bool,
    /// Whether members and clients speak TLS, and clients show a token.
    pub is_secure: bool,
    /// Where the members keep their files; `None` for the system's temporary directory.
    pub below: Option<PathBuf>,
    /// The program that the members run; `None` for the daemon's [binary](crate::binary).
    pub program: Option<PathBuf>,
}

impl Setup {
    /// Prepares the group to manage servers of this kind. Kvrocks reports how full the machine's disk is, which must
    /// decide no migration.
    #[must_use]
    pub fn managing(mut self, flavour: Flavour) -> Self {
        const SECTION: &str = "[shards]\n";
        if flavour == Flavour::Kvrocks && !self.config.contains("max_fill_percent") {
            let (before, after) = self.config.split_once(SECTION).unwrap_or((&self.config, ""));
            self.config = format!("{before}\n{SECTION}max_fill_percent = 100\n{after}");
        }
        self
    }
}

/// Members with the ids 1, 2, 3 …, all voters. Dropping it ends them and removes their files.
#[derive(Debug)]
pub struct Cluster {
    /// The members, by index (id − 1).
    pub members: Vec<Daemon>,
    // After the members: they end before their files go.
    home: TempDir,
    setup: Setup,
}

impl Cluster {
    /// Starts three members with default settings.
    pub async fn start() -> Self {
        Self::start_with(Setup::default()).await
    }

    /// A group whose members the caller starts.
    pub fn without_members(setup: Setup) -> Self {
        let below = setup.below.clone();
        let home = TempDir::new_in(below.unwrap_or_else(virtual_time::temporary_directory));
        let home = home.expect("create a temporary directory");
        Self { members: vec![], home, setup }
    }

    /// Starts the members: the first bootstraps, the others join it.
    pub async fn start_with(setup: Setup) -> Self {
        let mut cluster = Self::without_members(setup);
        let mut first = cluster.new_member(1);
        if cluster.setup.is_secure {
            first.found();
        }
        first.start_ready().await;
        cluster.members.push(first);
        let ids: Vec<u64> = (1..=cluster.setup.members.unwrap_or(3)).collect();
        let mut others = vec![];
        for &id in &ids[1..] {
            let way_in = cluster.way_in().await;
            others.push(cluster.new_member(id).join(&way_in));
        }
        for mut member in others {
            member.start();
            cluster.members.push(member);
        }
        cluster.all_ready().await;
        cluster.voters_are(&ids).await;
        cluster
    }

    /// What one new member can join with: the first member's address or, where that is not enough, an invitation.
    async fn way_in(&self) -> String {
        let first = &self.members[0];
        if !self.setup.is_secure {
            return first.address();
        }
        let client = first.client();
        let wanted = json!({"valid_ms": 600_000});
        let invited = client.post("/api/v1/members/invitations", &wanted).await;
        assert_eq!(invited.status, 200, "{}", invited.complaint());
        let invitation = invited.json()["invitation"].take();
        invitation.as_str().expect("an invitation").to_owned()
    }

    /// Another member for this group, not started.
    pub fn new_member(&self, id: u64) -> Daemon {
        let mut member = Daemon::new(self.home.path(), id).config(&self.setup.config);
        if let Some(network) = &self.setup.network {
            let host = u8::try_from(id - 1).expect("a host's number");
            member = member.at(network, host);
        }
        if let Some(program) = &self.setup.program {
            member = member.program(program);
        }
        if self.setup.dns {
            member = member.with_dns();
        }
        if self.setup.sentinel {
            member = member.with_sentinel();
        }
        if self.setup.is_secure {
            member = member.secure();
        }
        if let Some(token) = self.members.first().and_then(Daemon::shown_token) {
            member = member.token(token);
        }
        match &self.setup.plugins {
            Some(directory) => member.plugins(directory),
            None => member,
        }
    }

    /// A client of the member at `index`.
    pub fn client(&self, index: usize) -> Client {
        self.members[index].client()
    }

    /// Whether members and clients speak TLS.
    pub fn is_secure(&self) -> bool {
        self.setup.is_secure
    }

    /// The addresses of all members.
    pub fn addresses(&self) -> Vec<String> {
        self.members.iter().map(Daemon::address).collect()
    }

    /// Where the members speak Sentinel's protocol.
    pub fn sentinel_addresses(&self) -> Vec<String> {
        self.members.iter().map(Daemon::sentinel_address).collect()
    }

    /// The indexes of the members that run.
    pub fn running(&self) -> Vec<usize> {
        (0..self.members.len()).filter(|index| self.members[*index].is_running()).collect()
    }

    /// Waits until every running member is ready.
    pub async fn all_ready(&mut self) {
        for member in self.members.iter_mut().filter(|member| member.is_running()) {
            member.ready().await;
        }
    }

    /// Waits until all running members name the same running leader; returns its index.
    pub async fn leader(&self) -> usize {
        eventually("all running members agree on a running leader", async || {
            let mut named = BTreeSet::new();
            for index in self.running() {
                named.insert(self.members[index].metrics().await?["current_leader"].as_u64());
            }
            let leader = match Vec::from_iter(&named)[..] {
                [Some(leader)] => *leader,
                _ => return Err(format!("they name {named:?}")),
            };
            let index = self.members.iter().position(|member| member.id() == leader);
            index
                .filter(|index| self.members[*index].is_running())
                .ok_or_else(|| format!("member {leader} does not run"))
        })
        .await
    }

    /// The index of a running member that does not lead.
    pub async fn follower(&self) -> usize {
        let leader = self.leader().await;
        self.running()
            .into_iter()
            .find(|index| *index != leader)
            .expect("more than one member runs")
    }

    /// Waits until every running member knows exactly these voters.
    pub async fn voters_are(&self, ids: &[u64]) {
        let wanted = json!([ids]);
        eventually(&format!("every running member knows the voters {ids:?}"), async || {
            for index in self.running() {
                let metrics = self.members[index].metrics().await?;
                let configs = &metrics["membership_config"]["membership"]["configs"];
                if *configs != wanted {
                    return Err(format!("member {} knows {configs}", index + 1));
                }
            }
            Ok(())
        })
        .await;
    }

    /// Waits until all running members have applied the same log entry.
    pub async fn all_caught_up(&self) {
        eventually("all running members have applied the same entry", async || {
            let mut applied: Vec<Value> = vec![];
            for index in self.running() {
                applied.push(self.members[index].metrics().await?["last_applied"]["index"].take());
            }
            match applied.iter().all(|index| *index == applied[0]) {
                true => Ok(()),
                false => Err(format!("they have applied {applied:?}")),
            }
        })
        .await;
    }

    /// `kill -9` of all running members at once.
    pub fn kill9_all(&mut self) {
        // On virtual time, no member runs between two of the kills.
        if !virtual_time::is_on() {
            let running = self.members.iter().filter(|member| member.is_running());
            let mut kill = std::process::Command::new("kill");
            kill.arg("-9").args(running.map(|it| it.running().id().to_string()));
            assert!(kill.status().expect("run kill").success(), "kill failed");
        }
        for member in self.members.iter_mut().filter(|member| member.is_running()) {
            member.kill9();
        }
    }

    /// Starts every member that does not run, and waits until all are ready.
    pub async fn restart_all(&mut self) {
        for member in self.members.iter_mut().filter(|member| !member.is_running()) {
            member.start();
        }
        self.all_ready().await;
    }
}
