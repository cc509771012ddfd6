//! The DNS provider for DNSPod.

use std::sync::LazyLock;

use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::{
    Each, Endpoint, EndpointSettings, Host, Provider,
    content::through_plain,
    dns::{
        Caps, Change, DnsLine, Error, Features, Outcome, RecordPage, RecordSet, RecordValue, Zone,
        ZonePage,
    },
    http::{Effect, present},
    names::relative_name,
    pages,
    records::{self, Failure, Record, Records},
    sets::{self, show},
};

use crate::{
    client::{Client, Parameters, Reply},
    entry::{self, Entry, RECORD_TYPES},
    line,
    package::{COMMON_MIN_TTL, MAX_TTL, min_ttl, min_ttl_among},
    weight,
};

/// The host of the public API.
pub(crate) const HOST: &str = "dnspod.tencentcloudapi.com";
/// The most records per page of DescribeRecordList, and domains per page of DescribeDomainList.
const PAGE: u64 = 3_000;
/// The maximum number of values in a set. It exceeds what any DNSPod package allows, so the service enforces the zone's
/// real limit.
const MAX_VALUES: u32 = 100;
/// The highest weight.
const MAX_WEIGHT: u32 = 100;
/// How long new records can be missing from lists, according to the documentation of DescribeRecordList.
const SETTLE_MS: u32 = 30_000;

/// An account of DNSPod.
pub struct Dnspod {
    client: Client,
}

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(Dnspod::describe);

impl Provider for Dnspod {
    type Settings = EndpointSettings;

    fn describe() -> Caps {
        Caps {
            features: Features::LINES
                | Features::WEIGHTS
                | Features::DISABLE
                | Features::NEEDS_DEFAULT_LINE,
            max_values: MAX_VALUES,
            settle_ms: SETTLE_MS,
            ..Caps::of(RECORD_TYPES)
        }
    }

    fn new(settings: EndpointSettings) -> Result<Self, Error> {
        let endpoint = Endpoint::of(settings.endpoint, HOST)?;
        Ok(Self { client: Client { endpoint } })
    }

    fn zones(&self, host: &dyn Host, cursor: Option<&str>) -> Result<ZonePage, Error> {
        let offset: u64 = pages::start(cursor, 0)?;
        let what = "listing the domains";
        let parameters =
            Parameters { offset: Some(offset), limit: Some(PAGE), ..Parameters::default() };
        let reply = self.ask(host, "DescribeDomainList", what, &parameters)?;
        let domains = present(reply.domain_list, Effect::Read, what)?;
        let total = reply.domain_count_info.and_then(|info| info.domain_total);
        let total = present(total, Effect::Read, what)?;
        let packages = self.packages(host)?;
        let next = offset + count(&domains);
        let zone = |domain: &Entry| {
            Some(Zone { name: domain.zone_name()?, min_ttl: min_ttl(&packages, domain) })
        };
        let zones: Option<Vec<Zone>> = domains.iter().map(zone).collect();
        Ok(ZonePage {
            zones: present(zones, Effect::Read, what)?,
            next: (next < total && !domains.is_empty()).then(|| next.to_string()),
        })
    }

    fn lines(&self, host: &dyn Host, zone: &str) -> Result<Vec<DnsLine>, Error> {
        let domain = self.domain(host, zone)?;
        let what = format!("listing the lines of {zone}");
        let parameters = Parameters {
            domain: Some(zone),
            domain_grade: domain.grade.as_deref(),
            ..Parameters::default()
        };
        let reply = self.ask(host, "DescribeRecordLineList", &what, &parameters)?;
        let mut lines = present(reply.line_list, Effect::Read, &what)?;
        // Line groups that the account has defined are lines, too.
        lines.extend(reply.line_group_list.unwrap_or_default());
        let line = |line: Entry| {
            let label = line.name?;
            Some(DnsLine { code: line::from_service(&line.line_id?, &label).to_owned(), label })
        };
        present(lines.into_iter().map(line).collect(), Effect::Read, &what)
    }

    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        _: Option<&str>,
    ) -> Result<RecordPage, Error> {
        // Fail for a paused zone only when the whole zone is read. Reads of a single name must keep working, so that
        // its records can be kept up to date for when the zone is resumed.
        if name.is_none() {
            self.check_status(host, zone)?;
        }
        records::read(self, host, zone, name)
    }

    /// Normalises a record set but leaves its TTL unchanged, because the TTL limits have to be fetched from the
    /// service.
    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        let set = sets::normalize(zone, wanted, &CAPS)?;
        for weight in set.values.iter().filter_map(|value| value.weight) {
            if !(1..=MAX_WEIGHT).contains(&weight) {
                return Err(Error::Invalid(format!(
                    "{}: the weight {weight} is not from 1 to {MAX_WEIGHT}",
                    show(&set)
                )));
            }
        }
        sets::respell(set, through_plain).map(weight::normal)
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

impl Records for Dnspod {
    fn records(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
    ) -> Result<Vec<Record>, Error> {
        let sub_domain = records::name_filter(zone, name)?;
        let mut records = records::listed(zone, name, |what, page| {
            let offset = page.offset as u64;
            let parameters = Parameters {
                domain: Some(zone),
                only_sub_domain: sub_domain,
                offset: Some(offset),
                limit: Some(PAGE),
                ..Parameters::default()
            };
            let reply = self.ask(host, "DescribeRecordList", what, &parameters)?;
            let arrived = present(reply.record_list, Effect::Read, what)?;
            let total = reply.record_count_info.and_then(|info| info.total_count);
            let total = match sub_domain {
                // With a name filter, treat a short page as the last one: it is undocumented whether the total counts
                // the name's records or the zone's.
                Some(_) if count(&arrived) < PAGE => offset + count(&arrived),
                _ => present(total, Effect::Read, what)?,
            };
            let records: Option<Vec<Record>> =
                arrived.into_iter().map(|entry| entry.into_record(zone)).collect();
            let total = usize::try_from(total).unwrap_or(usize::MAX);
            Ok((total, present(records, Effect::Read, what)?))
        })?;
        weight::read(&mut records);
        Ok(records)
    }

    /// Adds or updates a record. It sends all fields, because the service resets an omitted line, TTL or state to the
    /// default.
    fn write(
        &self,
        host: &dyn Host,
        zone: &str,
        standing: Option<&Record>,
        set: &RecordSet,
        value: &RecordValue,
    ) -> Result<(), Failure> {
        let (mx, written) = entry::write(&set.key.rtype, &value.content).map_err(Error::Invalid)?;
        let (line, line_id) = line::to_service(&set.key.line);
        let remark = set.attribute(&value.content, entry::REMARK).map(AttributeValue::into_text);
        let remark = remark.or_else(|| entry::remark(standing?));
        let mut parameters = Parameters {
            domain: Some(zone),
            record_id: standing.map(id).transpose()?,
            sub_domain: Some(relative_name(&set.key.name, zone)?),
            record_type: Some(&set.key.rtype),
            record_line: Some(line),
            record_line_id: line_id,
            value: Some(&written),
            mx: mx.map(u64::from),
            ttl: Some(set.ttl.into()),
            weight: value.weight.map(u64::from),
            status: Some(status(value.enabled)),
            remark: remark.as_deref(),
            ..Parameters::default()
        };
        let loses_weight =
            |record: &&Record| record.value.weight.is_some() && value.weight.is_none();
        match standing.filter(loses_weight) {
            None => {}
            Some(record) if weight::is_alone(set, value) => {
                // Skip an update that changes nothing: the service may refuse it, which would block the deletion of the
                // other values.
                let is_same = record.value.content == value.content && record.ttl == set.ttl;
                if is_same && record.value.weight == Some(weight::ALONE) {
                    return Ok(());
                }
                parameters.weight = Some(weight::ALONE.into());
            }
            Some(record) => {
                self.delete(host, zone, record)?;
                parameters.record_id = None;
                let added = self.put(host, set, value, parameters);
                return added
                    .map_err(|failure| failure.after("after its weighted record was deleted"));
            }
        }
        self.put(host, set, value, parameters)
    }

    fn switch(
        &self,
        host: &dyn Host,
        zone: &str,
        record: &Record,
        enabled: bool,
    ) -> Result<(), Failure> {
        let verb = if enabled { "enabling" } else { "disabling" };
        let parameters = Parameters { status: Some(status(enabled)), ..Parameters::default() };
        self.change(host, zone, "ModifyRecordStatus", verb, record, parameters)
    }

    fn delete(&self, host: &dyn Host, zone: &str, record: &Record) -> Result<(), Failure> {
        let parameters = Parameters::default();
        self.change(host, zone, "DeleteRecord", "deleting", record, parameters)
    }
}

impl Dnspod {
    /// Updates the record that the parameters name, or adds one.
    fn put(
        &self,
        host: &dyn Host,
        set: &RecordSet,
        value: &RecordValue,
        mut parameters: Parameters<'_>,
    ) -> Result<(), Failure> {
        let (action, what) = match parameters.record_id {
            None => ("CreateRecord", format!("adding {} {}", show(set), value.content)),
            Some(_) => ("ModifyRecord", format!("updating {} to {}", show(set), value.content)),
        };
        let send = |parameters: &Parameters<'_>| {
            self.client.call(host, action, Effect::Write, &what, parameters)
        };
        let reply = match send(&parameters) {
            // Retry without the remark, because DNSPod's international API may not know the parameter `Remark`.
            Err(Failure::Other(Error::Invalid(_))) if parameters.remark.is_some() => {
                parameters.remark = None;
                send(&parameters)?
            }
            reply => reply?,
        };
        present(reply.record_id, Effect::Write, &what)?;
        Ok(())
    }

    fn ask(
        &self,
        host: &dyn Host,
        action: &str,
        what: &str,
        parameters: &Parameters<'_>,
    ) -> Result<Reply, Error> {
        Ok(self.client.call(host, action, Effect::Read, what, parameters)?)
    }

    fn domain(&self, host: &dyn Host, zone: &str) -> Result<Entry, Error> {
        let what = format!("reading the zone {zone}");
        let parameters = Parameters { domain: Some(zone), ..Parameters::default() };
        let reply = self.ask(host, "DescribeDomain", &what, &parameters)?;
        present(reply.domain_info, Effect::Read, &what)
    }

    /// Fails if the zone is paused or blocked, because then none of its records are served.
    fn check_status(&self, host: &dyn Host, zone: &str) -> Result<(), Error> {
        let mut status = self.domain(host, zone)?.status.unwrap_or_default();
        status.make_ascii_uppercase();
        let (state, remedy) = match status.as_str() {
            "PAUSE" => ("paused", "enable it in the DNSPod console"),
            "SPAM" => ("blocked", "ask DNSPod's support"),
            _ => return Ok(()),
        };
        Err(Error::Conflict(format!(
            "the zone {zone} is {state} at DNSPod ({status}), so none of its names resolves; {remedy}"
        )))
    }

    /// The smallest TTL of the zone.
    fn min_ttl(&self, host: &dyn Host, zone: &str) -> Result<u32, Error> {
        let domain = self.domain(host, zone)?;
        if let Some(min_ttl) = min_ttl(&self.packages(host)?, &domain) {
            return Ok(min_ttl);
        }
        let parameters = Parameters { domain: Some(zone), ..Parameters::default() };
        let limits = self.limits(host, "DescribeDomainPurview", &parameters)?.purview_list;
        Ok(min_ttl_among(&limits.unwrap_or_default()).unwrap_or(COMMON_MIN_TTL))
    }

    /// Calls an action that returns limits. The reply is empty if the endpoint lacks the action or the account may not
    /// use it.
    fn limits(
        &self,
        host: &dyn Host,
        action: &str,
        parameters: &Parameters<'_>,
    ) -> Result<Reply, Error> {
        match self.ask(host, action, "reading the limits of packages", parameters) {
            Err(Error::Invalid(_) | Error::Unsupported(_) | Error::Auth(_)) => Ok(Reply::default()),
            result => result,
        }
    }

    /// Lists DNSPod's packages (subscription plans) with their limits.
    fn packages(&self, host: &dyn Host) -> Result<Vec<Entry>, Error> {
        let reply = self.limits(host, "DescribePackageDetail", &Parameters::default())?;
        Ok(reply.info.unwrap_or_default())
    }

    /// Makes a call about one existing record.
    fn change(
        &self,
        host: &dyn Host,
        zone: &str,
        action: &str,
        verb: &str,
        record: &Record,
        parameters: Parameters<'_>,
    ) -> Result<(), Failure> {
        let key = &record.key;
        let what = format!("{verb} record {} of {} {}", record.id, key.name, key.rtype);
        let parameters =
            Parameters { domain: Some(zone), record_id: Some(id(record)?), ..parameters };
        self.client.call(host, action, Effect::Write, &what, &parameters).map(drop)
    }
}

fn count(entries: &[Entry]) -> u64 {
    entries.len() as u64
}

fn status(enabled: bool) -> &'static str {
    if enabled { "ENABLE" } else { "DISABLE" }
}

fn id(record: &Record) -> Result<u64, Error> {
    record.id.parse().map_err(|_| Error::Invalid(format!("`{}` is not a record id", record.id)))
}
