//! Servers and their clients, with Portolan or without it, and how each disturbance is carried out there.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use portolan_tests::{CLUSTER, Network, eventually};
use portolan_types::mode::Mode;
use serde_json::json;
use tokio::time::sleep;

use crate::clients::Clients;
use crate::database::Database;
use crate::member::{HOST, Member};
use crate::name::Name;
use crate::postgres::Postgres;
use crate::schedule::{Action, Disturbance, Exit, System, Victim};

/// The clients' address in a network, as the number of a host.
const CLIENTS: u8 = 253;
/// For so long after a disturbance, Portolan may still react to it.
const AFTERMATH: Duration = Duration::from_secs(2);

/// For so long, a primary takes writes that do not reach its spare.
const UNREPLICATED: Duration = Duration::from_secs(4);

pub(crate) type Settings = BTreeMap<String, String>;

/// Two servers that can stand in for each other, named by their hosts.
#[async_trait(?Send)]
pub(crate) trait Servers {
    async fn hand_to(&self, portolan: &Member, mode: Mode);
    /// Deletes what [`Self::hand_to`] has made, and returns Portolan's answer.
    async fn take_from(&self, portolan: &Member) -> String;
    /// Does what that answer has asked the operator to do.
    async fn follow_advice(&self, _: &Member, _said: &str) {}
    fn clients(&self, portolan: Option<&Member>) -> Clients;

    /// The primary. An error while the spare could not replace it.
    async fn primary(&self, portolan: Option<&Member>) -> Result<u8, String>;
    /// For how long the manual lets a disturbance of the primary last before Portolan acts.
    fn patience(&self, disturbance: Disturbance) -> Duration;
    /// How much of what the clients were told no longer holds.
    async fn lost(&self, primary: u8, receipts: &[String]) -> usize;
    /// How often Portolan has reported something that loses what clients were told.
    async fn loss_reports(&self, portolan: &Member) -> usize;
    /// What Portolan must leave as it was, including the data of bystanders.
    async fn settings(&self) -> Settings;

    fn kill(&mut self, host: u8);
    async fn start(&mut self, host: u8);
    async fn edit(&self);

    /// The requests for changes that the servers or the vendor have counted.
    async fn changes(&self) -> Vec<String> {
        panic!("these servers count no changes")
    }
    fn set_paused(&self, _host: u8, _is_paused: bool) {
        panic!("these servers cannot be paused")
    }
    async fn stop(&mut self, _host: u8) {
        panic!("these servers are only killed")
    }
    /// Closes the connection of replication at both ends.
    async fn drop_link(&self, _primary: u8) {
        panic!("these servers keep their link")
    }
    fn wipe(&mut self, _host: u8) {
        panic!("these servers keep their files")
    }
    async fn give_way_to_stranger(&mut self, _host: u8) {
        panic!("these servers meet no stranger")
    }
}

pub(crate) struct World {
    pub(crate) clients: Clients,
    pub(crate) portolan: Option<Member>,
    pub(crate) servers: Box<dyn Servers>,
    pub(crate) primary: u8,
    /// The settings from before Portolan, with the changes of others.
    pub(crate) own_settings: Settings,
    has_left: bool,
    pub(crate) network: Arc<Network>,
}

impl World {
    /// Without a mode, the world has no Portolan.
    pub(crate) async fn start(system: System, mode: Option<Mode>) -> Self {
        let network = Arc::new(Network::new(HOST + 1));
        let servers: Box<dyn Servers> = match system {
            System::Database(flavour, layout) => {
                Box::new(Database::on(&network, flavour, layout, mode.is_none()).await)
            }
            System::Name => Box::new(Name::on(&network).await),
            System::Postgres => Box::new(Postgres::on(&network).await),
        };
        let (own_settings, mut portolan) = (servers.settings().await, None);
        if let Some(mode) = mode {
            servers.hand_to(portolan.insert(Member::start(&network).await), mode).await;
        }
        let clients = servers.clients(portolan.as_ref());
        let mut world =
            Self { clients, portolan, servers, primary: 0, own_settings, has_left: false, network };
        world.settle().await;
        world
    }

    /// Waits until clients are served and the spare is ready, without an operator.
    pub(crate) async fn settle(&mut self) {
        self.clients.are_served().await;
        sleep(AFTERMATH).await;
        let portolan = self.portolan.as_ref().filter(|it| it.daemon.is_running() && !self.has_left);
        self.primary =
            eventually("the spare is ready", async || self.servers.primary(portolan).await).await;
    }

    pub(crate) async fn lost(&self) -> usize {
        self.servers.lost(self.primary, &self.clients.receipts()).await
    }

    /// The number of reports so far. Only a member that runs can tell.
    pub(crate) async fn loss_reports(&self) -> usize {
        self.servers.loss_reports(self.portolan.as_ref().unwrap()).await
    }

    fn host(&self, victim: Victim) -> u8 {
        if victim == Victim::Primary { self.primary } else { 1 - self.primary }
    }

    /// Returns for how long the disturbance itself has kept the primary from its clients. The caller ends a death.
    pub(crate) async fn disturb(&mut self, disturbance: Disturbance) -> Duration {
        let (began, mut hit) = (Instant::now(), Victim::Spare);
        match disturbance {
            Disturbance::Stall(victim, time) => {
                hit = victim;
                self.servers.set_paused(self.host(victim), true);
                sleep(time).await;
                self.servers.set_paused(self.host(victim), false);
            }
            Disturbance::Silence(victim, time) => {
                hit = victim;
                self.cut(self.host(victim), &[1 - self.host(victim), 2, HOST, CLIENTS], time).await;
            }
            Disturbance::PacketLoss(percent, time) => {
                self.network.lose(percent);
                sleep(time).await;
                self.network.lose_nothing();
            }
            Disturbance::LostUplink(time) => self.cut(HOST, &[0, 1, 2], time).await,
            Disturbance::Restart(victim)
            | Disturbance::CleanStop(victim)
            | Disturbance::EmptiedPod(victim) => {
                hit = victim;
                let host = self.host(victim);
                match disturbance {
                    Disturbance::CleanStop(_) => self.servers.stop(host).await,
                    Disturbance::EmptiedPod(_) => self.servers.wipe(host),
                    _ => self.servers.kill(host),
                }
                self.servers.start(host).await;
            }
            Disturbance::BrokenLink(time) => {
                self.network.cut(0, 1);
                self.servers.drop_link(self.primary).await;
                sleep(UNREPLICATED).await;
                let stopped = Instant::now();
                self.servers.stop(self.primary).await;
                sleep(time).await;
                self.network.mend(0, 1);
                self.servers.start(self.primary).await;
                return stopped.elapsed();
            }
            Disturbance::UnseenRestart(victim) => {
                self.portolan.iter_mut().for_each(|it| it.daemon.kill9());
                let lasted = Box::pin(self.disturb(Disturbance::Restart(victim))).await;
                sleep(AFTERMATH).await;
                if let Some(portolan) = &mut self.portolan {
                    portolan.daemon.start_ready().await;
                }
                return lasted;
            }
            Disturbance::Edit => {
                let before = self.servers.settings().await;
                self.servers.edit().await;
                let after = self.servers.settings().await.into_iter();
                self.own_settings.extend(after.filter(|(name, it)| before.get(name) != Some(it)));
            }
            Disturbance::Stranger => {
                let host = self.host(Victim::Spare);
                self.servers.give_way_to_stranger(host).await;
                let theirs = self.servers.settings().await.into_iter();
                self.own_settings
                    .extend(theirs.filter(|(name, _)| name.starts_with(&format!("{host} "))));
                sleep(2 * AFTERMATH).await;
            }
            Disturbance::Interruption(exit, action, delay) => {
                return self.interrupt(exit, action, delay).await;
            }
            Disturbance::Death => self.servers.kill(self.primary),
        }
        if hit == Victim::Primary { began.elapsed() } else { Duration::ZERO }
    }

    async fn cut(&self, host: u8, others: &[u8], time: Duration) {
        self.network.cut_from(host, others.to_vec());
        sleep(time).await;
        self.network.mend_from(host, others.to_vec());
    }

    async fn interrupt(&mut self, exit: Exit, action: Action, delay: Duration) -> Duration {
        let began = Instant::now();
        match action {
            Action::Reaction(victim) => self.servers.kill(self.host(victim)),
            Action::Handover => self.begin_handover().await,
        }
        sleep(delay).await;
        let mut said = String::new();
        match (&mut self.portolan, exit) {
            (None, _) => {}
            (Some(portolan), Exit::Killed) => portolan.daemon.kill9(),
            (Some(portolan), Exit::Stopped) => assert!(portolan.daemon.stop().await.success()),
            (Some(portolan), Exit::Removed) => {
                (said, self.has_left) = (self.servers.take_from(portolan).await, true)
            }
        }
        match action {
            Action::Reaction(victim) => self.servers.start(self.host(victim)).await,
            Action::Handover => self.network.mend(0, 1),
        }
        let lasted = began.elapsed();
        if let Some(portolan) = &mut self.portolan {
            if exit == Exit::Killed {
                portolan.daemon.start_ready().await;
            }
            self.clients.are_served().await;
            self.servers.follow_advice(portolan, &said).await;
        }
        if action == Action::Reaction(Victim::Spare) { Duration::ZERO } else { lasted }
    }

    async fn begin_handover(&self) {
        self.network.cut(0, 1);
        self.clients.are_served().await;
        if let Some(client) = self.portolan.as_ref().map(|it| it.daemon.client()) {
            let request = json!({"options": {"sync_timeout_ms": 8_000}}).to_string();
            let path = format!("{CLUSTER}/shards/0/failover");
            tokio::spawn(async move {
                let reply = client.send("POST", &path, &[], request).await;
                eprintln!("the interrupted failover: {:?}", reply.map(|it| it.body));
            });
        }
    }

    pub(crate) async fn resume_portolan(&mut self) {
        if let Some(portolan) = self.portolan.as_mut().filter(|it| !it.daemon.is_running()) {
            portolan.daemon.start_ready().await;
            self.settle().await;
        }
    }

    /// Has Portolan leave in order, unless it has left already.
    pub(crate) async fn dismiss_portolan(&mut self) {
        self.resume_portolan().await;
        if !std::mem::replace(&mut self.has_left, true) {
            self.servers.take_from(self.portolan.as_ref().unwrap()).await;
        }
        self.settle().await;
    }
}
