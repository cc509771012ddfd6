//! DNS provider plugins: one call for each function of `portolan:dns/provider`.

mod convert;
mod types;

use std::{collections::BTreeSet, sync::Arc};

use wasmtime::Store;

pub use self::types::{
    Capabilities, Change, Features, Line, Outcome, RecordKey, RecordPage, RecordSet, RecordValue,
    Zone, ZonePage,
};
use crate::{
    CallError, Grants, Plugin, ProviderError,
    binding::Binding,
    call::{self, Http, OwnError, Running},
    plugin::World,
    state::State,
    wit::{DnsProvider, exports::portolan::dns::provider as wit},
};

/// One function of the interface, called on an instance.
type Run<T> = Box<
    dyn for<'a> FnOnce(
            &'a DnsProvider,
            &'a mut Store<State>,
        ) -> Running<'a, Result<T, ProviderError>>
        + Send,
>;

/// A DNS provider plugin bound to an account. Every method is one call in a fresh instance.
///
/// It keeps the version of the plugin that it was created from. Watch
/// [`Plugins::changes`](crate::Plugins::changes) and create a new one when the plugin changes.
#[derive(Clone)]
pub struct DnsPlugin {
    plugin: Plugin,
    binding: Arc<Binding>,
}

impl Plugin {
    /// This plugin as the DNS provider of one binding. Keep the result while the binding stays the
    /// same, because it keeps its HTTP connections open.
    pub fn dns(&self, grants: Arc<Grants>) -> DnsPlugin {
        let fits = self.check(&grants);
        DnsPlugin {
            plugin: self.clone(),
            binding: self.bind(grants, fits),
        }
    }
}

impl DnsPlugin {
    /// What this provider supports.
    pub async fn describe(&self) -> Result<Capabilities, CallError> {
        let run: Run<_> = Box::new(|guest, store| {
            Box::pin(async move {
                Ok(Ok(guest
                    .portolan_dns_provider()
                    .call_describe(store)
                    .await?
                    .into()))
            })
        });
        self.call("describe", Http::Refused, run, |_| Ok(())).await
    }

    /// Checks the binding's settings: against the manifest's schema, then with the plugin itself.
    pub async fn validate(&self) -> Result<(), CallError> {
        let settings = self.binding.settings.clone();
        let run: Run<_> = Box::new(move |guest, store| {
            Box::pin(async move {
                Ok(guest
                    .portolan_dns_provider()
                    .call_validate(store, &settings)
                    .await?
                    .map_err(Into::into))
            })
        });
        self.call("validate", Http::Refused, run, |()| Ok(())).await
    }

    /// One page of the account's zones.
    pub async fn zones(&self, cursor: Option<&str>) -> Result<ZonePage, CallError> {
        let cursor = cursor.map(str::to_owned);
        let given = cursor.clone();
        let run: Run<ZonePage> = Box::new(move |guest, store| {
            Box::pin(async move {
                let answer = guest
                    .portolan_dns_provider()
                    .call_zones(store, cursor.as_deref())
                    .await?;
                Ok(answer.map(Into::into).map_err(Into::into))
            })
        });
        self.call("zones", Http::Allowed, run, |page| {
            advances(&given, &page.next)
        })
        .await
    }

    /// The lines that records of this zone can use.
    pub async fn lines(&self, zone: &str) -> Result<Vec<Line>, CallError> {
        let zone = zone.to_owned();
        let run: Run<Vec<Line>> = Box::new(move |guest, store| {
            Box::pin(async move {
                let answer = guest
                    .portolan_dns_provider()
                    .call_lines(store, &zone)
                    .await?;
                Ok(answer.map(convert::all).map_err(Into::into))
            })
        });
        self.call("lines", Http::Allowed, run, |lines| {
            distinct(lines.iter().map(|line| &line.code), |code| {
                format!("line `{code}`")
            })
        })
        .await
    }

    /// One page of the record sets of the zone, or of one name.
    pub async fn read(
        &self,
        zone: &str,
        name: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<RecordPage, CallError> {
        let zone = zone.to_owned();
        let name = name.map(str::to_owned);
        let cursor = cursor.map(str::to_owned);
        let asked = (name.clone(), cursor.clone());
        let run: Run<RecordPage> = Box::new(move |guest, store| {
            Box::pin(async move {
                let answer = guest
                    .portolan_dns_provider()
                    .call_read(store, &zone, name.as_deref(), cursor.as_deref())
                    .await?;
                Ok(answer.map(Into::into).map_err(Into::into))
            })
        });
        self.call("read", Http::Allowed, run, |page| {
            let (name, cursor) = &asked;
            advances(cursor, &page.next)?;
            for RecordSet { key, .. } in &page.sets {
                if name.as_ref().is_some_and(|name| *name != key.name) {
                    return Err(format!(
                        "it was asked for one name and also returned `{}`",
                        key.name
                    ));
                }
            }
            distinct(page.sets.iter().map(|set| &set.key), |key| {
                format!("record set {key}")
            })
        })
        .await
    }

    /// Returns each desired set as it will read back once it is written, or why it cannot be
    /// written. One result per set, in order, with the same key.
    pub async fn normalize(
        &self,
        zone: &str,
        wanted: &[RecordSet],
    ) -> Result<Vec<Result<RecordSet, ProviderError>>, CallError> {
        let zone = zone.to_owned();
        let sets: Vec<wit::RecordSet> = convert::all(wanted.to_vec());
        let run: Run<Vec<Result<RecordSet, ProviderError>>> = Box::new(move |guest, store| {
            Box::pin(async move {
                let answer = guest
                    .portolan_dns_provider()
                    .call_normalize(&mut *store, &zone, &sets)
                    .await?;
                let denial = store.data().denial();
                let each = |results| convert::each(results, denial.as_deref());
                Ok(answer.map(each).map_err(Into::into))
            })
        });
        self.call("normalize", Http::Allowed, run, |answers| {
            as_many(wanted.len(), answers.len())?;
            for (wanted, answer) in wanted.iter().zip(answers) {
                if let Ok(set) = answer
                    && set.key != wanted.key
                {
                    return Err(format!("record set {} became {}", wanted.key, set.key));
                }
            }
            Ok(())
        })
        .await
    }

    /// Makes changes and returns one result per change, in order. If the call as a whole fails, see
    /// [`CallError::may_have_acted`].
    pub async fn apply(
        &self,
        zone: &str,
        changes: &[Change],
    ) -> Result<Vec<Result<Outcome, ProviderError>>, CallError> {
        let zone = zone.to_owned();
        let count = changes.len();
        let changes: Vec<wit::Change> = convert::all(changes.to_vec());
        let run: Run<Vec<Result<Outcome, ProviderError>>> = Box::new(move |guest, store| {
            Box::pin(async move {
                let answer = guest
                    .portolan_dns_provider()
                    .call_apply(&mut *store, &zone, &changes)
                    .await?;
                let denial = store.data().denial();
                let each = |results| convert::each(results, denial.as_deref());
                Ok(answer.map(each).map_err(Into::into))
            })
        });
        self.call("apply", Http::Allowed, run, |answers| {
            as_many(count, answers.len())
        })
        .await
    }

    /// The plugin behind this.
    pub fn plugin(&self) -> &Plugin {
        &self.plugin
    }

    /// The operator's grants.
    pub fn grants(&self) -> &Grants {
        &self.binding.grants
    }

    async fn call<T: Send + 'static>(
        &self,
        function: &'static str,
        http: Http,
        run: Run<T>,
        check: impl FnOnce(&T) -> Result<(), String>,
    ) -> Result<T, CallError> {
        let plugin = self.plugin.clone();
        let run: call::Run<T> = Box::new(move |store| {
            Box::pin(async move {
                let World::DnsProvider(pre) = plugin.world() else {
                    // A policy does not fit the binding, and `Plugin::records` is for the other world.
                    return Err(wasmtime::Error::msg("it does not export `provider`"));
                };
                let guest = pre.instantiate_async(&mut *store).await?;
                Ok(run(&guest, store).await?.map_err(OwnError::Provider))
            })
        });
        call::call(&self.plugin, &self.binding, function, http, run, check).await
    }
}

/// Rejects a page that names itself as the next one, which would be read forever.
fn advances(cursor: &Option<String>, next: &Option<String>) -> Result<(), String> {
    match next {
        Some(next) if cursor.as_ref() == Some(next) => {
            Err(format!("the page `{next}` names itself as the next one"))
        }
        _ => Ok(()),
    }
}

fn as_many(asked: usize, answered: usize) -> Result<(), String> {
    if asked == answered {
        return Ok(());
    }
    Err(format!("{answered} results for {asked} items"))
}

fn distinct<'a, T: Ord + 'a>(
    items: impl Iterator<Item = &'a T>,
    name: impl Fn(&T) -> String,
) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for item in items {
        if !seen.insert(item) {
            return Err(format!("{} appears twice", name(item)));
        }
    }
    Ok(())
}
