//! Chooses an EDNS Client Subnet for each ISP line, so that a verification query is answered as if it came from a
//! client on that line.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;
use portolan_dns::LineCode;
use portolan_networks::{LineTable, UNASSIGNED};
use serde_json::{Map, Value};

use crate::servers::{Servers, ZoneSetup};

/// The networks of well-known resolvers on the common lines. They are only sent as client subnets in queries, never
/// contacted.
const TYPICAL: [(&str, &str); 5] = [
    ("CT", "202.96.128.0/24"),
    ("CU", "202.106.0.0/24"),
    ("CMCC", "211.136.192.0/24"),
    ("CNEdu", "166.111.8.0/24"),
    ("OverSea", "8.8.8.0/24"),
];

/// How to query a name server as if from a client on a given ISP line.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Client {
    /// The EDNS client subnet to send in the query.
    pub subnet: Option<IpNet>,
    /// Whether the name server is known to map this subnet to the line. If not, an answer for another line is not an
    /// error, because vendors locate networks with their own databases.
    pub is_certain: bool,
}

impl Client {
    /// Creates a simulated DNS client for a subnet whose ISP line at the name server is known, not guessed.
    pub fn certain(subnet: IpNet) -> Self {
        Self { subnet: Some(subnet), is_certain: true }
    }
}

/// Chooses an EDNS client subnet for each ISP line, so that test queries to a provider's name servers get that line's
/// answer. `verify.subnets` takes precedence. Other subnets come from the plugin's setting `lines` or, without it, from
/// a built-in list of typical subnets.
pub(crate) fn of(setup: &ZoneSetup<'_>) -> BTreeMap<LineCode, Client> {
    let networks = networks(setup.plugin_settings.get("lines"));
    let mut clients: BTreeMap<LineCode, Client> = match networks.is_empty() {
        true => TYPICAL.iter().filter_map(typical).collect(),
        false => samples(&networks),
    };
    let given = setup.verify.subnets.iter();
    clients.extend(given.map(|(line, subnet)| (line.clone(), Client::certain(*subnet))));
    clients
}

/// The lines whose networks a provider takes from Portolan's imported line data, according to its plugin's settings.
pub fn imported_lines(settings: &Map<String, Value>) -> BTreeSet<LineCode> {
    let codes = settings.get("imported_lines").and_then(Value::as_array);
    let codes = codes.into_iter().flatten();
    codes.filter_map(|code| LineCode::parse(code.as_str()?).ok()).collect()
}

/// Picks sample client subnets from the imported geolocation data, to send test queries as if from each ISP line. If
/// the provider uses that same data, each subnet's line counts as certain. Otherwise the subnets are used only for
/// lines that have no built-in sample.
pub(crate) fn add_imported(found: &mut Servers, setup: &ZoneSetup<'_>, table: &LineTable) {
    if setup.is_local || !found.views.is_empty() {
        return;
    }
    let own = networks(setup.plugin_settings.get("lines"));
    let is_certain = !imported_lines(setup.plugin_settings).is_empty();
    if !is_certain && !own.is_empty() {
        return;
    }
    let is_free = |address: IpAddr| !own.iter().any(|(_, network)| network.contains(&address));
    let mut examples = table.clients(is_free);
    let default = LineCode::default_line();
    examples.remove(&default);
    if is_certain
        && is_free(UNASSIGNED)
        && table.locate(UNASSIGNED).0.is_none_or(LineCode::is_default)
    {
        examples.insert(default, UNASSIGNED);
    }
    for server in &mut found.servers {
        if is_certain {
            let is_given = |line: &LineCode| setup.verify.subnets.contains_key(line);
            server
                .clients
                .retain(|line, it| it.is_certain && (!line.is_default() || is_given(line)));
        }
        for (line, address) in &examples {
            // Use a /24 (IPv4) or /48 (IPv6) as the client subnet: resolvers never send longer prefixes, and vendors
            // may ignore longer ones.
            let usual = IpNet::new(*address, if address.is_ipv4() { 24 } else { 48 });
            let client = match is_certain {
                true => Client::certain((*address).into()),
                false => Client { subnet: usual.ok().map(|it| it.trunc()), is_certain },
            };
            server.clients.entry(line.clone()).or_insert(client);
        }
    }
}

/// Finds a client subnet with which to test an ISP line, by borrowing one from a sub-line, such as `CT-gd` for `CT`. A
/// sub-line qualifies only if its clients get the records of `line`. `with_sets` tells which lines have records of
/// their own.
pub(crate) fn within(
    clients: &BTreeMap<LineCode, Client>,
    line: &LineCode,
    with_sets: impl Fn(&LineCode) -> bool,
) -> Option<Client> {
    let mut clients = clients.iter();
    let found = clients.find(|(own, _)| own.lineage().find(&with_sets).as_ref() == Some(line));
    found.map(|(_, client)| *client)
}

fn typical((line, subnet): &(&str, &str)) -> Option<(LineCode, Client)> {
    let client = Client { subnet: Some(subnet.parse().ok()?), is_certain: false };
    Some((LineCode::parse(line).ok()?, client))
}

/// Parses a plugin setting such as `{"CT": ["198.51.100.0/24"]}`. Entries of any other form are ignored.
fn networks(lines: Option<&Value>) -> Vec<(LineCode, IpNet)> {
    let mut networks = Vec::new();
    for (line, listed) in lines.and_then(Value::as_object).into_iter().flatten() {
        if let (Ok(line), Some(listed)) = (LineCode::parse(line), listed.as_array()) {
            let listed = listed.iter().filter_map(|it| it.as_str()?.parse().ok());
            networks.extend(listed.map(|network| (line.clone(), network)));
        }
    }
    networks
}

/// Picks a sample client address for each ISP line, one that longest-prefix matching assigns to that line only. For
/// `default`, picks an address that belongs to no line.
fn samples(networks: &[(LineCode, IpNet)]) -> BTreeMap<LineCode, Client> {
    let default = LineCode::default_line();
    let is_only_on = |line: &LineCode, prefix: u8, address: &IpAddr| {
        let mut others = networks.iter().filter(|(other, _)| other != line);
        !others.any(|(_, other)| other.prefix_len() >= prefix && other.contains(address))
    };
    let edges = networks.iter().flat_map(|(line, network)| {
        [network.network(), network.broadcast()].map(|edge| (line, network.prefix_len(), edge))
    });
    let anywhere = (1..224).map(|first| (&default, 0, IpAddr::V4(Ipv4Addr::new(first, 1, 2, 3))));
    let mut clients = BTreeMap::new();
    for (line, prefix, address) in edges.chain(anywhere) {
        if !clients.contains_key(line) && is_only_on(line, prefix, &address) {
            clients.insert(line.clone(), Client::certain(address.into()));
        }
    }
    clients
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn province_client_stands_for_its_isp_unless_it_has_its_own_set() {
        let clients = samples(&networks(Some(
            &json!({"CT-fj": ["192.0.2.0/24"], "CT-gd": ["203.0.113.0/24"]}),
        )));
        let for_ct = |with_sets: &[&str]| {
            let client = within(&clients, &LineCode::parse("CT").unwrap(), |it| {
                with_sets.contains(&it.as_str())
            });
            Some(client?.subnet?.addr().to_string())
        };
        assert_eq!(for_ct(&["CT", "CT-fj"]).as_deref(), Some("203.0.113.0"));
        assert_eq!(for_ct(&["CT", "CT-fj", "CT-gd"]), None);
    }

    #[test]
    fn a_sample_is_in_no_narrower_network_of_another_line() {
        let lines = json!({
            "CT": ["203.0.113.0/24"], "CT-zj": ["203.0.113.0/25"], "CU": ["0.0.0.0/7"],
            "hidden": ["198.51.100.0/24"], "twin": ["198.51.100.0/24"], "own": 7,
        });
        let samples = samples(&networks(Some(&lines)));
        let shown = samples.iter();
        let shown = shown.map(|(line, it)| format!("{line} {}", it.subnet.unwrap().addr()));
        let expected = ["CT 203.0.113.255", "CT-zj 203.0.113.0", "CU 0.0.0.0", "default 2.1.2.3"];
        assert_eq!(shown.collect::<Vec<_>>(), expected);
    }
}
