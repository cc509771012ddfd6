//! Migrates storage format 1, which had one document per zone, to one document per name, before the documents are used.

use std::collections::BTreeMap;

use portolan_consensus::{Consistency, Txn};
use portolan_dns::DomainName;
use portolan_types::Revision;

use super::documents::{DesiredSets, OwnedSets, ServicesAt, ZoneRecords, ZoneServices};
use super::keys::zone_name;
use super::per_name::{NameDocument, NameWrite};
use super::{SteeringStore, ZoneCopy, delete_if, keys, per_name, put_if};
use crate::error::SteeringError;

/// The key prefix under which the old storage format 1 kept the record sets that Portolan owns.
const OWNED: &str = "owned/";

/// Splits the remaining per-zone documents of the old storage format 1 into per-name documents, with one transaction
/// for each old document.
pub async fn split_old_documents(store: &SteeringStore) -> Result<(), SteeringError> {
    let consistency = Consistency::Linearizable;
    let owned = store.list::<OwnedSets>(OWNED, consistency).await?;
    for (zone, stored) in owned {
        let (zone, stored) = (zone_name(&zone)?, stored?);
        let key = format!("{OWNED}{zone}");
        let txn = delete_if(key, stored.modified);
        commit_split(store, txn, &ZoneCopy::first(&zone), stored.document.by_name()).await?;
    }
    let records = store.list::<ZoneRecords>(keys::ZONES, consistency);
    for (zone, stored) in records.await? {
        let (zone, stored) = (zone_name(&zone)?, stored?);
        let mut desired: BTreeMap<DomainName, DesiredSets> = BTreeMap::new();
        for record in stored.document.records {
            let at_name = desired.entry(record.key.name.clone()).or_default();
            at_name.records.push(record);
        }
        if desired.is_empty() {
            continue;
        }
        let after = ZoneRecords {
            count: desired.values().map(|it| it.records.len()).sum(),
            records: vec![],
        };
        let key = keys::zone(&zone);
        let txn = put_if(key, stored.modified, &after);
        commit_split(store, txn, &zone, desired).await?;
    }
    let services = store.list::<ZoneServices>(keys::ZONE_SERVICES, consistency);
    for (zone, stored) in services.await? {
        let (zone, stored) = (zone_name(&zone)?, stored?);
        let mut at_names: BTreeMap<DomainName, ServicesAt> = BTreeMap::new();
        for name in stored.document.services {
            let service = store.load_service(&name, consistency).await?;
            if let Some(Ok(at)) = service.map(|it| it.document.domain()) {
                at_names.entry(at).or_default().services.insert(name);
            }
        }
        if at_names.is_empty() {
            continue;
        }
        let key = keys::zone_services(&zone);
        let txn = put_if(key, stored.modified, &ZoneServices::default());
        commit_split(store, txn, &zone, at_names).await?;
    }
    Ok(())
}

async fn commit_split<P: NameDocument>(
    store: &SteeringStore,
    txn: Txn,
    zone: &P::Zone,
    documents: BTreeMap<DomainName, P>,
) -> Result<(), SteeringError> {
    let count = documents.len();
    let txn = documents.into_iter().fold(txn, |txn, (name, document)| {
        let write = NameWrite { name, read: Revision::ZERO, after: Some(document) };
        per_name::write(txn, zone, &write)
    });
    store.commit(txn).await?;
    tracing::info!(%zone, count, kind = P::PREFIX, "a document of an older format was cut into pieces");
    Ok(())
}
