//! DNS provider plugins that manage individual records instead of record sets: the functions of
//! `portolan:records/records`.
//!
//! The types are generated from `wit/records-0.4.0/records.wit`, which explains their fields.

use std::sync::Arc;
use std::time::Duration;

use portolan_quota::QuotaAccount;
use portolan_types::{Message, message};

use crate::call::{BoundPlugin, Http, Rejection};
use crate::exports::{Arguments, Returned};
use crate::log::{quoted, shortened};
use crate::wit::exports::portolan::dns::provider::ZoneRef;
pub use crate::wit::records::exports::portolan::records::records::{
    Attribute, AttributeValue, DnsRecord, Facts, Objection, Page, Restriction, Service, WeightRange,
};
use crate::wit::records::exports::portolan::records::records::{Failure, Refusal, SendError};
use crate::world::World;
use crate::{CallError, Grants, Plugin, ProviderError, Read, zone_handles};

/// The maximum number of characters kept of a service's error message. Plugins may pass on a whole HTML page.
const LONGEST_MESSAGE: usize = 500;

/// Whether a plugin function reads from the DNS service, writes to it, or does not contact it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    None,
    Read,
    Write,
}

/// A DNS provider plugin that manages individual records instead of record sets, bound to an account. Every method is
/// one call in a fresh instance.
pub struct RecordsPlugin(BoundPlugin);

impl Facts {
    /// The attributes of an ordinary DNS record, which the provider serves exactly as stored: no proxy, no other TTL
    /// and no restriction.
    pub const NONE: Self = Self { proxied: false, resolver_ttl: None, restriction: None };
}

impl Plugin {
    /// Binds this plugin to one DNS account. `None` unless it implements the WIT world `records-provider`.
    pub fn records(&self, grants: &Arc<Grants>) -> Option<RecordsPlugin> {
        (self.inspected().world == World::Records).then(|| {
            RecordsPlugin(BoundPlugin::new(self, self.bind(grants.clone(), self.check(grants))))
        })
    }
}

impl RecordsPlugin {
    /// A copy of this provider whose requests count against the given share of the vendor's API rate limits.
    #[must_use]
    pub fn charged_to(&self, account: Arc<QuotaAccount>) -> Self {
        Self(self.0.charged_to(account))
    }

    /// Checks the settings, and returns what the service supports.
    pub async fn describe(&self) -> Result<Service, CallError> {
        self.call("describe", Effect::None, ()).await
    }

    /// The names of the account's zones.
    pub async fn list_zones(&self) -> Result<Vec<String>, CallError> {
        self.call("list-zones", Effect::Read, ()).await
    }

    /// One page of the records of a zone. `name` is only a hint: the page may also contain records with other names.
    pub async fn list_records(
        &self,
        zone: &str,
        name: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Read<Page>, CallError> {
        Ok(self.page(zone, name, cursor).await?.at(&self.0, zone, name).await)
    }

    async fn page(
        &self,
        zone: &str,
        name: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Read<Page>, CallError> {
        let (name, cursor) = (name.map(str::to_owned), cursor.map(str::to_owned));
        let list = |zone| {
            self.0.call("list-records", Http::Allowed, (zone, name, cursor), |result, notes| {
                Ok(Read::new(Effect::Read.accept::<Page>(result)?, notes))
            })
        };
        self.in_zone(zone, list).await
    }

    /// For each record, why the service cannot store it; none if it can.
    pub async fn check_records(
        &self,
        records: Vec<DnsRecord>,
    ) -> Result<Vec<Option<String>>, CallError> {
        let mut reasons = vec![None; records.len()];
        let checked = self.0.call(
            "check-records",
            Http::Refused,
            (records,),
            |objections: Vec<Objection>, _| {
                for Objection { index, reason } in objections {
                    let place = reasons.get_mut(index as usize);
                    *place.ok_or_else(|| format!("there is no record {index}"))? =
                        Some(quoted(&reason));
                }
                Ok(reasons)
            },
        );
        checked.await
    }

    /// Adds a record.
    pub async fn add_record(&self, zone: &str, record: DnsRecord) -> Result<(), CallError> {
        self.write("add-record", zone, record).await
    }

    /// Sets content, TTL, weight and state of a record.
    pub async fn update_record(&self, zone: &str, record: DnsRecord) -> Result<(), CallError> {
        self.write("update-record", zone, record).await
    }

    /// Deletes a record.
    pub async fn delete_record(&self, zone: &str, record: DnsRecord) -> Result<(), CallError> {
        self.write("delete-record", zone, record).await
    }

    async fn write(
        &self,
        function: &'static str,
        zone: &str,
        record: DnsRecord,
    ) -> Result<(), CallError> {
        self.in_zone(zone, |zone| self.call(function, Effect::Write, (zone, record))).await
    }

    async fn in_zone<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        zone: &str,
        call: impl FnOnce(ZoneRef) -> F,
    ) -> Result<T, CallError> {
        let find = self.0.call("find-zone", Http::Allowed, (zone.to_owned(),), |result, _| {
            let handle: String = Effect::Read.accept(result)?;
            zone_handles::check(&handle)?;
            Ok(handle)
        });
        self.0.binding.zones.with(zone, find, call).await
    }

    async fn call<T: Returned>(
        &self,
        function: &'static str,
        effect: Effect,
        arguments: impl Arguments,
    ) -> Result<T, CallError> {
        let http = match effect {
            Effect::None => Http::Refused,
            Effect::Read | Effect::Write => Http::Allowed,
        };
        self.0.call(function, http, arguments, |result, _| effect.accept(result)).await
    }
}

impl Effect {
    fn accept<T>(self, result: Result<T, Failure>) -> Result<T, Rejection> {
        result.map_err(|failure| Rejection::Provider(self.error(failure)))
    }

    /// Converts a plugin's failure to a provider error, depending on whether the function reads or writes.
    fn error(self, failure: Failure) -> ProviderError {
        match failure {
            Failure::Refused(refusal) => self.refused(&refusal),
            Failure::Invalid(text) => ProviderError::Invalid(Message::verbatim(quoted(&text))),
            Failure::NoResponse(error) => match error {
                SendError::Denied(text) => ProviderError::Denied(Message::verbatim(quoted(&text))),
                SendError::Invalid(text) => {
                    ProviderError::Invalid(Message::verbatim(quoted(&text)))
                }
                SendError::NotSent(text) => {
                    ProviderError::Transient(Message::verbatim(quoted(&text)))
                }
                SendError::Limit(text) | SendError::Interrupted(text) => {
                    self.uncertain(Message::verbatim(quoted(&text)))
                }
            },
        }
    }

    fn refused(self, refusal: &Refusal) -> ProviderError {
        let message = quoted(&shortened(refusal.message.trim(), LONGEST_MESSAGE));
        let text = message!(
            "plugin-service-answers",
            "the service answers {status}: {message}",
            status = refusal.status
        );
        match refusal.status {
            401 | 403 => ProviderError::Auth(text),
            402 => ProviderError::Quota(text),
            404 | 410 => ProviderError::NotFound(text),
            405 | 501 => ProviderError::Unsupported(text),
            408 => ProviderError::Transient(text),
            409 | 412 | 423 => ProviderError::Conflict(text),
            429 => ProviderError::Throttled {
                message: text,
                retry_after: refusal.retry_after.as_deref().and_then(delay),
            },
            400..=499 => ProviderError::Invalid(text),
            _ => self.uncertain(text),
        }
    }

    /// The error for a request that the service may have carried out: transient for a read, an unknown outcome for a
    /// write.
    fn uncertain(self, text: Message) -> ProviderError {
        match self {
            Self::None | Self::Read => ProviderError::Transient(text),
            Self::Write => ProviderError::UnknownOutcome(text),
        }
    }
}

/// Reads `Retry-After`: seconds, or a date (RFC 9110, 10.2.3).
fn delay(header: &str) -> Option<Duration> {
    if let Ok(seconds) = header.trim().parse::<u32>() {
        return Some(Duration::from_secs(seconds.into()));
    }
    let until = httpdate::parse_http_date(header).ok()?;
    until.duration_since(portolan_types::group_clock::now()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(status: u16) -> Failure {
        Failure::Refused(Refusal {
            status,
            message: "no".to_owned(),
            retry_after: Some("7".to_owned()),
        })
    }

    #[test]
    fn a_write_that_may_have_arrived_has_an_unknown_outcome() {
        let lost = Failure::NoResponse(SendError::Interrupted("reset".to_owned()));
        for failure in [lost, refused(502), refused(200)] {
            let read = Effect::Read.error(failure.clone());
            assert!(matches!(read, ProviderError::Transient(_)), "{read}");
            let write = Effect::Write.error(failure);
            assert!(matches!(write, ProviderError::UnknownOutcome(_)), "{write}");
        }
        let unsent = Failure::NoResponse(SendError::NotSent("refused".to_owned()));
        assert!(matches!(Effect::Write.error(unsent), ProviderError::Transient(_)));
    }

    #[test]
    fn http_status_maps_to_an_error_kind_and_a_retry_delay() {
        for (status, kind) in [(403, "not authorised"), (409, "conflict"), (422, "invalid")] {
            let expected = format!("{kind}: the service answers {status}: no");
            assert_eq!(Effect::Write.error(refused(status)).to_string(), expected);
        }
        let throttled = Effect::Write.error(refused(429));
        let seven = Some(Duration::from_secs(7));
        assert!(
            matches!(throttled, ProviderError::Throttled { retry_after, .. } if retry_after == seven)
        );
        assert!(delay("Fri, 31 Dec 9999 23:59:59 GMT").is_some());
        assert_eq!(delay("soon"), None);
    }
}
