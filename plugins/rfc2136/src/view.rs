//! One view of a DNS server, selected by a TSIG key: reads its records and sends updates to it.

use portolan_plugin::{
    Host,
    dns::{Error, RecordKey, RecordSet, RecordValue},
    http::Effect,
    message::{Request, Tsig, exchange, transfer},
    names::is_within,
    rdata::{code, decode, name_of},
};

use crate::{
    message::{AXFR, Answer, Record, Update, query},
    rcode::{self, NOERROR, NXDOMAIN},
    rdata,
};

/// One view of a DNS server: the server's address, and the TSIG key that selects the view.
#[derive(Debug)]
pub(crate) struct View {
    /// The code of the line that the view serves.
    pub(crate) line: String,
    pub(crate) server: String,
    pub(crate) tsig: Tsig,
}

/// A record set that exists on the server, with its raw data.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stood {
    pub(crate) set: RecordSet,
    pub(crate) code: u16,
    /// The RDATA of the set's records exactly as the server has it, including the case of host names. A prerequisite
    /// with another spelling may fail.
    pub(crate) data: Vec<Vec<u8>>,
}

/// Why a dynamic DNS update (RFC 2136) was not applied.
pub(crate) enum NotMade {
    /// A prerequisite is not met: the zone has changed.
    Unmet,
    /// The server refused something in the message, and applied none of it.
    Refused(Error),
    /// The DNS update failed for a reason unrelated to its content. Any other update would fail too.
    Failed(Error),
}

impl View {
    /// Whether the server answers authoritatively for the zone when it is queried with this view's TSIG key.
    pub(crate) fn has(&self, host: &dyn Host, zone: &str) -> Result<bool, Error> {
        let what = format!("asking for the SOA of {zone}");
        let answer = self.ask(host, zone, &what, query(zone, rdata::SOA), Effect::Read)?;
        Ok(answer.rcode == NOERROR && answer.authoritative)
    }

    /// Reads the whole zone.
    pub(crate) fn zone(&self, host: &dyn Host, zone: &str) -> Result<Vec<Stood>, Error> {
        let what = format!("reading the zone {zone} (AXFR)");
        let message = query(zone, AXFR).ok_or_else(|| no_name(&what))?;
        let messages = transfer(host, &self.request(message))
            .map_err(|error| self.zone_or_key(host, zone, error))?;
        let mut records = Vec::new();
        for message in &messages {
            let answer = Answer::parse(message).ok_or_else(|| garbled(&what, Effect::Read))?;
            if answer.rcode != NOERROR {
                return Err(rcode::error(&what, answer.rcode, Effect::Read));
            }
            records.extend(answer.records);
        }
        // Compare the serial and timers of the opening and closing SOA. The names in the SOA are skipped, because each
        // message can compress them differently.
        let numbers = |record: Option<&Record>| {
            record.and_then(|record| record.data.last_chunk::<20>().copied())
        };
        if numbers(records.first()) != numbers(records.last()) {
            return Err(Error::Transient(format!("{what}: it changed while it was read")));
        }
        records.retain(|record| is_within(&record.name, zone));
        // Sort the records: servers usually send a set's records together, but no standard requires it.
        records.sort_by(|one, other| (&one.name, one.code).cmp(&(&other.name, other.code)));
        let same_set =
            |one: &Record, other: &Record| one.name == other.name && one.code == other.code;
        let sets = records.chunk_by(same_set);
        Ok(sets.filter_map(|records| self.stood(records)).collect())
    }

    /// Reads the sets of one name and these types, with one query per type, because not all servers
    /// answer queries for all types at once.
    ///
    /// Queries alone are not reliable: an answer may come from a wildcard, and names below a delegation get no answer.
    /// So the result is verified with a DNS UPDATE that has only prerequisites and changes nothing. If doubt remains,
    /// the whole zone is transferred.
    pub(crate) fn name(
        &self,
        host: &dyn Host,
        zone: &str,
        name: &str,
        types: &[&str],
    ) -> Result<Vec<Stood>, Error> {
        match self.plainly(host, zone, name, types)? {
            Some(stood) => Ok(stood),
            None => {
                let mut stood = self.zone(host, zone)?;
                stood.retain(|stood| {
                    let key = &stood.set.key;
                    key.name == name && types.contains(&key.rtype.as_str())
                });
                Ok(stood)
            }
        }
    }

    /// Reads the record sets at a name with ordinary DNS queries, not a zone transfer. Returns `None` if the answers
    /// might miss some of the name's records.
    fn plainly(
        &self,
        host: &dyn Host,
        zone: &str,
        name: &str,
        types: &[&str],
    ) -> Result<Option<Vec<Stood>>, Error> {
        let mut found = Vec::new();
        for rtype in types {
            let Some(code) = code(rtype) else {
                continue;
            };
            let what = format!("asking for {name} {rtype}");
            let mut answer = self.ask(host, zone, &what, query(name, code), Effect::Read)?;
            if !answer.authoritative || ![NOERROR, NXDOMAIN].contains(&answer.rcode) {
                return Ok(None);
            }
            // NXDOMAIN applies to this name only if the answer is empty. After a CNAME, it describes the CNAME's
            // target.
            if answer.rcode == NXDOMAIN && answer.records.is_empty() {
                return Ok(Some(Vec::new()));
            }
            answer.records.retain(|record| record.name == name && record.code == code);
            if !answer.records.is_empty() {
                found.push(answer.records);
            }
        }
        if found.is_empty() {
            return Ok(Some(Vec::new()));
        }
        let mut test = Update::of(zone);
        for record in found.iter().filter_map(|records| records.first()) {
            test.require_some(name, record.code);
        }
        let what = format!("asking whether {name} stands in {zone}");
        let answer = self.ask(host, zone, &what, test.finish(), Effect::Read)?;
        let stood = found.iter().filter_map(|records| self.stood(records));
        Ok((answer.rcode == NOERROR).then(|| stood.collect()))
    }

    /// Sends a DNS UPDATE message for the zone.
    pub(crate) fn update(
        &self,
        host: &dyn Host,
        zone: &str,
        message: Vec<u8>,
    ) -> Result<(), NotMade> {
        let what = format!("changing the zone {zone}");
        let answer = self.ask(host, zone, &what, Some(message), Effect::Write);
        let answer = answer.map_err(NotMade::Failed)?;
        match answer.rcode {
            NOERROR => Ok(()),
            rcode if rcode::is_unmet(rcode) => Err(NotMade::Unmet),
            rcode => {
                let error = rcode::error(&what, rcode, Effect::Write);
                Err(if rcode::is_about_content(rcode) {
                    NotMade::Refused(error)
                } else {
                    NotMade::Failed(error)
                })
            }
        }
    }

    /// Whether the DNS server accepts dynamic updates signed with this key. This is tested with an update that changes
    /// nothing.
    pub(crate) fn takes_updates(&self, host: &dyn Host, zone: &str) -> bool {
        let what = format!("asking whether {zone} can be changed");
        let nothing = Update::of(zone).finish();
        let answer = self.ask(host, zone, &what, nothing, Effect::Read);
        answer.is_ok_and(|answer| answer.rcode == NOERROR)
    }

    fn ask(
        &self,
        host: &dyn Host,
        zone: &str,
        what: &str,
        message: Option<Vec<u8>>,
        effect: Effect,
    ) -> Result<Answer, Error> {
        let message = message.ok_or_else(|| no_name(what))?;
        let answer = exchange(host, &self.request(message), effect)
            .map_err(|error| self.zone_or_key(host, zone, error))?;
        Answer::parse(&answer).ok_or_else(|| garbled(what, effect))
    }

    /// Determines whether an unsigned refusal means a missing zone or a bad key. Some servers look up the zone before
    /// they check the key, and others refuse an unknown key without saying so. If an unsigned query finds the zone, the
    /// key is at fault.
    fn zone_or_key(&self, host: &dyn Host, zone: &str, error: Error) -> Error {
        let Error::NotFound(text) = error else {
            return error;
        };
        let has_zone = query(zone, rdata::SOA).is_some_and(|message| {
            let unsigned = Request { tsig: None, ..self.request(message) };
            let answer = exchange(host, &unsigned, Effect::Read);
            let answer = answer.ok().and_then(|answer| Answer::parse(&answer));
            answer.is_some_and(|answer| answer.rcode == NOERROR && answer.authoritative)
        });
        if has_zone {
            let key = &self.tsig.key_name;
            Error::Auth(format!(
                "{text}; it has the zone, so it does not accept the key `{key}` or lets it do nothing here"
            ))
        } else {
            Error::NotFound(text)
        }
    }

    fn request(&self, message: Vec<u8>) -> Request {
        Request { server: self.server.clone(), message, tsig: Some(self.tsig.clone()) }
    }

    /// Combines records of one name and type into a record set. `None` if the plugin does not manage that type, or
    /// could not write the records back.
    fn stood(&self, records: &[Record]) -> Option<Stood> {
        let first = records.first()?;
        let rtype = name_of(first.code)?;
        let value = |record: &Record| {
            let content = decode(&rtype, &record.data)?;
            Some(RecordValue::new(content))
        };
        let key = RecordKey::new(first.name.clone(), rtype.to_string(), &self.line);
        let ttl = records.iter().map(|record| record.ttl).min()?;
        let values = records.iter().map(value).collect::<Option<_>>()?;
        Some(Stood {
            set: RecordSet::new(key, ttl, values),
            code: first.code,
            data: records.iter().map(|record| record.data.clone()).collect(),
        })
    }
}

fn no_name(what: &str) -> Error {
    Error::Invalid(format!("{what}: the name is malformed or too long"))
}

fn garbled(what: &str, effect: Effect) -> Error {
    effect.lost(format!("{what}: the answer is malformed"))
}
