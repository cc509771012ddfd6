//! The DNS provider for Baidu AI Cloud.

use std::sync::LazyLock;

use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::{
    Each, Endpoint, EndpointSettings, Host, Provider,
    content::{through_plain, to_plain},
    dns::{
        Caps, Change, DnsLine, Error, Features, Outcome, RecordPage, RecordSet, RecordValue,
        ZonePage,
    },
    http::{Method, encode},
    lines,
    names::{is_international, relative_name},
    records::{self, Failure, HostedZone, Record, Records},
    sets::{self, show},
    signing::Body,
};

use crate::{
    client::Client,
    line,
    reply::{ENTERPRISE, Named, REMARK},
};

/// The host of the public API.
const HOST: &str = "dns.baidubce.com";
const TYPES: [&str; 7] = ["A", "AAAA", "CNAME", "MX", "NS", "SRV", "TXT"];
/// The highest TTL, in seconds. This value is a guess.
const MAX_TTL: u32 = 86_400;

/// An account of Baidu AI Cloud.
pub struct Baidu(Client);

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(Baidu::describe);

impl Provider for Baidu {
    type Settings = EndpointSettings;

    fn describe() -> Caps {
        Caps { features: Features::LINES | Features::DISABLE, ..Caps::of(TYPES) }
    }

    fn new(settings: EndpointSettings) -> Result<Self, Error> {
        Ok(Self(Client(Endpoint::of(settings.endpoint, HOST)?)))
    }

    fn zones(&self, host: &dyn Host, _: Option<&str>) -> Result<ZonePage, Error> {
        Ok(HostedZone::page(&self.hosted(host, None)?))
    }

    fn find_zone(&self, host: &dyn Host, zone: &str) -> Result<String, Error> {
        let filter = (!is_international(zone)).then_some(("name", zone));
        HostedZone::handle(&self.hosted(host, filter)?, zone)
    }

    fn lines(&self, host: &dyn Host, zone: &str) -> Result<Vec<DnsLine>, Error> {
        let has_provinces = HostedZone::of(self, host, zone)?.edition == ENTERPRISE;
        let what = "listing the line groups";
        let groups = self.0.list(host, what, "/customline", None, |it| it.line_list);
        let names = lines::custom(groups)?.into_iter().map(|group| group.name);
        Ok(line::all(has_provinces, names.collect()))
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
        sets::respell(set, through_plain)
    }

    fn normalize(&self, host: &dyn Host, zone: &str, wanted: Vec<RecordSet>) -> Each<RecordSet> {
        HostedZone::of(self, host, zone)?.normalize(self, wanted, MAX_TTL)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        records::apply(self, host, zone, changes)
    }
}

impl Records for Baidu {
    const VAGUE_REFUSALS: bool = true;

    fn records(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
    ) -> Result<Vec<Record>, Error> {
        let what = format!("reading the records of {}", name.unwrap_or(zone));
        let filter = records::name_filter(zone, name)?.map(|name| ("rr", name));
        let path = self.path(host, zone, None)?;
        let listed = self.0.list(host, &what, &path, filter, |it| it.records)?;
        let found = listed.into_iter().map(|record| record.into_record(zone));
        // Filter again, because the service's filter may also match parts of names.
        let is_asked = |record: &Record| name.is_none_or(|name| record.key.name == name);
        Ok(found.filter(is_asked).collect())
    }

    fn write(
        &self,
        host: &dyn Host,
        zone: &str,
        standing: Option<&Record>,
        set: &RecordSet,
        value: &RecordValue,
    ) -> Result<(), Failure> {
        let (key, content) = (&set.key, &value.content);
        let (preference, text) = to_plain(&key.rtype, content).map_err(Error::Invalid)?;
        let remark = set.attribute(content, REMARK).or_else(|| standing?.attribute(REMARK));
        let body = Body::default()
            .with("rr", relative_name(&key.name, zone)?)
            .with("type", &key.rtype)
            .with("value", &text)
            .with("ttl", &set.ttl)
            .with("priority", &preference)
            // Always send the description: it is undocumented whether an update without one keeps the old one.
            .with("description", &remark.map(AttributeValue::into_text));
        let (method, verb, body) = match standing {
            Some(_) => (Method::Put, "writing", body),
            None => (Method::Post, "adding", body.with("line", &line::to_service(&key.line))),
        };
        let what = format!("{verb} {} {content}", show(set));
        let path = self.path(host, zone, standing)?;
        self.0.write(host, &what, (method, &path), None, Some(&body))?;
        match standing {
            Some(_) => Ok(()),
            None => records::pause_added(self, host, zone, set, value),
        }
    }

    fn switch(
        &self,
        host: &dyn Host,
        zone: &str,
        record: &Record,
        enabled: bool,
    ) -> Result<(), Failure> {
        let action = Some(if enabled { "enable" } else { "disable" });
        let what = format!("switching record {} of {}", record.id, record.key.name);
        let path = self.path(host, zone, Some(record))?;
        let target = (Method::Put, path.as_str());
        Ok(self.0.write(host, &what, target, action, None)?)
    }

    fn delete(&self, host: &dyn Host, zone: &str, record: &Record) -> Result<(), Failure> {
        let what = format!("deleting record {} of {}", record.id, record.key.name);
        let path = self.path(host, zone, Some(record))?;
        let target = (Method::Delete, path.as_str());
        Ok(self.0.write(host, &what, target, None, None)?)
    }
}

impl Baidu {
    fn hosted(
        &self,
        host: &dyn Host,
        filter: Option<(&str, &str)>,
    ) -> Result<Vec<HostedZone>, Error> {
        let what = "listing the zones";
        let zones = self.0.list(host, what, "/zone", filter, |it| it.zones)?;
        Ok(zones.into_iter().map(Named::hosted).collect())
    }

    /// The path of a zone's records, or of one of them.
    fn path(&self, host: &dyn Host, zone: &str, record: Option<&Record>) -> Result<String, Error> {
        let zone = encode(&HostedZone::of(self, host, zone)?.id);
        Ok(match record {
            Some(record) => format!("/zone/{zone}/record/{}", encode(&record.id)),
            None => format!("/zone/{zone}/record"),
        })
    }
}
