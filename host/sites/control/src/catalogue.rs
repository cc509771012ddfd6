//! What operators define for moving sites: hooks, their credentials, maintenance windows, and site resources such as
//! databases.

mod check_credentials;
mod credentials;
mod hooks;
mod resources;
mod windows;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{PutDocument as _, Stored, guarded_put};
use portolan_consensus::{Restoration, Revision, Txn};
use portolan_keyring::SealedDocuments;
use portolan_site_model::{Hook, SitesError, check_name};
use portolan_types::mode::Mode;
use portolan_types::{Document, Message, ToMessage as _, message};

pub use self::check_credentials::CredentialProber;
pub use self::credentials::Credentials;
use self::credentials::SealedCredential;
pub use self::hooks::Hooks;
pub(crate) use self::hooks::all_hooks;
pub use self::resources::Resources;
pub(crate) use self::resources::SealedResource;
pub(crate) use self::windows::ScheduledWindow;
pub use self::windows::Windows;
use crate::forecaster;
use crate::sites::Sites;
use crate::store::{SPACE, SiteStore};

/// The kinds of documents of this crate that contain encrypted secrets.
pub const SEALED: [SealedDocuments; 2] =
    [SealedDocuments::of::<SealedCredential>(), SealedDocuments::of::<SealedResource>()];

/// The most documents of one kind, such as hooks. A site's move plan holds a copy of its hooks, and has to fit into one
/// value of the store.
const MAX_OF_A_KIND: usize = 100;

/// A kind of document that operators create and address by name.
pub(crate) trait NamedDocument: Document + PartialEq + Send + Sync {
    const KEYS: &'static str;
    /// The word for this kind of document in the command line.
    const KIND: &'static str;

    fn key(name: &str) -> String {
        format!("{}{name}", Self::KEYS)
    }
}

/// Adjusts a backup that is being restored. If `mode` is watch-only, makes its site resources (such as databases) and
/// hooks watch-only too. The restored Raft group then neither moves those resources nor calls those hooks.
pub fn restore_resources_and_hooks(restoration: &mut Restoration, mode: Mode) {
    if mode == Mode::Watch {
        restoration.update(SPACE, SealedResource::KEYS, |it: &mut SealedResource| {
            it.resource.mode = Some(mode)
        });
        restoration.update(SPACE, Hook::KEYS, |hook: &mut Hook| hook.mode = Some(mode));
    }
}

/// The mode (`manage` or `watch`) to store for a hook or a site resource after a request. `manage` is stored as `None`.
fn stored_mode(requested: Option<Mode>, before: Option<Mode>) -> Option<Mode> {
    requested.or(before).filter(|mode| *mode == Mode::Watch)
}

fn missing<D: NamedDocument>(name: &str) -> SitesError {
    let kind = D::KIND;
    SitesError::NotFound(message!(
        "site-no-portolan-list-shows",
        "there is no {kind} {name}; `portolan site {kind} list` shows them"
    ))
}

async fn find<D: NamedDocument>(store: &SiteStore, name: &str) -> Result<Stored<D>, SitesError> {
    check_name("name", name)?;
    let stored = store.documents.load(&D::key(name), Linearizable).await?;
    stored.ok_or_else(|| missing::<D>(name))
}

/// Stores the document that `make` builds from the current one. Nothing is written if the two are equal.
async fn put<D: NamedDocument>(
    store: &SiteStore,
    name: &str,
    if_match: Option<Revision>,
    make: impl Fn(Option<&D>) -> Result<D, SitesError> + Send + Sync,
) -> Result<Stored<D>, SitesError> {
    check_name("name", name)?;
    let (key, make) = (&D::key(name), &make);
    let replace = |before: Option<Stored<D>>| async move {
        let document = make(before.as_ref().map(|it| &it.document))?;
        let (created, read) = match before {
            Some(before) if before.document == document => return Ok(before),
            Some(before) => (Some(before.created), before.modified),
            None if store.documents.names(D::KEYS, Stale).await?.0.len() >= MAX_OF_A_KIND => {
                return Err(SitesError::Conflict(message!(
                    "site-limit-reached",
                    "the limit of {MAX_OF_A_KIND} is reached: delete a {kind} first",
                    kind = D::KIND
                )));
            }
            None => (None, Revision::ZERO),
        };
        let modified = store.commit(guarded_put(key, read, &document)).await?;
        Ok(Stored { document, created: created.unwrap_or(modified), modified })
    };
    store.documents.change(key, &Message::verbatim(name), if_match, replace).await
}

async fn delete<D: NamedDocument>(
    store: &SiteStore,
    name: &str,
    if_match: Option<Revision>,
) -> Result<(), SitesError> {
    check_name("name", name)?;
    let key = &D::key(name);
    let delete = |stored: Option<Stored<D>>| async move {
        let read = stored.ok_or_else(|| missing::<D>(name))?.modified;
        store.commit(Txn::new().delete_if(SPACE, key, read)).await.map(drop)
    };
    store.documents.change(key, &Message::verbatim(name), if_match, delete).await
}

/// Checks that a named site exists, so that a misspelling is found at once and not during an outage. The check is
/// skipped while desired-state files are applied, because site names are then checked against the sites that those
/// files define.
async fn check_site(sites: &Sites, at: &str, site: Option<&str>) -> Result<(), SitesError> {
    let Some(site) = site.filter(|_| !sites.takes_files) else {
        return Ok(());
    };
    let found = forecaster::find(&sites.forecaster.sites().await?, site).map(drop);
    found.map_err(|error| SitesError::invalid(at, error.to_message()))
}

fn view<D: Into<V>, V>(stored: Stored<D>) -> Stored<V> {
    Stored { document: stored.document.into(), created: stored.created, modified: stored.modified }
}
