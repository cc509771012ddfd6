//! Composes the desired record sets of a zone from the operator's records and those of services. Pure.
//!
//! The record sets of a service follow from the sites that serve its ISP lines, and from those sites' addresses. Where
//! these are not known, the existing record sets are kept.

use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_dns::{
    Caps, Desired, DomainName, Family, LineCode, RecordKey, RecordType, RecordValue, Refusal,
    SetId, SiteCode,
};
use portolan_types::{Joined as _, Message, message};

use crate::cnames::cname_key;
use crate::owners::{Owner, Owners};
use crate::service::{Service, Target, WithoutLines};
use crate::site::SiteAddresses;

/// A service, with the sites that serve its ISP lines or the cluster nodes that it points to. Its DNS records are
/// computed from these.
pub struct Served {
    pub service: Service,
    /// The sites that serve the service's ISP lines.
    pub owners: Owners,
    /// The addresses of the cluster nodes that the service points to, or why they are not known. `None` if it points to
    /// sites.
    pub nodes: Option<Result<Vec<IpAddr>, Message>>,
}

/// The desired record sets of a zone.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Composed {
    /// The desired record sets, sorted by key.
    pub desired: Vec<Desired>,
    /// The record sets that must be neither changed nor deleted at the provider, each with the reason.
    pub kept: BTreeMap<RecordKey, Message>,
    /// The record sets that cannot be written to the provider as configured, and why.
    pub refused: Vec<Refusal>,
}

/// The weight of the largest share, when fractional weights are scaled to whole numbers.
const LARGEST_SHARE: f64 = 100.0;

/// Combines the record sets that the operator has defined with those of the zone's services, giving the zone's desired
/// records.
pub fn compose(
    records: Vec<Desired>,
    services: &[Served],
    sites: &SiteAddresses,
    weights: &BTreeMap<SiteCode, u32>,
    caps: &Caps,
) -> Composed {
    let mut composition = Composition {
        desired: records.into_iter().map(|it| (it.key.clone(), it)).collect(),
        out: Composed::default(),
        sites,
        weights,
        caps,
    };
    for served in services {
        composition.add(served);
    }
    composition.out.desired = composition.desired.into_values().collect();
    composition.out
}

struct Composition<'a> {
    desired: BTreeMap<RecordKey, Desired>,
    out: Composed,
    sites: &'a SiteAddresses,
    weights: &'a BTreeMap<SiteCode, u32>,
    caps: &'a Caps,
}

impl Composition<'_> {
    fn add(&mut self, served: &Served) {
        // The service's domain was validated when the service was stored.
        let Ok(name) = served.service.domain() else {
            return;
        };
        match &served.service.target {
            Target::Sites(_) => self.add_lines(served, &name),
            Target::Cluster(_) | Target::Resource(_) => self.add_nodes(served, &name),
        }
    }

    fn add_lines(&mut self, served: &Served, name: &DomainName) {
        for (line, families) in served.owners.lines.iter() {
            if !line.is_default() && !self.caps.features.lines {
                if served.service.without_lines == WithoutLines::Refuse {
                    for family in families.keys() {
                        self.refuse_line(&record_key(name, *family, line), served);
                    }
                }
                continue;
            }
            for (family, owner) in families {
                let key = record_key(name, *family, line);
                match self.values(&served.service, owner, *family) {
                    Ok(values) => {
                        let mut why = message!("{line}: {why}", why = owner.why);
                        for address in &owner.left_out {
                            why = [why, message!("line-without", "; without {address}")].joined("");
                        }
                        for site in owner.sites.iter().filter(|it| self.is_too_light(owner, it)) {
                            why = [
                                why,
                                message!(
                                    "line-without-provider-no-weights",
                                    "; without {site}, as the provider has no weights"
                                ),
                            ]
                            .joined("");
                        }
                        self.want(served, key, values, why);
                    }
                    Err(why) => {
                        self.out.kept.insert(key, why);
                    }
                }
            }
        }
    }

    fn refuse_line(&mut self, key: &RecordKey, served: &Served) {
        let service = &served.service.name;
        let reason = message!(
            "line-provider-no-lines-service-says",
            "the provider has no lines, and the service {service} says `\"without_lines\": \
             \"refuse\"`; let it be `default`, or serve the zone with a provider that has lines"
        );
        let key = key.clone();
        self.out.refused.push(Refusal { key, reason });
    }

    /// The addresses of the sites that serve an ISP line, as DNS record values. Fails with the reason if none is known.
    fn values(
        &self,
        service: &Service,
        owner: &Owner,
        family: Family,
    ) -> Result<Vec<RecordValue>, Message> {
        let mut shares = self.shares(service, owner, family);
        let mut values: Vec<RecordValue> = Vec::new();
        for code in owner.sites.iter().filter(|it| !self.is_too_light(owner, it)) {
            let weight = shares.remove(code);
            for address in self.addresses(owner, code, family) {
                let content = address.to_string();
                if values.iter().all(|value| value.content != content) {
                    values.push(RecordValue { content, weight, enabled: true });
                }
            }
        }
        values.sort();
        if values.is_empty() {
            let sites: Vec<&str> = owner.sites.iter().map(SiteCode::as_str).collect();
            let sites = sites.join(", ");
            return Err(message!("line-kept-no", "kept: no {family} address of {sites} is known"));
        }
        Ok(values)
    }

    /// Whether a site's weight is too low to include it in the DNS record. This applies only at providers without
    /// weights, which treat all sites alike. A site is left out if its policy gave it less than half of the largest
    /// weight. Otherwise it would get far more traffic than intended.
    fn is_too_light(&self, owner: &Owner, code: &SiteCode) -> bool {
        let weights = owner.policy_weights().filter(|_| !self.caps.features.weights);
        weights.is_some_and(|all| {
            all.get(code).is_some_and(|own| all.values().any(|it| *it > own * 2))
        })
    }

    /// The addresses of one site that go into the service's DNS record.
    fn addresses(&self, owner: &Owner, code: &SiteCode, family: Family) -> Vec<IpAddr> {
        let known = self.sites.get(&(code.clone(), family));
        known.map_or_else(Vec::new, |known| owner.holds(known))
    }

    /// For each site, the weight that each of its addresses gets in the DNS record. A site's weight is divided among
    /// its addresses, so its share of traffic does not depend on how many it has. Empty if no site has a weight: then
    /// answers contain all sites.
    fn shares(&self, service: &Service, owner: &Owner, family: Family) -> BTreeMap<SiteCode, u32> {
        let weight = |code: &SiteCode| match owner.policy_weights() {
            Some(weights) => weights.get(code).copied(),
            None => service.weight(code, self.weights),
        };
        let is_weighted = owner.sites.iter().any(|code| weight(code).is_some());
        if !service.spread || !self.caps.features.weights || !is_weighted {
            return BTreeMap::new();
        }
        let share = |code: &SiteCode| {
            let count = self.addresses(owner, code, family).len().max(1);
            f64::from(weight(code).unwrap_or(1)) / count as f64
        };
        let shares = owner.sites.iter().map(|code| (code, share(code)));
        let shares: Vec<(&SiteCode, f64)> = shares.collect();
        let is_whole = shares.iter().all(|(_, share)| share.fract() == 0.0);
        let largest = shares.iter().map(|(_, share)| *share).fold(0.0, f64::max);
        // Scale the weights, because DNS providers accept only whole numbers, most of them up to 100.
        let scale = match is_whole {
            true => 1.0,
            false => LARGEST_SHARE / largest,
        };
        let whole = |share: f64| (share * scale).round().max(1.0) as u32;
        shares.into_iter().map(|(code, share)| (code.clone(), whole(share))).collect()
    }

    fn add_nodes(&mut self, served: &Served, name: &DomainName) {
        let unknown = Err(message!(
            "line-cluster-nodes-not-known-yet",
            "the cluster's nodes are not known yet"
        ));
        let nodes = served.nodes.as_ref().unwrap_or(&unknown);
        let lines = served.service.lines.clone();
        let lines = lines.unwrap_or_else(|| [LineCode::default_line()].into());
        for rtype in &served.service.types {
            let family = rtype.family();
            let addresses = nodes.iter().flatten().copied();
            let addresses: Vec<IpAddr> = addresses.filter(|it| Family::of(*it) == family).collect();
            for line in &lines {
                let key = record_key(name, family, line);
                match nodes {
                    Err(why) => {
                        self.out.kept.insert(key, message!("line-kept", "kept: {why}"));
                    }
                    // The cluster has no node with an address of this family (IPv4 or IPv6). That is normal, so leave
                    // any existing record set unchanged and report no error.
                    Ok(_) if addresses.is_empty() => {
                        let why = message!(
                            "line-kept-cluster",
                            "kept: the cluster has no {family} node for it"
                        );
                        self.out.kept.insert(key, why);
                    }
                    Ok(_) => {
                        let values =
                            addresses.iter().map(|address| RecordValue::plain(address.to_string()));
                        let mut values: Vec<RecordValue> = values.collect();
                        values.sort();
                        values.dedup();
                        let why = match served.service.target {
                            Target::Resource(_) => message!(
                                "line-follows-active-instance",
                                "follows the resource's active instance"
                            ),
                            _ => message!(
                                "line-follows-cluster-topology",
                                "follows the cluster's topology"
                            ),
                        };
                        self.want(served, key, values, why);
                    }
                }
            }
        }
    }

    fn want(&mut self, served: &Served, key: RecordKey, values: Vec<RecordValue>, why: Message) {
        let cname = cname_key(&key.name, &key.line);
        if self.desired.contains_key(&key) || self.desired.contains_key(&cname) {
            let reason = message!(
                "line-service-record-set-another-service",
                "the service {name} has this record set, but so does another service or the zone's \
                 own list of records: remove it there, or leave the line out of the service's `lines`",
                name = served.service.name
            );
            return self.out.refused.push(Refusal { key, reason });
        }
        let desired = Desired {
            adopt: served.service.adopt,
            attributes: served.service.attributes.clone(),
            why: Some(why),
            ..Desired::new(key.clone(), served.service.ttl, values)
        };
        self.desired.insert(key, desired);
    }
}

/// The key of the record set that holds the addresses of one family, for a name on a line.
pub fn record_key(name: &DomainName, family: Family, line: &LineCode) -> RecordKey {
    RecordKey {
        name: name.clone(),
        rtype: RecordType::of_family(family),
        line: line.clone(),
        set_id: SetId::none(),
    }
}

#[cfg(test)]
mod tests {
    use portolan_dns::Features;
    use portolan_dns::fixtures::desired;
    use serde_json::{Value, json};

    use super::*;

    fn caps(lines: bool, weights: bool) -> Caps {
        Caps { features: Features { lines, weights, ..Features::default() }, ..Caps::default() }
    }

    fn served(change: Value, owners: Value) -> Served {
        let mut body = json!({"name": "s", "zone": "example.com", "record": "www", "types": ["A"]});
        for (field, value) in change.as_object().unwrap() {
            body[field] = value.clone();
        }
        let line =
            |sites: &Value| json!({"ipv4": {"sites": sites, "since_ms": 1, "why": "sh is down"}});
        let lines: serde_json::Map<String, Value> = owners
            .as_object()
            .unwrap()
            .iter()
            .map(|(code, sites)| (code.clone(), line(sites)))
            .collect();
        Served {
            service: serde_json::from_value(body).unwrap(),
            owners: serde_json::from_value(json!({ "lines": lines })).unwrap(),
            nodes: None,
        }
    }

    fn addresses() -> SiteAddresses {
        let of = |code: &str, address: &str| {
            let code = SiteCode::parse(code).unwrap();
            ((code, Family::Ipv4), vec![address.parse().unwrap()])
        };
        [of("bj", "203.0.113.1"), of("sh", "203.0.113.3")].into()
    }

    fn composed(served: Served, records: Vec<Desired>, caps: &Caps) -> Composed {
        let weights = [(SiteCode::parse("bj").unwrap(), 3)].into();
        compose(records, &[served], &addresses(), &weights, caps)
    }

    fn shown(composed: &Composed) -> Vec<String> {
        let sets = composed.desired.iter();
        sets.map(|it| format!("{} {}", it.key, it.to_set().data)).collect()
    }

    #[test]
    fn each_line_has_the_addresses_of_its_owner() {
        let served = served(json!({}), json!({"CT": ["bj"], "default": ["sh"]}));
        let composed = composed(served, vec![], &caps(true, true));
        let expected =
            ["www.example.com A line CT 60s 203.0.113.1", "www.example.com A 60s 203.0.113.3"];
        assert_eq!(shown(&composed), expected);
        assert_eq!(composed.desired[0].why.as_deref(), Some("CT: sh is down"));
    }

    #[test]
    fn weights_are_given_where_the_provider_has_them() {
        let spread = || served(json!({"spread": true}), json!({"CT": ["sh", "bj"]}));
        let weighted = composed(spread(), vec![], &caps(true, true));
        assert_eq!(
            shown(&weighted),
            ["www.example.com A line CT 60s 203.0.113.1 (weight 3) 203.0.113.3 (weight 1)"]
        );
        let plain = composed(spread(), vec![], &caps(true, false));
        assert_eq!(shown(&plain), ["www.example.com A line CT 60s 203.0.113.1 203.0.113.3"]);
    }

    #[test]
    fn site_weight_is_split_among_its_addresses_and_is_optional() {
        let spread = || served(json!({"spread": true}), json!({"CT": ["sh", "bj"]}));
        let none = compose(vec![], &[spread()], &addresses(), &BTreeMap::new(), &caps(true, true));
        assert_eq!(shown(&none), ["www.example.com A line CT 60s 203.0.113.1 203.0.113.3"]);
        // If a site has three addresses, its weight is divided among them.
        let mut addresses = addresses();
        let sh = (SiteCode::parse("sh").unwrap(), Family::Ipv4);
        let more = ["203.0.113.4", "203.0.113.5"].map(|it| it.parse::<IpAddr>().unwrap());
        addresses.get_mut(&sh).unwrap().extend(more);
        let weights = [(SiteCode::parse("bj").unwrap(), 1)].into();
        let one = compose(vec![], &[spread()], &addresses, &weights, &caps(true, true));
        let shares = one.desired[0].values.iter().map(|value| value.weight);
        let shares: Vec<Option<u32>> = shares.collect();
        assert_eq!(shares, [Some(100), Some(33), Some(33), Some(33)]);
    }

    #[test]
    fn policy_weights_override_site_weights_or_drop_light_sites_if_unsupported() {
        let steered = |bj: u32, has_weights| {
            let mut served = served(json!({"spread": true}), json!({"CT": ["sh", "bj"]}));
            let families = served.owners.lines_mut().values_mut().next().unwrap();
            let steered = json!({"weights": {"sh": 60, "bj": bj}});
            families.get_mut(&Family::Ipv4).unwrap().steered =
                serde_json::from_value(steered).unwrap();
            let composed = composed(served, vec![], &caps(true, has_weights));
            format!("{}; {}", shown(&composed)[0], composed.desired[0].why.as_ref().unwrap())
        };
        assert!(steered(29, true).contains("60s 203.0.113.1 (weight 29) 203.0.113.3 (weight 60);"));
        assert!(steered(30, false).contains("60s 203.0.113.1 203.0.113.3;"));
        let light = steered(29, false);
        assert!(light.contains("60s 203.0.113.3;") && light.contains("without bj"), "{light}");
    }

    #[test]
    fn existing_record_set_is_kept_when_no_address_is_known() {
        let served = served(json!({}), json!({"CT": ["hk"]}));
        let composed = composed(served, vec![], &caps(true, true));
        assert_eq!(composed.desired, []);
        let (key, why) = composed.kept.first_key_value().unwrap();
        assert_eq!(key.to_string(), "www.example.com A line CT");
        assert_eq!(why, "kept: no ipv4 address of hk is known");
    }

    #[test]
    fn a_provider_without_lines_gets_the_default_line_or_a_refusal() {
        let owners = json!({"CT": ["bj"], "default": ["sh"]});
        let lenient = composed(served(json!({}), owners.clone()), vec![], &caps(false, false));
        assert_eq!(shown(&lenient), ["www.example.com A 60s 203.0.113.3"]);
        assert_eq!(lenient.refused, []);
        let strict = served(json!({"without_lines": "refuse"}), owners);
        let strict = composed(strict, vec![], &caps(false, false));
        assert_eq!(strict.refused.len(), 1);
        assert!(strict.refused[0].reason.contains("without_lines"));
    }

    #[test]
    fn service_is_refused_a_record_set_that_a_fixed_record_has() {
        let own = desired("www A CT", &["192.0.2.1"]);
        let served = served(json!({}), json!({"CT": ["bj"]}));
        let composed = composed(served, vec![own.clone()], &caps(true, true));
        assert_eq!(composed.desired, [own]);
        assert_eq!(composed.refused.len(), 1);
    }

    #[test]
    fn a_service_follows_the_nodes_of_a_cluster() {
        let follow = |nodes| {
            let target = json!({"target": {"namespace": "ns", "cluster": "c", "shard": 0}});
            let mut served = served(target, json!({}));
            served.nodes = Some(nodes);
            composed(served, vec![], &caps(true, true))
        };
        let master = follow(Ok(vec!["192.0.2.7".parse().unwrap()]));
        assert_eq!(shown(&master), ["www.example.com A 60s 192.0.2.7"]);
        let unknown = follow(Err("the cluster c does not exist".into()));
        let whys: Vec<&Message> = unknown.kept.values().collect();
        assert_eq!(whys, ["kept: the cluster c does not exist"]);
        assert_eq!(follow(Ok(vec![])).kept.len(), 1);
    }
}
