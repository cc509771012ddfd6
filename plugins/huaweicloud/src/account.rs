//! The API calls that this plugin makes.

use portolan_plugin::{
    Host,
    dns::{DnsLine, Error, RecordKey, RecordSet},
    http::{Effect, Method, present},
    names::{is_international, with_dot},
    pages,
    sets::show,
};

use crate::{
    client::{Body, Call, Client, Entry, Failure, Reply},
    line,
    set::{self, Set},
    zones,
};

/// The most zones or record sets per page.
pub(crate) const PAGE: usize = 500;
/// The most lines per page, if only their ids and names are requested.
const LINE_PAGE: usize = 1_000;

/// A zone's name and the id by which API calls refer to it.
pub(crate) struct Zone {
    pub(crate) name: String,
    id: String,
}

/// An account's API client, together with the plugin host that sends its requests.
#[derive(Clone, Copy)]
pub(crate) struct Account<'a> {
    pub(crate) client: &'a Client,
    pub(crate) host: &'a dyn Host,
}

impl Account<'_> {
    /// The zone of this name.
    pub(crate) fn zone(&self, name: &str) -> Result<Zone, Error> {
        let id = match self.host.zone_handle() {
            Some(id) => id.to_owned(),
            None => zones::find(*self, name)?.id,
        };
        Ok(Zone { name: name.to_owned(), id })
    }

    /// All sets of the zone or of one name, of any type and state.
    pub(crate) fn sets(&self, zone: &Zone, name: Option<&str>) -> Result<Vec<Set>, Error> {
        let what = format!("reading the record sets of {}", name.unwrap_or(zone.name.as_str()));
        let mut sets: Vec<Set> = pages::all(&what, |page| {
            let mut query = vec![("zone_id", zone.id.clone())];
            // Do not filter by an internationalised name: if the service spells it differently, its sets would look
            // deleted.
            if let Some(name) = name.filter(|name| !is_international(name)) {
                query.push(("name", with_dot(name)));
                query.push(("search_mode", "equal".to_owned()));
            }
            let reply = self.page(&["v2.1", "recordsets"], query, PAGE, page.offset, &what)?;
            let total = present(reply.metadata, Effect::Read, &what)?.total_count;
            Ok((total, present(reply.recordsets, Effect::Read, &what)?))
        })?;
        if let Some(name) = name {
            sets.retain(|set| set.key().name == name);
        }
        Ok(sets)
    }

    /// Reads all pages of a list of lines. `list` is `system-lines` or `customlines`.
    pub(crate) fn lines<'b>(
        &self,
        list: &'b str,
        query: Vec<(&'b str, String)>,
        what: &'b str,
    ) -> Result<Vec<DnsLine>, Error> {
        let mut lines: Vec<DnsLine> = Vec::new();
        loop {
            let reply = self.page(&["v2.1", list], query.clone(), LINE_PAGE, lines.len(), what)?;
            let total = present(reply.metadata, Effect::Read, what)?.total_count;
            let arrived = present(reply.lines, Effect::Read, what)?;
            let was_last = arrived.is_empty();
            lines.extend(arrived.into_iter().map(|Entry { id, name, .. }| DnsLine {
                code: line::ours(&id).to_owned(),
                label: name,
            }));
            if was_last || lines.len() >= total {
                return Ok(lines);
            }
        }
    }

    /// One page of a list.
    pub(crate) fn page<'b>(
        &self,
        path: &'b [&'b str],
        mut query: Vec<(&'b str, String)>,
        limit: usize,
        offset: usize,
        what: &'b str,
    ) -> Result<Reply, Error> {
        query.push(("limit", limit.to_string()));
        query.push(("offset", offset.to_string()));
        let call = Call { method: Method::Get, path, query, body: None, what };
        Ok(self.client.call(self.host, call)?)
    }

    /// Adds a set.
    pub(crate) fn create(&self, zone: &Zone, set: &RecordSet) -> Result<(), Failure> {
        let what = format!("adding {}", show(set));
        let tags = set::tags(set).unwrap_or_default();
        let body = Body { line: Some(line::theirs(&set.key.line)), tags, ..written(set) };
        let path = ["v2.1", "zones", &zone.id, "recordsets"];
        self.change(Method::Post, &path, Some(body), &what)
    }

    /// Changes the values and the TTL of a set. What the request leaves out stays as it is: line,
    /// weight, description and tags.
    pub(crate) fn update(&self, zone: &Zone, set: &Set, wanted: &RecordSet) -> Result<(), Failure> {
        let what = format!("updating {}", show(wanted));
        let path = ["v2.1", "zones", &zone.id, "recordsets", &set.id];
        // Send the name as the service returned it, because it cannot change and may be stored in Unicode.
        let body = Body { name: Some(set.name.clone()), ..written(wanted) };
        self.change(Method::Put, &path, Some(body), &what)
    }

    /// Updates several sets atomically, and returns the ids of the sets that were changed.
    pub(crate) fn update_several(
        &self,
        zone: &Zone,
        updates: &[(usize, &Set, &RecordSet)],
    ) -> Result<Vec<String>, Failure> {
        let what = format!("updating {} record sets of {}", updates.len(), zone.name);
        let mut recordsets = Vec::with_capacity(updates.len());
        for &(_, set, wanted) in updates {
            recordsets.push(Body {
                id: Some(&set.id),
                ttl: Some(wanted.ttl),
                records: set::records(wanted),
                // Resend the weight and description: according to the documentation, this call resets omitted fields to
                // their defaults.
                weight: set::weight(wanted)?.or(set.weight),
                description: set::remark(wanted).or_else(|| set.description().map(str::to_owned)),
                ..Body::default()
            });
        }
        let call = Call {
            method: Method::Put,
            path: &["v2.1", "zones", &zone.id, "recordsets"],
            query: Vec::new(),
            body: Some(Body { recordsets, ..Body::default() }),
            what: &what,
        };
        let reply = self.client.call(self.host, call)?;
        let sets = present(reply.recordsets, Effect::Write, &what)?;
        Ok(sets.into_iter().map(|set| set.id).collect())
    }

    /// Enables a set.
    pub(crate) fn enable(&self, set: &Set, wanted: &RecordSet) -> Result<(), Failure> {
        let what = format!("enabling {}", show(wanted));
        let body = Body { status: Some("ENABLE"), ..Body::default() };
        let path = ["v2.1", "recordsets", &set.id, "statuses", "set"];
        self.change(Method::Put, &path, Some(body), &what)
    }

    /// Deletes a set.
    pub(crate) fn delete(&self, zone: &Zone, set: &Set, key: &RecordKey) -> Result<(), Failure> {
        let what = format!("deleting {} {} ({})", key.name, key.rtype, set.id);
        let path = ["v2.1", "zones", &zone.id, "recordsets", &set.id];
        self.change(Method::Delete, &path, None, &what)
    }

    fn change(
        &self,
        method: Method,
        path: &[&str],
        body: Option<Body<'_>>,
        what: &str,
    ) -> Result<(), Failure> {
        let call = Call { method, path, query: Vec::new(), body, what };
        let reply = self.client.call(self.host, call)?;
        Ok(present(reply.id, Effect::Write, what).map(drop)?)
    }
}

/// The request body that writes a set, without its line.
fn written(set: &RecordSet) -> Body<'_> {
    Body {
        name: Some(with_dot(&set.key.name)),
        rtype: Some(&set.key.rtype),
        ttl: Some(set.ttl),
        records: set::records(set),
        description: set::remark(set),
        weight: set::weight(set).unwrap_or_default(),
        ..Body::default()
    }
}
