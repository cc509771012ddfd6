//! The port to a service with single records.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_quota::QuotaAccount;

use super::weights::Weights;
use crate::{
    AttributeSchemas, Attributes, Details, DomainName, LineCode, ProviderError, RecordKey,
    RecordSet, RecordType, RecordValue, ZoneName,
};

/// What a service supports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Description {
    /// The types that it reads and writes.
    pub record_types: BTreeSet<RecordType>,
    /// The smallest TTL, in seconds.
    pub min_ttl: u32,
    /// The largest TTL, in seconds.
    pub max_ttl: u32,
    /// Its lines besides `default`.
    pub lines: BTreeSet<LineCode>,
    /// Whether a record on such a line needs one on `default`.
    pub needs_default_line: bool,
    /// How long a list may still show the old state after a change.
    pub settle: Duration,
    /// Whether it has TXT values as plain text.
    pub plain_txt: bool,
    /// Whether it can keep a record without serving it.
    pub can_pause: bool,
    /// None if its records have no weights.
    pub weights: Option<Weights>,
    /// The attributes of its records.
    pub attributes: AttributeSchemas,
}

/// One record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The service's id; empty in a record to add.
    pub id: String,
    /// The set that it belongs to.
    pub key: RecordKey,
    /// In seconds.
    pub ttl: u32,
    /// Its content is in any spelling when it is listed, in canonical form or as plain text when it is written.
    pub value: RecordValue,
    /// Its facts, and one entry of attributes, under any content.
    pub details: Option<Box<Details>>,
}

impl Record {
    /// Its attributes.
    pub fn attributes(&self) -> Option<&Attributes> {
        self.details.as_ref()?.attributes.values().next()
    }

    /// A value of a desired set as it is written, in place of `standing` if there is one.
    pub(super) fn written(set: &RecordSet, value: &RecordValue, standing: Option<&Self>) -> Self {
        let attributes = set.attributes(&value.content).over(standing.and_then(Self::attributes));
        Self {
            id: standing.map(|it| it.id.clone()).unwrap_or_default(),
            key: set.key.clone(),
            ttl: set.data.ttl,
            value: value.clone(),
            details: Details {
                attributes: [(String::new(), attributes)].into(),
                ..Details::default()
            }
            .boxed(),
        }
    }
}

/// A part of the list of a zone's records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// In any order.
    pub records: Vec<Record>,
    /// How many records were left out, because their keys are not valid.
    pub foreign: usize,
    /// The number of records on all pages together, if the service reports it.
    pub total: Option<u32>,
    /// The cursor of the next page.
    pub next: Option<String>,
}

/// One request that changes a zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordRequest {
    /// Adds the record.
    Add(Record),
    /// Sets value and TTL of the record with this id.
    Update(Record),
    /// Deletes the record with this id.
    Delete(Record),
}

/// An account at a service with single records.
#[async_trait]
pub trait RecordService: Send + Sync + Sized + 'static {
    /// As [`DnsProvider::charged_to`](crate::DnsProvider::charged_to).
    fn charged_to(&self, _account: Arc<QuotaAccount>) -> Option<Self> {
        None
    }

    /// Checks the settings, and returns what the service supports. Sends no request.
    async fn describe(&self) -> Result<Description, ProviderError>;

    /// The zones of the account.
    async fn zones(&self) -> Result<Vec<ZoneName>, ProviderError>;

    /// One page of a zone's records. With `name`, it may still have those of other names.
    async fn list(
        &self,
        zone: &ZoneName,
        name: Option<&DomainName>,
        cursor: Option<&str>,
    ) -> Result<Page, ProviderError>;

    /// For each record, why the service cannot store it; none if it can. Sends no request.
    async fn objections(&self, records: &[Record]) -> Result<Vec<Option<String>>, ProviderError>;

    /// Changes one record.
    async fn write(&self, zone: &ZoneName, step: &RecordRequest) -> Result<(), ProviderError>;
}
