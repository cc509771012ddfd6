//! The list of a zone's record sets, page by page.
//!
//! A page begins after a key, not at an offset, so a change of the zone moves no set from one page to another.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use portolan_consensus::documents::{decode, encode};
use portolan_consensus::{Space, State};
use portolan_dns::{
    AttributeSchemas, BindingName, Desired, DomainName, LineCode, RecordKey, RecordType,
    ServiceName, Ttl, ZoneName, from_key_part, to_key_part,
};
use portolan_types::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::records::matcher::Matcher;
use crate::records::view::RecordSetView;
use crate::{
    AttributesAt, DesiredSets, NameDocument, OwnedSets, ServicesAt, SteeringError, ZoneCopy,
    ZoneStatus, keys, set_texts,
};

/// A callback that gets a document's key without the prefix, and the document's JSON text.
type Visit<'a> = dyn FnMut(&str, &[u8]) -> Result<(), SteeringError> + 'a;

const STANDARD_LIMIT: usize = 100;
/// The longest allowed search text, in bytes.
const MAX_FIND: usize = 1_024;
/// A page ends early once the documents that were decoded for it exceed this size. Bytes.
const PAGE_BYTES: usize = 4 << 20;

/// Which record sets of a zone to list; all by default.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetFilter {
    /// Lists only record sets whose name or one of whose values contains this text. Case is ignored, and
    /// internationalised names match in Unicode too.
    pub find: Option<String>,
    /// Lists only record sets with exactly this name: `@`, relative to the zone, or in full.
    pub name: Option<String>,
    /// Lists only record sets of this type.
    #[serde(rename = "type")]
    pub rtype: Option<RecordType>,
    /// Lists only record sets on this ISP line.
    pub line: Option<LineCode>,
    /// With `true`, lists only record sets that have a paused value; with `false`, only sets that have none.
    pub paused: Option<bool>,
    /// Lists only the record sets that operators have defined (`fixed`), or only those that a service maintains.
    pub source: Option<SetSource>,
    /// The pagination cursor: the `next` of the previous page.
    pub after: Option<String>,
    /// The most sets on the page; 100 by default.
    #[schemars(range(min = 1, max = 1_000))]
    pub limit: Option<usize>,
}

impl SetFilter {
    /// The largest `limit`.
    pub const MAX_LIMIT: usize = 1_000;
}

/// Where a record set comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SetSource {
    /// An operator has set the record set's values.
    Fixed,
    /// A service maintains the record set, from the health of its sites.
    Service,
}

/// A page of a zone's record sets, sorted by name.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RecordSetPage {
    /// The zone.
    pub zone: ZoneName,
    /// The provider that serves the zone, if any.
    pub provider: Option<BindingName>,
    /// The sets on this page.
    pub sets: Vec<RecordSetView>,
    /// How many sets fit the filter, on all pages together.
    pub total: usize,
    /// The cursor to send as `after` for the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// The state of the zone at its providers, once the zone has records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ZoneStatus>,
    /// The attributes that records can have at the zone's providers. Present only if the list is filtered by `name`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: AttributeSchemas,
}

/// A function that tells whether a steered service may have written DNS records of a given type.
type Writes<'a> = &'a dyn Fn(&ServiceName, &RecordType) -> bool;

/// The record sets at a name that has services: their JSON text, and for each set the service that maintains it, if
/// any.
struct SteeredName {
    text: Vec<u8>,
    services: Vec<Option<ServiceName>>,
}

/// Reads one page of a zone's record sets. `copy` selects the zone and one of its providers; the records of services
/// are shown as Portolan last wrote them there. Decodes only the documents on the page and those of services.
pub fn read_page(
    state: &State,
    copy: &ZoneCopy,
    filter: &SetFilter,
    writes: Writes<'_>,
) -> Result<RecordSetPage, SteeringError> {
    let zone = &copy.zone;
    let mut pager = Pager::new(zone, filter)?;
    let name = filter.name.as_ref().map(|it| DomainName::in_zone(it, zone));
    let name = name.transpose();
    let name = name.map_err(|why| SteeringError::invalid("name", why))?;
    // Calls `visit` for each of the zone's documents of one kind, with its key (without the prefix) and its JSON text.
    let each = |kind: &str, visit: &mut Visit<'_>| {
        let prefix = keys::names_in(kind, zone);
        let only = name.as_ref().map(|name| keys::at_name(kind, zone, name));
        let documents = state.range(Space::Steering, &prefix, only.as_deref().unwrap_or_default());
        let mut documents =
            documents.take_while(|(key, _)| only.as_deref().is_none_or(|only| **key == *only));
        documents.try_for_each(|(key, record)| visit(&key[prefix.len()..], &record.value))
    };
    let mut steered = BTreeMap::new();
    if filter.source != Some(SetSource::Fixed) {
        each(ServicesAt::PREFIX, &mut |part, text| {
            if let Some(name) = keys::parse_name(part) {
                let services: ServicesAt = decode(part, text)?;
                let sets = steered_at(state, copy, &name, &services, writes)?;
                steered.insert(part.to_owned(), sets);
            }
            Ok(())
        })?;
    }
    let mut steered = steered.into_iter().peekable();
    if filter.source != Some(SetSource::Service) {
        each(DesiredSets::PREFIX, &mut |part, text| {
            let mut is_steered = false;
            while let Some((at, sets)) = steered.next_if(|(at, _)| at.as_str() <= part) {
                is_steered = at == part;
                pager.add(&at, &sets.text, &sets.services)?;
            }
            match is_steered {
                true => Ok(()),
                false => pager.add(part, text, &[]),
            }
        })?;
    }
    for (at, sets) in steered {
        pager.add(&at, &sets.text, &sets.services)?;
    }
    for (view, set) in pager.page.sets.iter_mut().zip(&pager.listed) {
        if let Some(kept) = document::<AttributesAt>(state, copy, &set.key.name)? {
            view.provider_attributes = kept.records.of(&set.key, &set.values);
        }
    }
    Ok(pager.page)
}

fn document<D: NameDocument>(
    state: &State,
    zone: &D::Zone,
    name: &DomainName,
) -> Result<Option<D>, SteeringError> {
    let key = keys::at_name(D::PREFIX, zone, name);
    let record = state.get(Space::Steering, &key);
    Ok(record.map(|it| decode(&key, &it.value)).transpose()?)
}

fn steered_at(
    state: &State,
    copy: &ZoneCopy,
    name: &DomainName,
    at: &ServicesAt,
    writes: Writes<'_>,
) -> Result<SteeredName, SteeringError> {
    let fixed = document::<DesiredSets>(state, &copy.zone, name)?.unwrap_or_default();
    let fixed = fixed.records.into_iter();
    let mut sets: BTreeMap<RecordKey, (Desired, Option<ServiceName>)> =
        fixed.map(|set| (set.key.clone(), (set, None))).collect();
    let owned = document::<OwnedSets>(state, copy, name)?.map(|document| {
        let origin = document.origin.clone();
        document.at(&origin)
    });
    for (key, owned) in owned.into_iter().flatten() {
        let service = at.services.iter().find(|it| writes(it, &key.rtype));
        if let Some((service, data)) = service.zip(owned.last) {
            let set = Desired::new(
                key.clone(),
                Ttl::new(data.ttl.into()).unwrap_or(Ttl::MAX),
                data.values,
            );
            sets.entry(key).or_insert((set, Some(service.clone())));
        }
    }
    let (records, services) = sets.into_values().unzip();
    Ok(SteeredName { text: encode(&DesiredSets { records }).into(), services })
}

/// Counts the record sets that match a filter, and collects one page of them. Names must be added in key order.
struct Pager {
    matcher: Matcher,
    only_services: bool,
    limit: usize,
    /// The last record set of the previous page, with its name as encoded in store keys.
    after: Option<(String, RecordKey)>,
    /// The DNS record sets collected for the current page so far.
    listed: Vec<Desired>,
    bytes: usize,
    page: RecordSetPage,
}

impl Pager {
    fn new(zone: &ZoneName, filter: &SetFilter) -> Result<Self, SteeringError> {
        let (limit, most) = (filter.limit.unwrap_or(STANDARD_LIMIT), SetFilter::MAX_LIMIT);
        if !(1..=most).contains(&limit) {
            let why = message!(
                "dns-is-not-between-and-limit-most",
                "{limit} is not between 1 and {most}"
            );
            return Err(SteeringError::invalid("limit", why));
        }
        if filter.find.as_ref().is_some_and(|it| it.len() > MAX_FIND) {
            let why = message!("dns-longer-than-bytes", "is longer than {MAX_FIND} bytes");
            return Err(SteeringError::invalid("find", why));
        }
        if let Some(line) = &filter.line {
            let spelled = line.check_spelling();
            spelled.map_err(|why| SteeringError::invalid("line", why))?;
        }
        let after = filter.after.as_deref().map(|cursor| {
            let text = URL_SAFE_NO_PAD.decode(cursor).ok()?;
            let key: RecordKey = serde_json::from_slice(&text).ok()?;
            Some((to_key_part(key.name.as_str()).into_owned(), key))
        });
        let unknown = || {
            SteeringError::invalid(
                "after",
                message!("dns-not-next-earlier-page", "is not the `next` of an earlier page"),
            )
        };
        Ok(Self {
            matcher: Matcher::new(zone, filter),
            only_services: filter.source == Some(SetSource::Service),
            limit,
            after: after.map(|it| it.ok_or_else(unknown)).transpose()?,
            listed: Vec::new(),
            bytes: 0,
            page: RecordSetPage {
                zone: zone.clone(),
                provider: None,
                sets: Vec::new(),
                total: 0,
                next: None,
                status: None,
                attributes: BTreeMap::new(),
            },
        })
    }

    /// Adds the record sets of one domain name to the listing. `part` is that name as encoded in store keys. `services`
    /// gives the service that maintains each set, and is empty if the name has no services.
    fn add(
        &mut self,
        part: &str,
        text: &[u8],
        services: &[Option<ServiceName>],
    ) -> Result<(), SteeringError> {
        let is_named = self.matcher.finds_name(&from_key_part(part));
        let service = |index: usize| services.get(index).and_then(Option::as_ref);
        let found = set_texts(text).enumerate().filter(|(index, set)| {
            (!self.only_services || service(*index).is_some())
                && self.matcher.finds_set(set, is_named)
        });
        let found = found.map(|(index, _)| index);
        let is_earlier = self.after.as_ref().is_some_and(|(at, _)| part < at.as_str());
        if is_earlier || self.page.next.is_some() {
            self.page.total += found.count();
            return Ok(());
        }
        let found: Vec<usize> = found.collect();
        if found.is_empty() {
            return Ok(());
        }
        self.page.total += found.len();
        let document: DesiredSets = decode(part, text)?;
        for index in found {
            let Some(set) = document.records.get(index) else {
                break;
            };
            if self.after.as_ref().is_some_and(|(at, key)| at == part && set.key <= *key) {
                continue;
            }
            if let Some(last) = self.listed.last().map(|it| &it.key)
                && (self.page.sets.len() == self.limit || self.bytes > PAGE_BYTES)
            {
                let text = serde_json::to_vec(last).unwrap_or_default();
                self.page.next = Some(URL_SAFE_NO_PAD.encode(text));
                break;
            }
            self.listed.push(set.clone());
            self.page
                .sets
                .push(RecordSetView { service: service(index).cloned(), ..set.clone().into() });
        }
        self.bytes += text.len();
        Ok(())
    }
}
