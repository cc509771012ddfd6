//! Two names with web servers, a replica set and PostgreSQL at two sites, and what can happen to them.

use std::net::SocketAddr;
use std::time::Duration;

use portolan_tests::Site::{East, West};
use portolan_tests::{Database, Patroni, Port, Site, TwoSites, eventually};
use portolan_vendors::{AliStub, Binding, Vendor as _};
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::site_resources::portolan;
use crate::sites::{DB, FOLLOWED, ZONE, on_loopback, replica_set};

pub(super) const APP: &str = "app.shop.test";
pub(super) const VENDOR_ZONE: &str = "example.com";
/// Both names ask for this TTL. The vendor raises it to 600 s.
pub(super) const TTL: u64 = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mishap {
    ServerDies,
    ServerFlaps,
    BothServersDie,
    ServerDiesAfterDrain,
    MasterDies,
    PostgresDies,
    MasterHandsOver,
    PostgresMoves,
}

impl Mishap {
    pub(super) const ALL: [Self; 8] = [
        Self::ServerDies,
        Self::ServerFlaps,
        Self::BothServersDie,
        Self::ServerDiesAfterDrain,
        Self::MasterDies,
        Self::PostgresDies,
        Self::MasterHandsOver,
        Self::PostgresMoves,
    ];

    pub(super) fn is_planned(self) -> bool {
        matches!(self, Self::MasterHandsOver | Self::PostgresMoves)
    }
}

/// What the leader does meanwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leader {
    Stays,
    HandsOver,
    Dies,
}

pub(super) struct Stage {
    pub(super) sites: TwoSites,
    pub(super) dns: SocketAddr,
    pub(super) set: Database,
    pub(super) patroni: Patroni,
    pub(super) port: Port,
    servers: [Option<AbortOnDropHandle<()>>; 2],
    /// Where the masters of the replica set and of PostgreSQL are.
    masters: (Site, Site),
}

impl Stage {
    pub(super) async fn open(vendor: &AliStub) -> Self {
        let (sites, dns) = on_loopback(3).await;
        let (patroni, set) = tokio::join!(sites.patroni(), replica_set(&sites, [East, West]));
        sites.manage(&patroni, DB).await;
        let mut stage = Self {
            sites,
            dns,
            set,
            patroni,
            port: Port::reserve(),
            servers: [None, None],
            masters: (East, East),
        };
        stage.repair_servers().await;
        let Binding { plugin, settings, credentials, hosts } = vendor.binding();
        let binding = json!({"plugin": plugin, "settings": settings, "credentials": credentials, "hosts": hosts,
            "zones": [VENDOR_ZONE], "verify": {"enabled": false}});
        stage.sites.put("dns/providers/vendor", &binding).await;
        for (name, zone) in [("app", ZONE), ("slow", VENDOR_ZONE)] {
            let service = json!({"zone": zone, "record": name, "types": ["A"], "ttl": TTL, "lines": ["default"], "primary": "east",
                "spares": ["west"], "check": {"type": "tcp", "port": stage.port.number(), "stable_ms": 0}});
            stage.sites.put(&format!("dns/services/{name}"), &service).await;
        }
        for name in [APP, DB] {
            stage.sites.resolves_to(dns, name, East).await;
        }
        eventually("the vendor has the record", async || vendor.records().pop().ok_or("none"))
            .await;
        stage
    }

    async fn repair_servers(&mut self) {
        for site in Site::ALL {
            if self.servers[site as usize].is_none() {
                let listener = TcpListener::bind((self.sites.address(site), self.port.number()))
                    .await
                    .unwrap();
                self.servers[site as usize] =
                    Some(AbortOnDropHandle::new(tokio::spawn(async move {
                        loop {
                            drop(listener.accept().await);
                        }
                    })));
            }
        }
    }

    /// Plays a mishap with the leader at the site that it hits, and repairs everything.
    pub(super) async fn play(&mut self, mishap: Mishap, leader: Leader, random: &mut StdRng) {
        use Mishap::*;
        let site = match mishap {
            MasterDies | MasterHandsOver => self.masters.0,
            PostgresDies | PostgresMoves => self.masters.1,
            ServerDies if random.random_bool(0.3) => West,
            _ => East,
        };
        let mut pause = |least: u64, most: u64| {
            sleep(Duration::from_millis(random.random_range(least * 1_000..most * 1_000)))
        };
        self.sites.lead_from(site).await;
        pause(2, 3).await;
        match mishap {
            ServerDies | ServerFlaps => self.servers[site as usize] = None,
            BothServersDie => self.servers = [None, None],
            ServerDiesAfterDrain => {
                portolan(&self.sites, "site drain east").await.done();
                pause(1, 3).await;
                self.servers[0] = None;
            }
            MasterDies => self.set.nodes[site as usize].kill(),
            PostgresDies => self.patroni.kill(site),
            MasterHandsOver => {
                drop(portolan(&self.sites, &format!("failover ns/{FOLLOWED} 0")).await.done())
            }
            PostgresMoves => drop(
                portolan(
                    &self.sites,
                    &format!("site resource move db --to {}", site.other().code()),
                )
                .await
                .done(),
            ),
        }
        match leader {
            Leader::Stays => {}
            Leader::Dies => self.sites.portolan.group.members[site as usize].kill9(),
            Leader::HandsOver => {
                pause(0, 7).await;
                self.sites.lead_from(site.other()).await;
            }
        }
        match mishap {
            MasterDies | MasterHandsOver => {
                self.masters.0 = site.other();
                self.set.is_at(site.other()).await;
                pause(3, 8).await;
                if mishap == MasterDies {
                    self.set.nodes[site as usize].restart().await;
                }
                self.set.nodes[site as usize]
                    .caught_up_with(&self.set.nodes[site.other() as usize])
                    .await;
            }
            PostgresDies | PostgresMoves => {
                self.masters.1 = site.other();
                self.sites.resolves_to(self.dns, DB, site.other()).await;
                if mishap == PostgresDies {
                    self.patroni.start(site);
                }
                self.patroni.is_at(site.other()).await;
            }
            ServerFlaps => {
                for _ in 0..2 {
                    pause(6, 8).await;
                    self.repair_servers().await;
                    pause(7, 9).await;
                    self.servers[0] = None;
                }
            }
            BothServersDie => pause(8, 10).await,
            ServerDies | ServerDiesAfterDrain => {}
        }
        if self.servers.iter().any(Option::is_none) {
            pause(7, 15).await;
            self.repair_servers().await;
        }
        if leader == Leader::Dies {
            self.sites.portolan.group.members[site as usize].start_ready().await;
        }
        if mishap == ServerDiesAfterDrain {
            portolan(&self.sites, "site resume east").await.done();
        }
        self.sites.resolves_to(self.dns, APP, East).await;
    }
}
