//! The DNS provider for Volcengine.

use std::sync::LazyLock;

use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::{
    Each, Endpoint, EndpointSettings, Host, Provider,
    content::{through_plain, txt_to_plain},
    dns::{
        Caps, Change, DnsLine, Error, Features, Outcome, RecordKey, RecordPage, RecordSet,
        RecordValue, ZonePage,
    },
    http::{Effect, present},
    lines,
    names::{is_international, relative_name},
    pages::{self, Item, Page},
    records::{self, Failure, HostedZone, Record, Records},
    sets::{self, show},
    signing::Body,
};

use crate::{
    client::Client,
    reply::{LINES, Reply, ServiceSet, Zone},
};

/// The host of the public API.
const HOST: &str = "dns.volcengineapi.com";
const TYPES: [&str; 8] = ["A", "AAAA", "CAA", "CNAME", "MX", "NS", "SRV", "TXT"];
/// The page size for listing all records of a zone.
const ZONE_PAGE: usize = 500;
/// The page size for all lists except a whole zone's records. According to reports, the service refuses 500 with a
/// filter.
const PAGE: usize = 100;
/// The highest TTL, in seconds. This value is a guess.
const MAX_TTL: u32 = 86_400;

/// An account of Volcengine.
pub struct Volcengine(Client);

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(Volcengine::describe);

impl Provider for Volcengine {
    type Settings = EndpointSettings;

    fn describe() -> Caps {
        Caps {
            features: Features::LINES | Features::DISABLE | Features::WEIGHTS,
            // Keep calls small: a change takes several requests, and the service allows ten a second.
            changes_per_call: 20,
            ..Caps::of(TYPES)
        }
    }

    fn new(settings: EndpointSettings) -> Result<Self, Error> {
        Ok(Self(Client(Endpoint::of(settings.endpoint, HOST)?)))
    }

    fn zones(&self, host: &dyn Host, _: Option<&str>) -> Result<ZonePage, Error> {
        Ok(HostedZone::page(&self.hosted(host, None)?))
    }

    fn find_zone(&self, host: &dyn Host, zone: &str) -> Result<String, Error> {
        let name = (!is_international(zone)).then_some(zone);
        HostedZone::handle(&self.hosted(host, name)?, zone)
    }

    fn lines(&self, host: &dyn Host, zone: &str) -> Result<Vec<DnsLine>, Error> {
        let level = HostedZone::of(self, host, zone)?.edition;
        let what = format!("listing the lines of {zone}");
        let reply = self.0.call(host, "ListLines", &what, &Body::default())?;
        let mut all = present(reply.lines, Effect::Read, &what)?;
        let first = Body::default().with("PageSize", &PAGE);
        let own = self.0.call(host, "ListCustomLines", &what, &first);
        let own = own.map(|reply| reply.customer_lines.unwrap_or_default());
        all.extend(lines::custom(own.map_err(Error::from))?);
        let usable = all.into_iter().filter(|line| line.level <= level);
        Ok(LINES.list(usable.map(|line| (line.value, line.name)).collect()))
    }

    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        _: Option<&str>,
    ) -> Result<RecordPage, Error> {
        records::read(self, host, zone, name)
    }

    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        let mut set = sets::normalize(zone, wanted, &CAPS)?;
        // Drop the weight if the set has only one value, because it has no effect there. A failover to a single site
        // then does not need Volcengine's load balancing feature.
        if let [only] = set.values.as_mut_slice() {
            only.weight = None;
        }
        records::weighted(sets::respell(set, through_plain)?, 1..=100)
    }

    fn normalize(&self, host: &dyn Host, zone: &str, wanted: Vec<RecordSet>) -> Each<RecordSet> {
        HostedZone::of(self, host, zone)?.normalize(self, wanted, MAX_TTL)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        records::apply(self, host, zone, changes)
    }
}

impl Records for Volcengine {
    /// When a write is refused, the name's records must be read again to find the cause, because it is not known which
    /// error code Volcengine uses for a conflict with a CNAME.
    const VAGUE_REFUSALS: bool = true;

    fn records(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
    ) -> Result<Vec<Record>, Error> {
        let filter = self.filter(host, zone, name)?;
        let size = records::name_filter(zone, name)?.map_or(ZONE_PAGE, |_| PAGE);
        let found = records::listed(zone, name, |what, page| {
            let (total, reply) = self.page(host, "ListRecords", what, &filter, page, size)?;
            let listed = reply.records.into_iter().flatten();
            Ok((total, listed.map(|it| it.into_record(zone)).collect()))
        })?;

        // Volcengine returns a weight for every record. Keep it only if the set has several records and load balancing
        // is on. Otherwise the weight has no effect.
        let mut balanced: Option<Vec<RecordKey>> = None;
        records::hide_weights(&found, &mut |set| {
            if set.len() > 1 && balanced.is_none() {
                let sets = self.sets(host, zone, name)?.into_iter();
                let on = sets.filter(|it| it.weight_enabled);
                balanced = Some(on.map(|it| it.key(zone)).collect());
            }
            Ok(set.len() > 1 && balanced.iter().flatten().any(|key| *key == set[0].key))
        })
    }

    /// Adds or updates a record. An update keeps the fields that it omits: an unchanged remark, and an unused weight.
    fn write(
        &self,
        host: &dyn Host,
        zone: &str,
        standing: Option<&Record>,
        set: &RecordSet,
        value: &RecordValue,
    ) -> Result<(), Failure> {
        let (key, content) = (&set.key, &value.content);
        let text = match key.rtype.as_str() {
            "TXT" => txt_to_plain(content).map_err(Error::Invalid)?,
            _ => content.clone(),
        };
        let has = standing.and_then(|it| it.attribute("remark")).map(AttributeValue::into_text);
        let remark = set.attribute(content, "remark").map(AttributeValue::into_text);
        let remark = remark.filter(|it| *it != has.unwrap_or_default());
        let parameters = Body::default()
            .with("Host", relative_name(&key.name, zone)?)
            .with("Type", &key.rtype)
            .with("Line", LINES.theirs(&key.line))
            .with("Value", &text)
            .with("TTL", &set.ttl)
            .with("Remark", &remark)
            .with("Weight", &value.weight);
        if let Some(record) = standing {
            // Skip an update that would only remove the weight: `finish` does that by turning load balancing off.
            if value.weight.is_none()
                && remark.is_none()
                && (&record.value.content, record.ttl) == (content, set.ttl)
            {
                return Ok(());
            }
            let parameters = parameters.with("RecordID", &record.id);
            let what = format!("updating {} to {content}", show(set));
            let updated = self.0.call(host, "UpdateRecord", &what, &parameters);
            return updated.map(drop);
        }
        let parameters = parameters.with("ZID", &self.zone_id(host, zone)?);
        let what = format!("adding {} {content}", show(set));
        let reply = self.0.call(host, "CreateRecord", &what, &parameters)?;
        let id = present(reply.record_id, Effect::Write, &what)?;
        if value.enabled {
            return Ok(());
        }
        let paused = self.set_status(host, &id, false);
        paused.map_err(|failure| failure.after("after it was added"))
    }

    fn switch(
        &self,
        host: &dyn Host,
        _: &str,
        record: &Record,
        enabled: bool,
    ) -> Result<(), Failure> {
        self.set_status(host, &record.id, enabled)
    }

    fn delete(&self, host: &dyn Host, _: &str, record: &Record) -> Result<(), Failure> {
        let what = format!("deleting record {} of {}", record.id, record.key.name);
        let parameters = Body::default().with("RecordID", &record.id);
        let deleted = self.0.call(host, "DeleteRecord", &what, &parameters);
        deleted.map(drop)
    }

    /// Turns load balancing on for a set with weights, and off for one without.
    fn finish(&self, host: &dyn Host, zone: &str, set: &RecordSet) -> Result<(), Failure> {
        if set.values.len() < 2 || !records::takes_weight(&set.key.rtype) {
            return Ok(());
        }
        let wanted = set.values.iter().any(|value| value.weight.is_some());
        let what = format!("switching the load balancing of {}", show(set));
        let listed = self.sets(host, zone, Some(&set.key.name))?;
        let stored = listed.iter().find(|it| it.key(zone) == set.key);
        if stored.is_some_and(|it| it.weight_enabled) == wanted {
            return Ok(());
        }
        let id = present(stored, Effect::Read, &what)?.id();
        let parameters = Body::default().with("ID", id).with("WeightEnabled", &wanted);
        let switched = self.0.call(host, "UpdateRecordSet", &what, &parameters);
        switched.map(drop)
    }
}

impl Volcengine {
    fn hosted(&self, host: &dyn Host, name: Option<&str>) -> Result<Vec<HostedZone>, Error> {
        let filter = exactly("Key", name);
        let what = "listing the zones";
        pages::all(what, |page| {
            let (total, reply) = self.page(host, "ListZones", what, &filter, page, PAGE)?;
            let listed = reply.zones.into_iter().flatten();
            Ok((total, listed.map(Zone::hosted).collect()))
        })
    }

    fn sets(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
    ) -> Result<Vec<ServiceSet>, Error> {
        let what = format!("reading the record sets of {}", name.unwrap_or(zone));
        let filter = self.filter(host, zone, name)?;
        pages::all(&what, |page| {
            let (total, reply) = self.page(host, "ListRecordSets", &what, &filter, page, PAGE)?;
            Ok((total, reply.record_sets.unwrap_or_default()))
        })
    }

    /// Fetches one page of a list from Volcengine's API. Returns the total number of items on all pages, and the reply.
    fn page(
        &self,
        host: &dyn Host,
        action: &str,
        what: &str,
        filter: &Body,
        page: Page,
        size: usize,
    ) -> Result<(usize, Reply), Error> {
        let parameters = filter.clone().with("PageNumber", &page.number).with("PageSize", &size);
        let reply = self.0.call(host, action, what, &parameters)?;
        Ok((present(reply.total_count, Effect::Read, what)?, reply))
    }

    /// The parameters that select a zone, or one name in it.
    fn filter(&self, host: &dyn Host, zone: &str, name: Option<&str>) -> Result<Body, Error> {
        let of_name = exactly("Host", records::name_filter(zone, name)?);
        Ok(of_name.with("ZID", &self.zone_id(host, zone)?))
    }

    fn zone_id(&self, host: &dyn Host, zone: &str) -> Result<u64, Error> {
        let id = HostedZone::of(self, host, zone)?.id;
        let wrong = |_| Error::Invalid(format!("`{id}` is not the id of a zone"));
        id.parse().map_err(wrong)
    }

    fn set_status(&self, host: &dyn Host, id: &str, enabled: bool) -> Result<(), Failure> {
        let what = format!("switching record {id}");
        let parameters = Body::default().with("RecordID", id).with("Enable", &enabled);
        let switched = self.0.call(host, "UpdateRecordStatus", &what, &parameters);
        switched.map(drop)
    }
}

/// The parameters that select the items with exactly this name, if one is given. By default a filter also matches parts
/// of names.
fn exactly(field: &'static str, name: Option<&str>) -> Body {
    match name {
        Some(name) => Body::default().with(field, name).with("SearchMode", "exact"),
        None => Body::default(),
    }
}
