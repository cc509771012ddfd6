//! DNS provider plugins: the functions of `portolan:dns/provider`.
//!
//! The types are generated from `wit/dns-0.3.0/provider.wit`, which explains their fields. Functions that carry many
//! record sets return a boxed future, so that the code that copies the sets is compiled in this crate, which is
//! optimised for speed.

mod check;
mod pending;
mod read;
mod results;

use std::{sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use portolan_quota::QuotaAccount;

pub use self::read::{Masking, Read};
pub use self::results::Outcome;
use self::results::{Answer, Answers, Each, each};
use crate::call::Http::{Allowed, Refused};
use crate::call::{BoundPlugin, Rejection};
use crate::guard::GuardNotes;
use crate::wit::exports::portolan::dns::provider::ZoneRef;
pub use crate::wit::exports::portolan::dns::provider::{
    Attribute, AttributeValue, Caps, Change, DnsLine, Facts, Features, RecordKey, RecordPage,
    RecordSet, RecordValue, Restriction, Zone, ZonePage,
};
use crate::{CallError, Grants, Plugin, zone_handles};

/// A DNS provider plugin bound to an account. Every call has a fresh instance.
///
/// A `DnsPlugin` keeps the plugin version that it was created from. Watch [`Plugins::changes`](crate::Plugins::changes)
/// and create a new one when the plugin changes.
#[derive(Clone)]
pub struct DnsPlugin(BoundPlugin);

impl Facts {
    /// The default for a DNS record set that the provider serves exactly as it is stored: not proxied, with no other
    /// TTL and no restriction.
    pub const NONE: Self = Self { proxied: false, resolver_ttl: None, restriction: None };
}

impl Plugin {
    /// Binds this plugin to one DNS account. Reuse the result while the account's configuration is unchanged, because
    /// it holds the connections, tokens and cache.
    pub fn dns(&self, grants: Arc<Grants>) -> DnsPlugin {
        let fits = self.check(&grants);
        DnsPlugin(BoundPlugin::new(self, self.bind(grants, fits)))
    }
}

impl DnsPlugin {
    /// A copy of this provider whose requests count against the given share of the vendor's API rate limits.
    #[must_use]
    pub fn charged_to(&self, account: Arc<QuotaAccount>) -> Self {
        Self(self.0.charged_to(account))
    }

    /// Checks the binding's settings, and returns what the provider supports with them.
    pub async fn describe(&self) -> Result<Caps, CallError> {
        self.0.call("describe", Refused, (), any).await
    }

    /// One page of the account's zones.
    pub async fn zones(&self, cursor: Option<&str>) -> Result<ZonePage, CallError> {
        let accept = checked(|page: &ZonePage| check::advances(cursor, page.next.as_deref()));
        let arguments = (cursor.map(str::to_owned),);
        self.0.call("zones", Allowed, arguments, accept).await
    }

    /// The ISP lines (groups of resolvers that get their own answers) that records of this zone can use.
    pub async fn lines(&self, zone: &str) -> Result<Vec<DnsLine>, CallError> {
        let accept = checked(|lines: &Vec<_>| check::lines(lines));
        self.in_zone(zone, |zone| self.0.call("lines", Allowed, (zone,), accept)).await
    }

    /// One page of the record sets of the zone, or of one name.
    pub fn read<'a>(
        &'a self,
        zone: &'a str,
        name: Option<&'a str>,
        cursor: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Read<RecordPage>, CallError>> {
        Box::pin(
            async move { Ok(self.page(zone, name, cursor).await?.at(&self.0, zone, name).await) },
        )
    }

    async fn page(
        &self,
        zone: &str,
        name: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Read<RecordPage>, CallError> {
        let accept = |answer: Answer<RecordPage>, notes: &GuardNotes| {
            let page = answer?;
            check::page(&page, name, cursor)?;
            Ok::<_, Rejection>(Read::new(page, notes))
        };
        let (name, cursor) = (name.map(str::to_owned), cursor.map(str::to_owned));
        self.in_zone(zone, |zone| self.0.call("read", Allowed, (zone, name, cursor), accept)).await
    }

    /// Returns each desired record set as the provider will return it once it is written, or why it cannot be written.
    /// One result per set, in order, with the same key.
    pub fn normalize<'a>(
        &'a self,
        zone: &'a str,
        wanted: &'a [RecordSet],
    ) -> BoxFuture<'a, Result<Each<RecordSet>, CallError>> {
        Box::pin(async move {
            let accept = |answer: Answers<RecordSet>, notes: &GuardNotes| {
                let answers = each(answer, wanted.len(), notes)?;
                check::same_keys(wanted, &answers)?;
                Ok(answers)
            };
            let call = |zone| self.0.call("normalize", Allowed, (zone, wanted.to_vec()), accept);
            self.in_zone(zone, call).await
        })
    }

    /// Applies changes, waits for pending ones to finish, and returns one result per change, in order. If the whole
    /// call fails, see [`CallError::may_have_acted`].
    pub fn apply<'a>(
        &'a self,
        zone: &'a str,
        changes: &'a [Change],
    ) -> BoxFuture<'a, Result<Each<Outcome>, CallError>> {
        Box::pin(async move {
            let begun = self.in_zone(zone, |zone| {
                self.0.call("apply", Allowed, (zone, changes.to_vec()), one_each(changes.len()))
            });
            let poll = |jobs: Vec<String>| {
                let accept = one_each(jobs.len());
                self.in_zone(zone, |zone| self.0.call("poll", Allowed, (zone, jobs), accept))
            };
            let patience = Duration::from_millis(self.0.plugin.inner.sandbox.options.pending_ms);
            let results = pending::settled(begun.await?, patience, poll).await;
            for error in results.iter().filter_map(|result| result.as_ref().err()) {
                self.0.binding.zones.failed(zone, error);
            }
            Ok(results)
        })
    }

    async fn in_zone<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        zone: &str,
        call: impl FnOnce(ZoneRef) -> F,
    ) -> Result<T, CallError> {
        let accept = checked(|handle: &String| zone_handles::check(handle));
        let arguments = (zone.to_owned(),);
        let find = self.0.call("find-zone", Allowed, arguments, accept);
        self.0.binding.zones.with(zone, find, call).await
    }
}

/// A validator for a plugin's answer that accepts any value without checking it.
fn any<T>(answer: Answer<T>, _notes: &GuardNotes) -> Result<T, Rejection> {
    Ok(answer?)
}

/// Builds a validator for a plugin's answer. It returns the answer's value if the closure `check` accepts it, and an
/// error otherwise.
fn checked<T>(
    check: impl FnOnce(&T) -> Result<(), String>,
) -> impl FnOnce(Answer<T>, &GuardNotes) -> Result<T, Rejection> {
    |answer, _notes| {
        let value = answer?;
        check(&value)?;
        Ok(value)
    }
}

/// Returns a function that checks that a plugin's answer has exactly one result for each of `count` items.
fn one_each<T>(count: usize) -> impl FnOnce(Answers<T>, &GuardNotes) -> Result<Each<T>, Rejection> {
    move |answer, notes| each(answer, count, notes)
}
