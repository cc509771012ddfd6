//! The DNS provider for servers that take dynamic updates.

use std::sync::OnceLock;

use portolan_plugin::{
    Each, Host, Provider,
    content::all::canonical,
    dns::{Caps, Change, DnsLine, Error, Features, Outcome, RecordPage, RecordSet, Zone, ZonePage},
    names::is_within,
    rdata::{as_written, encode, name},
    sets::{DEFAULT_LINE, MAX_TTL, normalize_with, show},
};

use crate::{
    apply::{Apply, Numbered},
    rdata::record_types,
    settings::Settings,
    view::View,
};

/// The maximum number of values in a set. One update message can hold the old and the new values of any address set of
/// this size.
const MAX_VALUES: u32 = 1_000;
/// The maximum size of one set's records in octets, so that one update message can hold both the old and the new
/// records.
const MAX_DATA: usize = 30_000;
/// The size in bytes of a record in a DNS message, not counting its data.
const RECORD: usize = 16;

/// The DNS provider for a server that accepts dynamic updates (RFC 2136), with one view for each ISP line.
#[derive(Debug)]
pub struct Rfc2136 {
    zones: Vec<String>,
    /// The server's views, one for each line. The view of the line `default` comes first.
    views: Vec<View>,
    /// The provider's capabilities, built once rather than for each record set.
    caps: OnceLock<Caps>,
}

impl Provider for Rfc2136 {
    type Settings = Settings;

    fn describe() -> Caps {
        Caps {
            // The feature `atomic-zone` is omitted, because a refused update is resent in parts.
            features: Features::LINES | Features::ATOMIC_RRSET,
            max_values: MAX_VALUES,
            // Keep calls small: in a large zone, PowerDNS can take longer than a call's deadline for 1,000 changes.
            changes_per_call: 250,
            ..Caps::of(record_types())
        }
    }

    fn new(settings: Settings) -> Result<Self, Error> {
        Ok(Self { zones: settings.zones(), views: settings.views()?, caps: OnceLock::new() })
    }

    fn caps(&self) -> Caps {
        match self.views.as_slice() {
            [_] => Caps { features: Features::ATOMIC_RRSET, ..Self::describe() },
            _ => Self::describe(),
        }
    }

    fn zones(&self, host: &dyn Host, _: Option<&str>) -> Result<ZonePage, Error> {
        let mut zones = Vec::new();
        for name in &self.zones {
            if self.view(DEFAULT_LINE)?.has(host, name)? {
                zones.push(Zone { name: name.clone(), min_ttl: None });
            }
        }
        Ok(ZonePage { zones, next: None })
    }

    fn lines(&self, _: &dyn Host, _: &str) -> Result<Vec<DnsLine>, Error> {
        let line = |view: &View| DnsLine {
            code: view.line.clone(),
            label: format!("View of the key {}", view.tsig.key_name),
        };
        Ok(self.views.iter().map(line).collect())
    }

    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        _: Option<&str>,
    ) -> Result<RecordPage, Error> {
        let mut sets = Vec::new();
        for view in &self.views {
            // Transfer the whole zone even for one name. Not all servers answer ANY queries, and one query per type
            // would usually cost more than the transfer.
            let stood = view.zone(host, zone)?;
            let read = stood.into_iter().map(|stood| stood.set);
            sets.extend(read.filter(|set| name.is_none_or(|name| set.key.name == name)));
        }
        Ok(RecordPage::whole(sets))
    }

    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        let wanted = wanted.with_ttl_in(0..=MAX_TTL);
        let set = normalize_with(zone, wanted, self.caps.get_or_init(|| self.caps()), canonical)?;
        self.view(&set.key.line)?;
        let invalid = |reason: &str| Err(Error::Invalid(format!("{}: {reason}", show(&set))));
        if name::encode(&set.key.name).is_none() {
            return invalid("the name is malformed or too long");
        }
        if set.key.rtype == "CNAME" && set.key.name == zone {
            return invalid("a CNAME stands alone, and a zone's own name always has other records");
        }
        let mut octets = 0;
        for value in &set.values {
            match encode(&set.key.rtype, &value.content, &as_written) {
                Ok(data) => octets += data.len() + RECORD,
                Err(reason) => return invalid(&reason),
            }
        }
        if octets > MAX_DATA {
            return invalid(&format!("it takes {octets} octets and may take {MAX_DATA}"));
        }
        Ok(set)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        let mut results: Vec<Result<Outcome, Error>> = vec![Ok(Outcome::Already); changes.len()];
        let mut changes: Vec<Change> = changes;
        for (change, result) in changes.iter_mut().zip(&mut results) {
            match self.checked(zone, change.clone()) {
                Ok(checked) => *change = checked,
                Err(error) => *result = Err(error),
            }
        }
        let (mut unread, mut views) = (Vec::new(), 0);
        for view in &self.views {
            let is_mine = |(index, change): &(usize, &Change)| {
                results[*index].is_ok() && change.key.line == view.line
            };
            let mine: Vec<Numbered> = changes.iter().enumerate().filter(is_mine).collect();
            if mine.is_empty() {
                continue;
            }
            views += 1;
            match (Apply { host, view, zone }).all(&mine) {
                Ok(settled) => {
                    for (index, result) in settled {
                        results[index] = result;
                    }
                }
                Err(error) => {
                    for (index, _) in mine {
                        results[index] = Err(error.clone());
                    }
                    unread.push(error);
                }
            }
        }
        // Fail the whole call only if every view (the server's copy of the zone for one ISP line) failed, because such
        // an error tells the caller that nothing was changed.
        match unread.pop() {
            Some(error) if unread.len() + 1 == views => Err(error),
            _ => Ok(results),
        }
    }
}

impl Rfc2136 {
    fn view(&self, line: &str) -> Result<&View, Error> {
        let view = self.views.iter().find(|view| view.line == line);
        view.ok_or_else(|| {
            Error::Invalid(format!(
                "the settings have no view for the line `{line}`: name its key in `views`"
            ))
        })
    }

    /// Checks a change, as far as possible without asking the server.
    fn checked(&self, zone: &str, change: Change) -> Result<Change, Error> {
        let key = &change.key;
        if !is_within(&key.name, zone) || name::encode(&key.name).is_none() {
            return Err(Error::Invalid(format!(
                "{} {}: the name is not in the zone {zone}",
                key.name, key.rtype
            )));
        }
        self.view(&key.line)?;
        change.normalized(|set| self.normal(zone, set))
    }
}
