//! The DNS provider for DigitalOcean.

use portolan_plugin::{
    Endpoint, EndpointSettings, Host, RecordsProvider,
    http::{Method, encode},
    names::relative,
    sets::MAX_TTL,
    single::{DnsRecord, Failure, Page, Service, ZoneRef},
};

use crate::{
    client::{Client, PAGE},
    record::{self, TYPES, Written},
};

/// The host of the public API.
pub(crate) const HOST: &str = "api.digitalocean.com";

/// An account of DigitalOcean.
pub struct DigitalOcean(Client);

impl RecordsProvider for DigitalOcean {
    type Settings = EndpointSettings;

    fn new(settings: EndpointSettings) -> Result<Self, String> {
        let endpoint = Endpoint::of(settings.endpoint, HOST);
        Ok(Self(Client(endpoint.map_err(|error| error.text().to_owned())?)))
    }

    fn describe(&self) -> Service {
        Service {
            record_types: TYPES.map(String::from).into(),
            min_ttl: 30,
            // The service documents no maximum TTL.
            max_ttl: MAX_TTL,
            lines: Vec::new(),
            needs_default_line: false,
            settle_ms: 0,
            plain_txt: true,
            can_pause: false,
            weights: None,
        }
    }

    fn zones(&self, host: &dyn Host) -> Result<Vec<String>, Failure> {
        let (mut names, mut next) = (Vec::new(), Some(1));
        while let Some(page) = next {
            let domains = self.0.get(host, &format!("?page={page}&per_page={PAGE}"), |reply| {
                next = reply.has_next().then_some(page + 1);
                reply.domains
            })?;
            names.extend(domains.into_iter().map(|domain| domain.name));
        }
        Ok(names)
    }

    fn list(
        &self,
        host: &dyn Host,
        zone: &ZoneRef,
        name: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Page, Failure> {
        let filter = match name {
            // Do not filter by a wildcard name: the documentation does not say how the filter treats an asterisk.
            Some(name) if !name.starts_with('*') => format!("&name={}", encode(name)),
            _ => String::new(),
        };
        let page: u32 = cursor.and_then(|it| it.parse().ok()).unwrap_or(1);
        let path = format!("{}?page={page}&per_page={PAGE}{filter}", all_of(zone));
        self.0.get(host, &path, |reply| {
            let records = reply.domain_records.as_ref()?.iter();
            Some(Page {
                records: records.map(|record| record.seen(&zone.name)).collect(),
                next: reply.has_next().then(|| (page + 1).to_string()),
                total: Some(reply.meta?.total),
            })
        })
    }

    fn objection(record: &DnsRecord) -> Option<String> {
        record::write(&record.rtype, &record.name, record.ttl, &record.content).err()
    }

    fn add(&self, host: &dyn Host, zone: &ZoneRef, record: &DnsRecord) -> Result<(), Failure> {
        let body = written(zone, record)?;
        self.0.write(host, Method::Post, &all_of(zone), &body)
    }

    fn update(&self, host: &dyn Host, zone: &ZoneRef, record: &DnsRecord) -> Result<(), Failure> {
        let (path, body) = (one_of(zone, record), written(zone, record)?);
        self.0.write(host, Method::Put, &path, &body)
    }

    fn delete(&self, host: &dyn Host, zone: &ZoneRef, record: &DnsRecord) -> Result<(), Failure> {
        self.0.delete(host, &one_of(zone, record))
    }
}

fn all_of(zone: &ZoneRef) -> String {
    format!("/{}/records", encode(&zone.name))
}

fn one_of(zone: &ZoneRef, record: &DnsRecord) -> String {
    format!("{}/{}", all_of(zone), record.id)
}

fn written<'a>(zone: &ZoneRef, record: &'a DnsRecord) -> Result<Written<'a>, Failure> {
    let name = relative(&record.name, &zone.name);
    name.ok_or_else(|| format!("{} is not in the zone {}", record.name, zone.name))
        .and_then(|name| record::write(&record.rtype, name, record.ttl, &record.content))
        .map_err(Failure::Invalid)
}
