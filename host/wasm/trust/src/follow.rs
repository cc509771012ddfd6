//! Makes each member store and run the plugin versions that the Raft store records as trusted. The leader adds missing
//! records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use portolan_consensus::documents::DocumentError;
use portolan_consensus::{Consistency, Space, Worker};
use portolan_sandbox::{LoadError, manifest_of};
use portolan_types::{Joined as _, Message, ToMessage as _};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::members::blocking;
use crate::record::PREFIX;
use crate::retired::Retired;
use crate::{Digest, PluginTrust, PluginsError, TrustMode, Trusted};

/// How often a member retries fetching the plugin components that it lacks, and how often the leader looks for plugins
/// that have no trusted version recorded in the store.
const INTERVAL: Duration = Duration::from_secs(5);
/// How often components that no trust record refers to are removed.
const CLEANING: Duration = Duration::from_secs(600);
/// How old a stored plugin component must be before it is removed as unreferenced. The delay is needed because a new
/// component is stored before the trust record that refers to it.
const UNUSED_FOR: Duration = Duration::from_secs(3_600);

impl PluginTrust {
    /// Keeps this member running the plugin versions that the store records as trusted, until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        if self.mode == TrustMode::Directory {
            return;
        }
        let follow = async {
            loop {
                if let Err(error) = self.follow().await {
                    tracing::debug!(%error, "the records of plugins could not be read");
                }
                sleep(INTERVAL).await;
            }
        };
        let clean = async {
            loop {
                sleep(CLEANING).await;
                if let Err(error) = self.clean().await {
                    tracing::debug!(%error, "components that nobody needs are still there");
                }
            }
        };
        let lead = |term: CancellationToken, worker: Worker| self.lead(term, worker);
        let leading = self.member.while_leading("plugins", stop.clone(), lead);
        tokio::join!(stop.run_until_cancelled(follow), stop.run_until_cancelled(clean), leading,);
    }

    /// Applies the stored records of which plugin versions are trusted, whenever they change. Returns when the store
    /// watch falls too far behind.
    async fn follow(&self) -> Result<(), DocumentError> {
        let (_, revision) = self.store.names(PREFIX, Consistency::Stale).await?;
        let mut watch = self.member.watch(Space::Plugins, PREFIX, revision);
        let mut changes = self.plugins.changes();
        loop {
            tokio::select! {
                changed = watch.next() => {
                    if changed.is_err() {
                        return Ok(());
                    }
                }
                () = self.keep_up(&mut changes) => {}
            }
        }
    }

    /// Applies the trust records again after each plugin change, and at regular intervals. Never returns.
    async fn keep_up(&self, changes: &mut watch::Receiver<u64>) {
        loop {
            self.step().await;
            // Retry after a while: a component that is being compiled, or is on a member that is down, may be available
            // by then.
            let _ = timeout(INTERVAL, changes.changed()).await;
        }
    }

    /// Makes this member keep a copy of, and run, the plugin versions that the Raft store records as trusted.
    async fn step(&self) {
        let records = match self.records(Consistency::Stale).await {
            Ok(records) => records,
            Err(error) => {
                tracing::warn!(%error, "cannot tell which versions of plugins are trusted");
                return;
            }
        };
        let steps = records.iter().map(|(name, trusted)| async move {
            let error = self.bring(name, trusted).await.err()?;
            Some((name.clone(), error.to_message()))
        });
        let troubles = join_all(steps).await.into_iter().flatten();
        let troubles: BTreeMap<String, Message> = troubles.collect();
        let before = std::mem::replace(&mut *self.troubles.lock(), troubles.clone());
        for (plugin, error) in troubles {
            if before.get(&plugin) != Some(&error) {
                tracing::warn!(
                    plugin,
                    error = error.as_str(),
                    "cannot run the trusted version of a plugin"
                );
            }
        }
        self.plugins.keep_chosen(|name| records.contains_key(name));
    }

    /// Fetches and stores a trusted version if necessary, and makes it run.
    async fn bring(&self, name: &str, trusted: &Trusted) -> Result<(), PluginsError> {
        let retired = self.retired.lock().get(&trusted.digest).cloned();
        if let Some(retired) = retired {
            return self.replace_retired((name, trusted), &retired).await;
        }
        let digest = trusted.digest.to_string();
        let loaded = self.plugins.prepare_version(&digest).await;
        let is_signed = self.plugins.signer(&digest).is_some();
        if let Some(version) = &loaded
            && self.components.has(trusted.digest, is_signed)
        {
            self.plugins.choose(version.clone());
            return Ok(());
        }
        let package = self.obtain(trusted.digest).await?;
        let version = match loaded {
            Some(version) => version,
            // Nothing to load: the component is in a plugin file or in the program, so it is already being compiled.
            None if self.plugins.has_source(&digest) => return Ok(()),
            None => match self.plugins.load(package).await {
                Err(reason @ LoadError::RetiredInterface { .. }) => {
                    let manifest = manifest_of(&self.obtain(trusted.digest).await?.component)?;
                    let retired = Arc::new(Retired { manifest, reason: reason.to_message() });
                    self.retired.lock().insert(trusted.digest, Arc::clone(&retired));
                    return self.replace_retired((name, trusted), &retired).await;
                }
                loaded => loaded?,
            },
        };
        self.plugins.choose(version);
        Ok(())
    }

    /// Deletes the stored WebAssembly files that are neither a plugin's trusted version nor its previous one.
    async fn clean(&self) -> Result<(), PluginsError> {
        // Use a linearizable read. Just after a restart, this member's local store may still lack the records of
        // trusted plugins.
        let records = self.records(Consistency::Linearizable).await?;
        let named = records.values().flat_map(|it| [Some(it.digest), it.previous]);
        let named: BTreeSet<Digest> = named.flatten().collect();
        let components = Arc::clone(&self.components);
        blocking(move || {
            let cleaned = components.keep_only(&named, UNUSED_FOR);
            cleaned.map_err(|error| PluginsError::Failed(error.to_message()))
        })
        .await
    }

    /// The leader's background task for plugins. It adds a trust record for each plugin that is in use without one, as
    /// earlier releases left them. It also upgrades the plugins that are bundled with the program.
    async fn lead(&self, term: CancellationToken, worker: Worker) {
        let settling = async {
            loop {
                let settled = self.settle_all().await;
                worker.report(&settled.and(self.upgrade_included().await));
                sleep(INTERVAL).await;
            }
        };
        let handing_over = async {
            if let Err(error) = self.hand_over_while_missing().await {
                tracing::debug!(%error, "cannot tell which plugins are in use");
            }
        };
        term.run_until_cancelled(join(settling, handing_over)).await;
    }

    async fn settle_all(&self) -> Result<(), PluginsError> {
        for (name, users) in self.all_users().await? {
            if let Some(version) = self.plugins.get(&name) {
                self.settle(&version, &users.joined(", ")).await?;
            }
        }
        Ok(())
    }

    /// All trust records, by plugin name.
    pub(crate) async fn records(
        &self,
        consistency: Consistency,
    ) -> Result<BTreeMap<String, Trusted>, DocumentError> {
        let listed = self.store.list::<Trusted>(PREFIX, consistency).await?;
        let records = listed.into_iter();
        records.map(|(name, stored)| Ok((name, stored?.document))).collect()
    }
}
