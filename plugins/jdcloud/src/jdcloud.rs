//! The DNS provider for JD Cloud.

use std::sync::LazyLock;

use portolan_plugin::{
    Each, Endpoint, EndpointSettings, Host, Provider,
    dns::{
        Caps, Change, DnsLine, Error, Features, Outcome, RecordPage, RecordSet, RecordValue,
        ZonePage,
    },
    http::{Effect, Method, present},
    lines,
    names::is_international,
    pages::{self, Page},
    records::{self, Failure, HostedZone, PLAIN_WEIGHT, Record, Records},
    sets::{self, show},
    signing::Body,
};

use crate::{
    client::Client,
    entry::{self, Domain, LINES, RESOURCE, ServiceRecord, View},
};

/// The host of the public API.
const HOST: &str = "domainservice.jdcloud-api.com";
/// The supported record types. The service also has types that are not DNS, such as `JNAME` and `EXPLICIT_URL`.
const TYPES: [&str; 8] = ["A", "AAAA", "CAA", "CNAME", "MX", "NS", "SRV", "TXT"];
/// The highest TTL, in seconds.
const MAX_TTL: u32 = 604_800;

/// An account of JD Cloud.
pub struct JdCloud(Client);

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(JdCloud::describe);

impl Provider for JdCloud {
    type Settings = EndpointSettings;

    fn describe() -> Caps {
        Caps {
            features: Features::LINES | Features::DISABLE | Features::WEIGHTS,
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
        let filter = (!is_international(zone)).then_some(("domainName", zone));
        HostedZone::handle(&self.hosted(host, filter)?, zone)
    }

    fn lines(&self, host: &dyn Host, zone: &str) -> Result<Vec<DnsLine>, Error> {
        let HostedZone { id, edition, .. } = HostedZone::of(self, host, zone)?;
        let what = format!("listing the lines of {zone}");
        let query = vec![("packId", edition.to_string()), ("viewId", "0".to_owned())];
        let tree = self.0.get(host, &what, &format!("/{id}/viewTree"), query)?;
        let mut views: Vec<View> = present(tree.data_list, Effect::Read, &what)?;
        let first = Page { number: 1, offset: 0 };
        let (path, all) = (format!("/{id}/UserView"), Some(("viewId", "0")));
        let own = self.0.page(host, &what, &path, all, first);
        views.extend(lines::custom(own.map(|(_, views)| views))?);
        let mut found = Vec::new();
        entry::flatten(views, &mut found);
        Ok(LINES.list(found))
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
        let set = sets::normalize(zone, wanted, &CAPS)?;
        entry::view(&set.key.line)?;
        let mut set = records::weighted(sets::respell(set, entry::read_back)?, 0..=100)?;
        if set.values.iter().all(is_plain) {
            set.values.iter_mut().for_each(|value| value.weight = None);
        }
        Ok(set)
    }

    fn normalize(&self, host: &dyn Host, zone: &str, wanted: Vec<RecordSet>) -> Each<RecordSet> {
        HostedZone::of(self, host, zone)?.normalize(self, wanted, MAX_TTL)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        records::apply(self, host, zone, changes)
    }
}

impl Records for JdCloud {
    const VAGUE_REFUSALS: bool = true;

    fn records(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
    ) -> Result<Vec<Record>, Error> {
        let filter = records::name_filter(zone, name)?.map(|name| ("search", name));
        let path = self.path(host, zone, "")?;
        let found = records::listed(zone, name, |what, page| {
            let (total, listed) = self.0.page(host, what, &path, filter, page)?;
            let record = |record: ServiceRecord| record.into_record(zone);
            Ok((total, listed.into_iter().map(record).collect()))
        })?;
        records::hide_weights(&found, &mut |set| Ok(!set.iter().all(|it| is_plain(&it.value))))
    }

    fn write(
        &self,
        host: &dyn Host,
        zone: &str,
        standing: Option<&Record>,
        set: &RecordSet,
        value: &RecordValue,
    ) -> Result<(), Failure> {
        let body = entry::written(zone, standing, set, value)?;
        let Some(record) = standing else {
            let what = format!("adding {} {}", show(set), value.content);
            let path = self.path(host, zone, "")?;
            self.0.write(host, &what, (Method::Post, &path), Some(&body))?;
            return records::pause_added(self, host, zone, set, value);
        };
        // Skip the update if this record is unchanged. That happens when a set gains or loses weights while this record
        // keeps the default weight.
        let weight = |value: &RecordValue| value.weight.unwrap_or(PLAIN_WEIGHT);
        let old = (&record.value.content, record.ttl, weight(&record.value));
        let mark = set.attribute(&value.content, RESOURCE);
        if old == (&value.content, set.ttl, weight(value))
            && mark.is_none_or(|it| it.is_met_by(record.attribute(RESOURCE).as_ref()))
        {
            return Ok(());
        }
        let what = format!("updating {} to {}", show(set), value.content);
        let path = self.path(host, zone, &format!("/{}", record.id))?;
        self.0.write(host, &what, (Method::Put, &path), Some(&body))?;
        Ok(())
    }

    fn switch(
        &self,
        host: &dyn Host,
        zone: &str,
        record: &Record,
        enabled: bool,
    ) -> Result<(), Failure> {
        let body = Body::default().with("action", if enabled { "enable" } else { "disable" });
        let what = format!("switching record {} of {}", record.id, record.key.name);
        let path = self.path(host, zone, &format!("/{}/status", record.id))?;
        Ok(self.0.write(host, &what, (Method::Put, &path), Some(&body))?)
    }

    fn delete(&self, host: &dyn Host, zone: &str, record: &Record) -> Result<(), Failure> {
        let what = format!("deleting record {} of {}", record.id, record.key.name);
        let path = self.path(host, zone, &format!("/{}", record.id))?;
        self.0.write(host, &what, (Method::Delete, &path), None)?;
        Ok(())
    }
}

impl JdCloud {
    fn hosted(
        &self,
        host: &dyn Host,
        filter: Option<(&str, &str)>,
    ) -> Result<Vec<HostedZone>, Error> {
        let what = "listing the zones";
        pages::all(what, |page| {
            let (total, listed) = self.0.page(host, what, "", filter, page)?;
            if let Some((_, zone)) = filter
                && let Some(why) = listed.iter().find_map(|it: &Domain| it.why_unserved(zone))
            {
                return Err(Error::Conflict(format!("the zone {zone} {why}")));
            }
            Ok((total, listed.into_iter().map(Domain::hosted).collect()))
        })
    }

    /// The path of a zone's records, followed by `rest`.
    fn path(&self, host: &dyn Host, zone: &str, rest: &str) -> Result<String, Error> {
        let id = HostedZone::of(self, host, zone)?.id;
        Ok(format!("/{id}/ResourceRecord{rest}"))
    }
}

/// Whether a value has the default weight. The service gives every address a weight, so a set with only default weights
/// counts as unweighted.
fn is_plain(value: &RecordValue) -> bool {
    value.weight == Some(PLAIN_WEIGHT)
}
