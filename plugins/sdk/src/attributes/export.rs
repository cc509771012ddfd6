//! Exports a provider as version 0.3.0 of the interface.

use super::{entries, push, split};
use crate::bindings::attributed::exports::portolan::dns::provider as wit;
use crate::dns::{
    Caps, Change, DnsLine, Error, Guest, Outcome, RecordPage, RecordSet, ZonePage, ZoneRef,
};
use crate::{Each, Exported, Provider};

impl<P: Provider + 'static> wit::Guest for Exported<P> {
    fn describe() -> Result<Caps, Error> {
        <Self as Guest>::describe()
    }

    fn zones(cursor: Option<String>) -> Result<ZonePage, Error> {
        <Self as Guest>::zones(cursor)
    }

    fn find_zone(name: String) -> Result<String, Error> {
        <Self as Guest>::find_zone(name)
    }

    fn lines(zone: ZoneRef) -> Result<Vec<DnsLine>, Error> {
        <Self as Guest>::lines(zone)
    }

    fn read(
        zone: ZoneRef,
        name: Option<String>,
        cursor: Option<String>,
    ) -> Result<wit::RecordPage, Error> {
        let RecordPage { sets, next, total } = <Self as Guest>::read(zone, name, cursor)?;
        Ok(wit::RecordPage { sets: sets.into_iter().map(to_host).collect(), next, total })
    }

    fn normalize(zone: ZoneRef, wanted: Vec<wit::RecordSet>) -> Each<wit::RecordSet> {
        let normal = <Self as Guest>::normalize(zone, wanted.into_iter().map(from_host).collect())?;
        Ok(normal.into_iter().map(|it| it.map(to_host)).collect())
    }

    fn apply(zone: ZoneRef, changes: Vec<wit::Change>) -> Each<Outcome> {
        let changes = changes.into_iter().map(|it| Change {
            key: it.key,
            before: it.before.map(from_host),
            after: it.after.map(from_host),
        });
        <Self as Guest>::apply(zone, changes.collect())
    }

    fn poll(zone: ZoneRef, jobs: Vec<String>) -> Each<Outcome> {
        <Self as Guest>::poll(zone, jobs)
    }
}

fn to_host(set: RecordSet) -> wit::RecordSet {
    let facts = set.facts();
    let RecordSet { key, ttl, values, comment, handle, extras } = set;
    let attributes = entries(&extras)
        .filter(|it| !it.0.is_empty())
        .map(|(content, name, value)| wit::Attribute {
            content: content.into(),
            name: name.into(),
            value,
        })
        .collect();
    let extras = split(&extras).0.to_owned();
    wit::RecordSet { key, ttl, values, comment, handle, extras, attributes, facts }
}

fn from_host(set: wit::RecordSet) -> RecordSet {
    let wit::RecordSet { key, ttl, values, comment, handle, mut extras, attributes, .. } = set;
    for it in &attributes {
        push(&mut extras, &it.content, &it.name, &it.value);
    }
    RecordSet { key, ttl, values, comment, handle, extras }
}
