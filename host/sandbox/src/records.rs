//! Providers with single records: one call for each function of `portolan:records/records`.
//!
//! The types are generated from `wit/records-0.1.0/records.wit`, which explains their fields.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use wasmtime::Store;

pub use crate::wit::records::exports::portolan::records::records::{DnsRecord, Page, Service};
use crate::{
    CallError, Grants, Plugin, ProviderError,
    binding::Binding,
    call::{self, Http, OwnError, Running},
    log::shortened,
    plugin::World,
    state::State,
    wit::records::{
        RecordsProviderPre,
        exports::portolan::records::records::{Failure, Guest, Refusal, SendError},
    },
};

/// The most characters that are kept of a service's message. Plugins may pass on a whole page.
const LONGEST_MESSAGE: usize = 500;

/// One function of the interface, called on an instance.
type Run<T> = Box<
    dyn for<'a> FnOnce(&'a Guest, &'a mut Store<State>) -> Running<'a, Result<T, Failure>> + Send,
>;

/// What a function does with the service.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    None,
    Read,
    Write,
}

/// A provider with single records, bound to an account. Every method is one call in a fresh instance.
pub struct RecordsPlugin {
    plugin: Plugin,
    world: RecordsProviderPre<State>,
    binding: Arc<Binding>,
}

impl Plugin {
    /// This plugin as the provider of one binding, if it is of the world `records-provider`.
    pub fn records(&self, grants: &Arc<Grants>) -> Option<RecordsPlugin> {
        let World::RecordsProvider(world) = self.world() else {
            return None;
        };
        Some(RecordsPlugin {
            plugin: self.clone(),
            world: world.clone(),
            binding: self.bind(grants.clone(), self.check(grants)),
        })
    }
}

impl RecordsPlugin {
    /// Checks the settings, and returns what the service supports.
    pub async fn describe(&self) -> Result<Service, CallError> {
        let run: Run<_> =
            Box::new(move |guest, store| Box::pin(async move { guest.call_describe(store).await }));
        self.call("describe", Effect::None, run).await
    }

    /// The names of the account's zones.
    pub async fn list_zones(&self) -> Result<Vec<String>, CallError> {
        let run: Run<_> = Box::new(move |guest, store| {
            Box::pin(async move { guest.call_list_zones(store).await })
        });
        self.call("list-zones", Effect::Read, run).await
    }

    /// One page of the records of a zone. With `name`, it may still have those of other names.
    pub async fn list_records(
        &self,
        zone: &str,
        name: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Page, CallError> {
        let zone = zone.to_owned();
        let (name, cursor) = (name.map(str::to_owned), cursor.map(str::to_owned));
        let run: Run<_> = Box::new(move |guest, store| {
            Box::pin(async move {
                guest
                    .call_list_records(store, &zone, name.as_deref(), cursor.as_deref())
                    .await
            })
        });
        self.call("list-records", Effect::Read, run).await
    }

    /// Adds a record.
    pub async fn add_record(&self, zone: &str, record: DnsRecord) -> Result<(), CallError> {
        let zone = zone.to_owned();
        let run: Run<_> = Box::new(move |guest, store| {
            Box::pin(async move { guest.call_add_record(store, &zone, &record).await })
        });
        self.call("add-record", Effect::Write, run).await
    }

    /// Sets content and TTL of a record.
    pub async fn update_record(&self, zone: &str, record: DnsRecord) -> Result<(), CallError> {
        let zone = zone.to_owned();
        let run: Run<_> = Box::new(move |guest, store| {
            Box::pin(async move { guest.call_update_record(store, &zone, &record).await })
        });
        self.call("update-record", Effect::Write, run).await
    }

    /// Deletes a record.
    pub async fn delete_record(&self, zone: &str, record: DnsRecord) -> Result<(), CallError> {
        let zone = zone.to_owned();
        let run: Run<_> = Box::new(move |guest, store| {
            Box::pin(async move { guest.call_delete_record(store, &zone, &record).await })
        });
        self.call("delete-record", Effect::Write, run).await
    }

    async fn call<T: Send + 'static>(
        &self,
        function: &'static str,
        effect: Effect,
        run: Run<T>,
    ) -> Result<T, CallError> {
        let world = self.world.clone();
        let run: call::Run<T> = Box::new(move |store| {
            Box::pin(async move {
                let guest = world.instantiate_async(&mut *store).await?;
                let result = run(guest.portolan_records_records(), store).await?;
                Ok(result.map_err(|failure| OwnError::Provider(effect.error(failure))))
            })
        });
        let http = match effect {
            Effect::None => Http::Refused,
            Effect::Read | Effect::Write => Http::Allowed,
        };
        call::call(&self.plugin, &self.binding, function, http, run, |_| Ok(())).await
    }
}

impl Effect {
    /// What a failure means for a function with this effect.
    fn error(self, failure: Failure) -> ProviderError {
        match failure {
            Failure::Refused(refusal) => self.refused(&refusal),
            Failure::Invalid(text) => ProviderError::Invalid(text),
            Failure::NoResponse(error) => match error {
                SendError::Denied(text) => ProviderError::Denied(text),
                SendError::Invalid(text) => ProviderError::Invalid(text),
                SendError::NotSent(text) => ProviderError::Transient(text),
                SendError::Limit(text) | SendError::Interrupted(text) => self.uncertain(text),
            },
        }
    }

    fn refused(self, refusal: &Refusal) -> ProviderError {
        let message = shortened(refusal.message.trim(), LONGEST_MESSAGE);
        let text = format!("the service answers {}: {message}", refusal.status);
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

    /// The service may have done what it was asked.
    fn uncertain(self, text: String) -> ProviderError {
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
    until.duration_since(SystemTime::now()).ok()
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
        assert!(matches!(
            Effect::Write.error(unsent),
            ProviderError::Transient(_)
        ));
    }

    #[test]
    fn a_status_says_what_is_wrong_and_when_to_try_again() {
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
