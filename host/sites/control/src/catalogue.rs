//! What operators define: hooks, their credentials, and windows.

mod credentials;
mod hooks;
mod windows;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{Stored, check_revision, guarded_put, until_settled};
use portolan_consensus::{Revision, Txn, is_drafting};
use portolan_site_model::{SitesError, check_name};
use portolan_types::Document;

pub use self::credentials::{Credentials, SEALED};
pub use self::hooks::Hooks;
pub(crate) use self::hooks::all_hooks;
pub(crate) use self::windows::ScheduledWindow;
pub use self::windows::Windows;
use crate::forecaster::{self, Forecaster};
use crate::store::{SPACE, SiteStore};

/// A plan holds a copy of its hooks, and has to fit into one value.
const MAX_OF_A_KIND: usize = 100;

/// A kind of named document.
pub(crate) trait NamedDocument: Document + PartialEq + Send + Sync {
    const KEYS: &'static str;
    /// Its word in the command line.
    const KIND: &'static str;

    fn key(name: &str) -> String {
        format!("{}{name}", Self::KEYS)
    }
}

async fn load<D: NamedDocument>(
    store: &SiteStore,
    name: &str,
    if_match: Option<Revision>,
) -> Result<Option<Stored<D>>, SitesError> {
    check_name("name", name)?;
    let stored = store.documents.load::<D>(&D::key(name), Linearizable).await?;
    let revision = stored.as_ref().map_or(Revision::ZERO, |it| it.modified);
    check_revision(name, if_match, revision)?;
    Ok(stored)
}

async fn find<D: NamedDocument>(
    store: &SiteStore,
    name: &str,
    if_match: Option<Revision>,
) -> Result<Stored<D>, SitesError> {
    let kind = D::KIND;
    let stored = load(store, name, if_match).await?;
    stored.ok_or_else(|| {
        SitesError::NotFound(format!(
            "there is no {kind} {name}; `portolan site {kind} list` shows them"
        ))
    })
}

/// Stores what `make` returns for the present document, unless that is the same.
async fn put<D: NamedDocument>(
    store: &SiteStore,
    name: &str,
    if_match: Option<Revision>,
    make: impl Fn(Option<&D>) -> Result<D, SitesError> + Send + Sync,
) -> Result<Stored<D>, SitesError> {
    let make = &make;
    until_settled(|| async move {
        let before = load::<D>(store, name, if_match).await?;
        let document = make(before.as_ref().map(|it| &it.document))?;
        let (created, read) = match before {
            Some(before) if before.document == document => return Ok(before),
            Some(before) => (Some(before.created), before.modified),
            None if store.documents.names(D::KEYS, Stale).await?.0.len() >= MAX_OF_A_KIND => {
                return Err(SitesError::Conflict(format!(
                    "the limit of {MAX_OF_A_KIND} is reached: delete a {} first",
                    D::KIND
                )));
            }
            None => (None, Revision::ZERO),
        };
        let modified = store.commit(guarded_put(&D::key(name), read, &document)).await?;
        Ok(Stored { document, created: created.unwrap_or(modified), modified })
    })
    .await
}

async fn delete<D: NamedDocument>(
    store: &SiteStore,
    name: &str,
    if_match: Option<Revision>,
) -> Result<(), SitesError> {
    until_settled(|| async move {
        let read = find::<D>(store, name, if_match).await?.modified;
        let txn = Txn::new().guard(SPACE, D::key(name), read).delete(SPACE, D::key(name));
        store.commit(txn).await.map(drop)
    })
    .await
}

/// Finds a misspelt site now, and not in the night. The sites of a draft are not known here.
async fn check_site(
    forecaster: &Forecaster,
    at: &str,
    site: Option<&str>,
) -> Result<(), SitesError> {
    let Some(site) = site.filter(|_| !is_drafting()) else {
        return Ok(());
    };
    let found = forecaster::find(&forecaster.sites().await?, site).map(drop);
    found.map_err(|error| SitesError::invalid(at, error.to_string()))
}

fn view<D: Into<V>, V>(stored: Stored<D>) -> Stored<V> {
    Stored { document: stored.document.into(), created: stored.created, modified: stored.modified }
}
