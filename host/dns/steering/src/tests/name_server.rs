//! A fake name server for the in-memory provider, with faults on demand. It does not model any vendor's server.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use portolan_dns::twin::Twin;
use portolan_dns::{DomainName, Family, LineCode, RecordKey, RecordSet, RecordType};
use portolan_lines::record_key;
use portolan_verify::{
    AddressQuery, Client, Endpoint, HostAnswer, NameServers, NoReply, Reply, Server, Servers,
    ZoneSetup,
};

/// The lines of the fake name server's clients. The client at 198.18.0.N is on the line with the index N.
pub(crate) const LINES: [&str; 5] = ["default", "CT", "CU", "CMCC", "CT-gd"];

/// The only host name outside the zone that the fake name server resolves, to `HOST_ADDRESSES`.
pub(crate) const HOST: &str = "edge.cdn.test";
pub(crate) const HOST_ADDRESSES: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0xcd, 0, 0, 0, 0, 1)),
];

/// Which records the fake name server serves.
#[derive(Default)]
pub(crate) enum Serving {
    /// Serves the provider's current records.
    #[default]
    Current,
    /// Serves these outdated records.
    Stale(Vec<RecordSet>),
    /// Serves no records, like a zone that the vendor has paused.
    Paused,
}

pub(crate) struct TwinServer {
    twin: Arc<Twin>,
    pub(crate) serving: Mutex<Serving>,
}

impl TwinServer {
    pub(crate) fn of(twin: &Arc<Twin>) -> Arc<Self> {
        Arc::new(Self { twin: Arc::clone(twin), serving: Mutex::default() })
    }

    /// The sorted addresses that a client on a line gets, after following a CNAME. `None` if the server refuses the
    /// query.
    pub(crate) fn answer(
        &self,
        name: &DomainName,
        family: Family,
        line: &str,
    ) -> Option<Vec<IpAddr>> {
        match self.reply(name, family, line) {
            Reply::Addresses { addresses, .. } => Some(addresses),
            Reply::Alias(target) => Some(host_addresses(&target, family)),
            Reply::Other(_) => None,
        }
    }

    /// Builds the fake name server's reply for a client on the ISP line `line`. Tries that line and then its parent
    /// lines, until one has a CNAME or addresses of the IP `family`.
    fn reply(&self, name: &DomainName, family: Family, line: &str) -> Reply {
        let mut keys = LineCode::parse(line).unwrap().lineage().flat_map(|line| {
            let addresses = record_key(name, family, &line);
            let cname = RecordKey { rtype: RecordType::cname(), ..addresses.clone() };
            [addresses, cname]
        });
        let set = match &*self.serving.lock() {
            Serving::Current => keys.find_map(|key| self.twin.get(&key)),
            Serving::Stale(sets) => {
                keys.find_map(|key| sets.iter().find(|it| it.key == key).cloned())
            }
            Serving::Paused => return Reply::Other("REFUSED".into()),
        };
        if let Some(cname) = set.as_ref().filter(|set| set.key.rtype.is("CNAME")) {
            return Reply::Alias(cname.data.values[0].content.clone());
        }
        let values = set.into_iter().flat_map(|set| set.data.values);
        let served = values.filter(|value| value.enabled);
        let mut addresses: Vec<IpAddr> = served.map(|it| it.content.parse().unwrap()).collect();
        addresses.sort();
        Reply::Addresses { addresses, echoes_subnet: true }
    }
}

fn host_addresses(host: &str, family: Family) -> Vec<IpAddr> {
    let all = HOST_ADDRESSES.into_iter();
    all.filter(|it| host == HOST && Family::of(*it) == family).collect()
}

fn client(index: u8) -> IpAddr {
    Ipv4Addr::new(198, 18, 0, index).into()
}

#[async_trait]
impl NameServers for TwinServer {
    async fn resolve(
        &self,
        host: &DomainName,
        family: Family,
        _: bool,
    ) -> Result<HostAnswer, NoReply> {
        Ok(HostAnswer { addresses: host_addresses(host.as_str(), family), ..HostAnswer::default() })
    }

    async fn find(&self, _: &ZoneSetup<'_>) -> Servers {
        let clients = LINES.iter().zip(0..).map(|(line, index)| {
            (LineCode::parse(line).unwrap(), Client::certain(client(index).into()))
        });
        let server = Server {
            name: "ns.example.com".into(),
            endpoint: Endpoint::Addresses(vec![]),
            is_delegated: false,
            clients: clients.collect(),
        };
        Servers { servers: vec![server], ..Servers::default() }
    }

    async fn ask(&self, _: &Server, question: &AddressQuery) -> Result<Reply, NoReply> {
        let subnet = question.subnet.unwrap().addr();
        let mut lines = LINES.iter().zip(0..);
        let (line, _) = lines.find(|(_, index)| client(*index) == subnet).unwrap();
        Ok(self.reply(&question.name, question.family, line))
    }
}
