//! Two sites and a witness, each on a host of its own. The vendor and the clients are at neither.

use std::net::SocketAddr;
use std::sync::Arc;

use portolan_tests::Site::{East, West};
use portolan_tests::{
    Database, Disk, Flavour, Network, Patroni, Port, PowerDns, PowerDnsOptions, RedisOptions, Rng,
    Setup, TwoSites, eventually,
};
use serde_json::{Value, json};

use super::super::web::WebServers;
use super::super::{CONFIG, DB, WWW, ZONE, switch_off_the_east};
use super::pick;

pub(super) const HOSTS: u8 = 3;
/// On all addresses of a member's own namespace.
pub(super) const DNS_PORT: u16 = 53;
pub(super) const WITNESS: usize = 2;

#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) flavour: Flavour,
    pub(super) is_sharded: bool,
    /// PowerDNS, or else the provider `local`.
    pub(super) has_vendor: bool,
    pub(super) is_led_from_the_east: bool,
    pub(super) fate: Fate,
    /// PostgreSQL under Patroni, beside the other database.
    pub(super) has_postgres: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Killed,
    /// No packet leaves it, not even one that closes a connection.
    Silenced,
    /// It is switched off as soon as its plan is done.
    Evacuated,
}

impl Shape {
    pub(super) fn drawn(rng: &mut Rng, has_postgres: bool) -> Self {
        Self {
            flavour: *pick(rng, &[Flavour::Redis7, Flavour::Valkey9, Flavour::Kvrocks]),
            is_sharded: rng.below(4) == 0,
            has_vendor: rng.below(2) == 0,
            is_led_from_the_east: rng.below(3) > 0,
            fate: *pick(rng, &[Fate::Killed, Fate::Silenced, Fate::Evacuated]),
            has_postgres,
        }
    }
}

pub(super) struct World {
    pub(super) shape: Shape,
    pub(super) sites: TwoSites,
    pub(super) database: Database,
    pub(super) patroni: Option<Patroni>,
    pub(super) vendor: Option<PowerDns>,
    pub(super) web: WebServers,
    /// A full disk, to which the snapshots of a node can be sent.
    pub(super) disk: Option<Disk>,
    pub(super) network: Arc<Network>,
    _ports: [Port; 2],
}

impl World {
    /// Returns when the east is called safe.
    pub(super) async fn start(shape: Shape) -> Self {
        let (network, ports) = (Arc::new(Network::new(HOSTS)), [Port::reserve(), Port::reserve()]);
        let (web, disk) =
            (WebServers::start(&network).await, Disk::where_allowed(2 << 20).inspect(Disk::fill));
        let sites = TwoSites::start(Setup {
            config: format!("{CONFIG}\n[dns]\nlisten = \"0.0.0.0:{DNS_PORT}\""),
            network: Some(Arc::clone(&network)),
            ..Setup::default()
        })
        .await;
        let mut vendor = None;
        if shape.has_vendor {
            let [api, dns] = ports.each_ref().map(|it| network.caller_at(it.number()));
            let (key, zone) = ("sites-key".to_owned(), ZONE.to_owned());
            let server =
                vendor.insert(PowerDns::start_with(PowerDnsOptions { api, dns, key, zone }).await);
            sites.bind_powerdns(server, ZONE, "198.51.100.0/24").await;
        } else {
            sites.bind_local(ZONE).await;
        }
        sites.steer(WWW, 1, None).await;
        let (mut options, shards) = match shape.is_sharded {
            true => {
                (RedisOptions::new(shape.flavour), &[[East, West], [East, West], [West, East]][..])
            }
            false => {
                (RedisOptions::standalone(shape.flavour).with_config_file(), &[[East, West]][..])
            }
        };
        options.node_timeout_ms = 4_000;
        if shape.flavour != Flavour::Kvrocks {
            options = options.with("enable-protected-configs", "yes");
        }
        let database = sites.database("db", &options.with_password("sesame"), shards).await;
        let mut patroni = None;
        if shape.has_postgres {
            sites.manage(patroni.insert(sites.patroni().await), DB).await;
        }
        let world =
            Self { shape, sites, database, patroni, web, disk, vendor, network, _ports: ports };
        world.sites.lead_from(if shape.is_led_from_the_east { East } else { West }).await;
        world.sites.resolves_to(world.name_servers()[0], WWW, East).await;
        world.sites.can_lose(East).await;
        world
    }

    /// Those that are not in the east.
    pub(super) fn name_servers(&self) -> Vec<SocketAddr> {
        match &self.vendor {
            Some(vendor) => vec![vendor.dns_address()],
            None => {
                Vec::from_iter((1..HOSTS).map(|host| (self.network.address(host), DNS_PORT).into()))
            }
        }
    }

    /// The forecast for the loss of the east, or why the group gives none.
    pub(super) async fn forecast(&self) -> Result<Value, String> {
        let client = self.sites.portolan.group.client(East as usize);
        let reply = client.send("GET", "/api/v1/sites/east/check", &[], "").await?;
        (reply.status == 200).then(|| reply.json()).ok_or(reply.body)
    }

    /// Returns the warning, if an evacuation gives one instead.
    pub(super) async fn lose_the_east(&mut self) -> Result<Option<String>, String> {
        match self.shape.fate {
            Fate::Killed => {}
            Fate::Silenced => self.network.unplug(East as u8),
            Fate::Evacuated => {
                if let Some(warning) = self.evacuate().await? {
                    return Ok(Some(warning));
                }
            }
        }
        self.patroni.iter_mut().for_each(|it| it.kill(East));
        switch_off_the_east(&mut self.sites, std::slice::from_mut(&mut self.database));
        Ok(None)
    }

    async fn evacuate(&self) -> Result<Option<String>, String> {
        let (client, request) =
            (self.sites.portolan.client(), json!({"apply": true, "step_timeout_ms": 60_000}));
        let reply = client.post("/api/v1/sites/east/evacuate", &request).await;
        if reply.status != 201 {
            return Ok(Some(reply.body));
        }
        let path = format!("site-plans/{}", reply.json()["id"]);
        let plan = eventually("the plan ends", async || {
            let plan = self.sites.get(&path).await;
            let steps = plan["steps"].to_string();
            (plan["state"] != "running").then_some(plan).ok_or(steps)
        })
        .await;
        match plan["state"].as_str() {
            Some("done") => Ok(None),
            Some("refused") => Ok(Some(plan["reason"].to_string())),
            _ => Err(format!("the evacuation has failed: {}", plan["reason"])),
        }
    }
}
