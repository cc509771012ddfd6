//! The DNS provider for Alibaba Cloud DNS.

use std::sync::LazyLock;

use portolan_plugin::Level;
use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::{
    Each, Endpoint, EndpointSettings, Host, Provider,
    content::to_plain,
    dns::{
        Caps, Change, DnsLine, Error, Features, Outcome, RecordKey, RecordPage, RecordSet,
        RecordValue, Zone, ZonePage,
    },
    http::{Effect, present},
    names::{relative_name, without_dot},
    pages,
    records::{self, Failure, PLAIN_WEIGHT, Record, Records, takes_weight},
    sets::{self, show},
};

use crate::{
    client::{Client, Domain, Line},
    line::LINES,
    record::{RECORD_TYPES, REMARK, ServiceRecord, read_back},
    weights,
};

/// The host of the public API.
pub(crate) const HOST: &str = "alidns.aliyuncs.com";
/// The most records per page of DescribeDomainRecords.
const ZONE_PAGE: usize = 500;
/// The most records per page of DescribeSubDomainRecords that every version of the documentation allows.
const NAME_PAGE: usize = 100;
/// The parameter of DescribeSubDomainRecords that carries the domain name.
const SUBDOMAIN: &str = "SubDomain";

/// The most domains per page of DescribeDomains.
const DOMAIN_PAGE: usize = 100;
/// The most records of one name, type and line, according to the text of `QuotaExceeded.Record`.
const MAX_VALUES: u32 = 90;
/// The highest TTL of any edition, in seconds.
const MAX_TTL: u32 = 86_400;

/// An account of Alibaba Cloud DNS.
pub struct AliDns {
    client: Client,
}

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(AliDns::describe);

impl Provider for AliDns {
    type Settings = EndpointSettings;

    fn describe() -> Caps {
        Caps {
            features: Features::LINES | Features::DISABLE | Features::WEIGHTS,
            max_values: MAX_VALUES,
            ..Caps::of(RECORD_TYPES)
        }
    }

    fn new(settings: EndpointSettings) -> Result<Self, Error> {
        let endpoint = Endpoint::of(settings.endpoint, HOST)?;
        Ok(Self { client: Client { endpoint } })
    }

    fn zones(&self, host: &dyn Host, cursor: Option<&str>) -> Result<ZonePage, Error> {
        let page: usize = pages::start(cursor, 1)?;
        let parameters =
            vec![("PageNumber", page.to_string()), ("PageSize", DOMAIN_PAGE.to_string())];
        let what = "listing the domains";
        let reply = self.client.call(host, "DescribeDomains", Effect::Read, what, parameters)?;
        let domains = present(reply.domains, Effect::Read, what)?.list;
        let total = present(reply.total_count, Effect::Read, what)?;
        let more = page * DOMAIN_PAGE < total && !domains.is_empty();
        let zone = |domain: Domain| {
            let a_labels = domain.puny_code.filter(|name| !name.is_empty());
            Zone { name: without_dot(&a_labels.unwrap_or(domain.domain_name)), min_ttl: None }
        };
        Ok(ZonePage {
            zones: domains.into_iter().map(zone).collect(),
            next: more.then(|| (page + 1).to_string()),
        })
    }

    fn lines(&self, host: &dyn Host, zone: &str) -> Result<Vec<DnsLine>, Error> {
        let what = format!("listing the lines of {zone}");
        let parameters = vec![("DomainName", zone.to_owned()), ("Lang", "en".to_owned())];
        let reply =
            self.client.call(host, "DescribeSupportLines", Effect::Read, &what, parameters)?;
        let lines = present(reply.record_lines, Effect::Read, &what)?.list;
        let line = |line: Line| DnsLine {
            code: LINES.ours(&line.line_code).to_owned(),
            label: line.line_display_name.unwrap_or(line.line_code),
        };
        Ok(lines.into_iter().map(line).collect())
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

    /// Normalises a record set but leaves its TTL unchanged, because the TTL limits have to be fetched from the
    /// service.
    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        let set = sets::normalize(zone, wanted, &CAPS)?;
        weights::normal(sets::respell(set, read_back)?)
    }

    fn normalize(&self, host: &dyn Host, zone: &str, wanted: Vec<RecordSet>) -> Each<RecordSet> {
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let min_ttl = self.min_ttl(host, zone)?;
        let normal = |set: RecordSet| self.normal(zone, set.with_ttl_in(min_ttl..=MAX_TTL));
        Ok(wanted.into_iter().map(normal).collect())
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        records::apply(self, host, zone, changes)
    }
}

impl Records for AliDns {
    fn records(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
    ) -> Result<Vec<Record>, Error> {
        let listed = self.listed(host, zone, name, false)?;
        records::hide_weights(&listed, &mut |set| {
            Ok(weights::matter(set.iter().map(|it| &it.value)))
        })
    }

    fn write(
        &self,
        host: &dyn Host,
        zone: &str,
        standing: Option<&Record>,
        set: &RecordSet,
        value: &RecordValue,
    ) -> Result<(), Failure> {
        // Write the content before the weight, so that raising the weight cannot start serving the old content. Skip
        // the update if nothing changes, because the service rejects such updates.
        if standing.is_none_or(|it| it.value.content != value.content || it.ttl != set.ttl) {
            self.put(host, zone, standing, set, value)?;
        } else if let Some((record, remark)) = standing.zip(new_remark(standing, set, value)) {
            self.set_remark(host, &record.id, remark)?;
        }
        // Change the record's weight here only if it is 0 although the record should be served. `finish` sets all other
        // weights once all records exist.
        let Some(record) = standing.filter(|it| it.value.weight == Some(0) && value.enabled) else {
            return Ok(());
        };
        let answered = match self.set_weight(host, record, PLAIN_WEIGHT) {
            // The service refused the weight: the account lacks the permission, or the record cannot have a weight now.
            // Delete and recreate the record instead, which gives it the weight 1.
            Err(Failure::Other(Error::Auth(_) | Error::Invalid(_))) => self
                .delete(host, zone, record)
                .and_then(|()| self.put(host, zone, None, set, value)),
            result => result,
        };
        answered.map_err(|failure| failure.after("while replacing the weight 0"))
    }

    /// Sets the weights of a record set after its records are written. This is needed because new records get the
    /// default weight, and a record that was the only one in its set may have kept an old weight.
    fn finish(&self, host: &dyn Host, zone: &str, set: &RecordSet) -> Result<(), Failure> {
        let RecordKey { name, rtype, line, .. } = &set.key;
        if !takes_weight(rtype) || set.values.iter().filter(|it| it.enabled).count() < 2 {
            return Ok(());
        }
        let is_weighted = set.values.iter().any(|it| it.weight.is_some());
        let listed = self.listed(host, zone, Some(name), is_weighted)?;
        let mut served = records::of_key(&listed, &set.key);
        served.retain(|it| it.value.enabled);

        if is_weighted && served.iter().any(|it| it.value.weight.is_none()) {
            let parameters = vec![
                ("DomainName", zone.to_owned()),
                ("SubDomain", format!("{}.{zone}", relative_name(name, zone)?)),
                ("Type", rtype.clone()),
                ("Line", LINES.theirs(line).to_owned()),
                ("Open", "true".to_owned()),
            ];
            let what = format!("switching on the weights of {}", show(set));
            self.client.call(host, "SetDNSSLBStatus", Effect::Write, &what, parameters)?;
        }
        for record in served {
            let wanted = set.values.iter().find(|it| it.content == record.value.content);
            let wanted = wanted.and_then(|it| it.weight);
            if let Some(weight) = wanted.or(record.value.weight.map(|_| PLAIN_WEIGHT))
                && record.value.weight != Some(weight)
            {
                self.set_weight(host, record, weight)?;
            }
        }
        Ok(())
    }

    fn switch(
        &self,
        host: &dyn Host,
        _: &str,
        record: &Record,
        enabled: bool,
    ) -> Result<(), Failure> {
        self.set_status(host, &record.key, &record.id, enabled)
    }

    fn delete(&self, host: &dyn Host, _: &str, record: &Record) -> Result<(), Failure> {
        let Record { id, key, .. } = record;
        let what = format!("deleting record {id} of {} {}", key.name, key.rtype);
        let parameters = vec![("RecordId", id.clone())];
        self.client.call(host, "DeleteDomainRecord", Effect::Write, &what, parameters).map(drop)
    }
}

/// The remark to write for a value. `None` if no remark is desired or the record already has it.
fn new_remark(standing: Option<&Record>, set: &RecordSet, value: &RecordValue) -> Option<String> {
    let has = standing.and_then(|it| it.attribute(REMARK)).map(AttributeValue::into_text);
    let wanted = set.attribute(&value.content, REMARK)?.into_text();
    (wanted != has.unwrap_or_default()).then_some(wanted)
}

impl AliDns {
    /// Lists DNS records with their weights. Alibaba has a switch that enables weighting for each record set. With
    /// `needs_switch`, a record has a weight only if that switch is on. Without it, one API request may be saved, but
    /// default weights may appear even where the switch is off.
    fn listed(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        needs_switch: bool,
    ) -> Result<Vec<Record>, Error> {
        let Some(rr) = records::name_filter(zone, name)? else {
            return self.pages(host, zone, name, None);
        };
        let exact = self.pages(host, zone, name, Some((SUBDOMAIN, &format!("{rr}.{zone}"))))?;
        if !needs_switch
            && exact.iter().all(|it| it.value.weight.is_none_or(|it| it == PLAIN_WEIGHT))
        {
            return Ok(exact);
        }
        // Search the zone for the name with DescribeDomainRecords, because only that call says whether weighting is
        // enabled. How the search treats `@` and `*` is undocumented. So compare its number of records with that of the
        // exact lookup, and list the whole zone if they differ.
        let found = self.pages(host, zone, name, Some(("RRKeyWord", rr)))?;
        if found.len() == exact.len() { Ok(found) } else { self.pages(host, zone, name, None) }
    }

    fn pages(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        filter: Option<(&'static str, &str)>,
    ) -> Result<Vec<Record>, Error> {
        let (action, page_size) = match filter {
            Some((SUBDOMAIN, _)) => ("DescribeSubDomainRecords", NAME_PAGE),
            _ => ("DescribeDomainRecords", ZONE_PAGE),
        };
        records::listed(zone, name, |what, page| {
            let mut parameters = vec![
                ("DomainName", zone.to_owned()),
                ("PageNumber", page.number.to_string()),
                ("PageSize", page_size.to_string()),
            ];
            parameters.extend(filter.map(|(parameter, value)| (parameter, value.to_owned())));
            let reply = self.client.call(host, action, Effect::Read, what, parameters)?;
            let total = present(reply.total_count, Effect::Read, what)?;
            let arrived = present(reply.domain_records, Effect::Read, what)?.list;
            let record = |record: ServiceRecord| record.into_record(zone);
            Ok((total, arrived.into_iter().map(record).collect()))
        })
    }

    /// Adds or updates a record. Line and TTL are always sent: the service resets them to its defaults if they
    /// are left out.
    fn put(
        &self,
        host: &dyn Host,
        zone: &str,
        standing: Option<&Record>,
        set: &RecordSet,
        value: &RecordValue,
    ) -> Result<(), Failure> {
        let RecordKey { name, rtype, line, .. } = &set.key;
        let content = &value.content;
        let (preference, written) = to_plain(rtype, content).map_err(Error::Invalid)?;
        let mut parameters = vec![
            ("RR", relative_name(name, zone)?.to_owned()),
            ("Type", rtype.clone()),
            ("Value", written),
            ("TTL", set.ttl.to_string()),
            ("Line", LINES.theirs(line).to_owned()),
        ];
        parameters.extend(preference.map(|preference| ("Priority", preference.to_string())));
        let (action, what) = match standing {
            None => {
                parameters.push(("DomainName", zone.to_owned()));
                ("AddDomainRecord", format!("adding {} {content}", show(set)))
            }
            Some(record) => {
                parameters.push(("RecordId", record.id.clone()));
                let what = format!("updating {} to {content}", show(set));
                ("UpdateDomainRecord", what)
            }
        };
        let reply = self.client.call(host, action, Effect::Write, &what, parameters)?;
        let id = present(reply.record_id, Effect::Write, &what)?;
        if standing.is_none() && !value.enabled {
            self.set_status(host, &set.key, &id, false)
                .map_err(|failure| failure.after("after it was added"))?;
        }
        match new_remark(standing, set, value).map(|it| self.set_remark(host, &id, it)) {
            // Only log a refused remark, so that a key without permission to write remarks can still fail over.
            Some(Err(Failure::Other(Error::Auth(reason) | Error::Invalid(reason)))) => {
                host.log(
                    Level::Warn,
                    "a record lacks its remark",
                    &[("name", name), ("reason", &reason)],
                );
                Ok(())
            }
            result => {
                result.unwrap_or(Ok(())).map_err(|failure| failure.after("after it was written"))
            }
        }
    }

    fn set_remark(&self, host: &dyn Host, id: &str, remark: String) -> Result<(), Failure> {
        let what = format!("setting the remark of record {id}");
        let parameters = vec![("RecordId", id.to_owned()), ("Remark", remark)];
        self.client
            .call(host, "UpdateDomainRecordRemark", Effect::Write, &what, parameters)
            .map(drop)
    }

    fn set_weight(&self, host: &dyn Host, record: &Record, weight: u32) -> Result<(), Failure> {
        let what = format!("setting the weight of record {}", record.id);
        let parameters = vec![("RecordId", record.id.clone()), ("Weight", weight.to_string())];
        self.client.call(host, "UpdateDNSSLBWeight", Effect::Write, &what, parameters).map(drop)
    }

    /// The smallest TTL that the zone's edition (its pricing plan at Alibaba Cloud) allows.
    fn min_ttl(&self, host: &dyn Host, zone: &str) -> Result<u32, Error> {
        let what = format!("reading the limits of {zone}");
        let parameters =
            vec![("DomainName", zone.to_owned()), ("NeedDetailAttributes", "true".to_owned())];
        let info = self.client.call(host, "DescribeDomainInfo", Effect::Read, &what, parameters)?;
        // Not every reply has `MinTtl`, so fall back to the edition's known minimum.
        let of_edition = match info.version_code.as_str() {
            "mianfei" | "version_personal" => 600,
            _ => 1,
        };
        Ok(info.min_ttl.unwrap_or(of_edition).clamp(1, MAX_TTL))
    }

    fn set_status(
        &self,
        host: &dyn Host,
        key: &RecordKey,
        id: &str,
        enabled: bool,
    ) -> Result<(), Failure> {
        let (status, verb) =
            if enabled { ("Enable", "enabling") } else { ("Disable", "disabling") };
        let what = format!("{verb} record {id} of {} {}", key.name, key.rtype);
        let parameters = vec![("RecordId", id.to_owned()), ("Status", status.to_owned())];
        self.client.call(host, "SetDomainRecordStatus", Effect::Write, &what, parameters).map(drop)
    }
}
