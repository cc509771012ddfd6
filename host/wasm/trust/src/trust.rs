//! Tracks which plugin versions the group trusts: tells the sandbox which to run, and lets operators change them.

mod trial;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use portolan_consensus::documents::{Documents, LostRace as _, Stored, decode, encode};
use portolan_consensus::{Consistency, Member, Revision, Space, Txn};
use portolan_sandbox::{Package, Plugin, PluginState, PluginStatus, Plugins, Trust, Verdict};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::component_store::ComponentStore;
use crate::holder::is_majority;
use crate::record::key;
use crate::retired::Retired;
use crate::users::list as users_in_words;
use crate::{Adopter, BrokenUser, Digest, Holder, PluginsError, Trusted, Users, VersionDiff};

/// The directory of stored components within a member's data directory. It has the same layout as a plugin directory.
pub fn component_dir(data: &Path) -> PathBuf {
    data.join("plugins")
}

/// What decides which version of a plugin runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TrustMode {
    /// The Raft group records which version of each plugin runs. It records a version when the plugin is first used,
    /// and changes it when an operator accepts another one.
    #[default]
    Accepted,
    /// The version in the plugin directory runs without an operator having to accept it.
    Directory,
}

/// The trusted versions of plugins.
#[derive(Clone)]
pub struct PluginTrust {
    pub(crate) member: Member,
    pub(crate) store: Documents,
    pub(crate) plugins: Plugins,
    pub(crate) mode: TrustMode,
    pub(crate) components: Arc<ComponentStore>,
    pub(crate) users: OnceLock<Arc<dyn Users>>,
    /// For each plugin whose trusted version this member cannot run, the reason.
    pub(crate) troubles: Arc<Mutex<BTreeMap<String, Message>>>,
    /// The trusted components that were found to be retired, so that they are read only once.
    pub(crate) retired: Arc<Mutex<BTreeMap<Digest, Arc<Retired>>>>,
}

/// The result of accepting a plugin version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Accepted {
    /// The plugin's name.
    pub name: String,
    /// The accepted version.
    pub version: String,
    /// The digest of the accepted component.
    pub digest: Digest,
    /// All members, and whether they have the component.
    pub members: Vec<Holder>,
}

impl PluginTrust {
    /// Creates the trust manager and lets it decide which versions of `plugins` run. `data` is the member's data
    /// directory.
    pub fn new(member: Member, plugins: Plugins, mode: TrustMode, data: &Path) -> Arc<Self> {
        let trust = Arc::new(Self {
            store: Documents::new(member.clone(), Space::Plugins),
            components: Arc::new(
                ComponentStore::new(component_dir(data)).within(member.lifecycle().disk_budget()),
            ),
            member,
            plugins,
            mode,

            users: OnceLock::new(),
            troubles: Arc::default(),
            retired: Arc::default(),
        });
        trust.answer_members();
        let weak = Arc::downgrade(&trust);
        trust.plugins.trusted_by(weak);
        trust
    }

    /// Returns a clone of this `PluginTrust` that sends its reads and writes of the Raft store through `member`.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self { member: member.clone(), store: self.store.through(member), ..self.clone() }
    }

    /// Registers the source that reports what uses each plugin, such as DNS providers and webhooks. Until then, all
    /// plugins count as unused.
    pub fn used_by(&self, users: Arc<dyn Users>) {
        // `set` fails only if `used_by` was called before. Ignore that, because the daemon calls `used_by` only once.
        let _ = self.users.set(users);
    }

    /// Returns a handle that marks a plugin as trusted by the Raft group on its first use. DNS providers, webhooks and
    /// other users of plugins hold the handle. It does not refer back to them, which avoids a reference cycle.
    pub fn adopter(&self) -> Adopter {
        Adopter(Some(Self { users: OnceLock::new(), ..self.clone() }))
    }

    /// The maximum allowed size of a plugin's WebAssembly file, in bytes.
    pub fn component_bytes(&self) -> usize {
        self.plugins.component_bytes()
    }

    /// Checks that plugins are managed through the API, not as files.
    ///
    /// # Errors
    /// [`PluginsError::Directory`] if plugins are managed as files in a directory.
    pub fn check_mode(&self) -> Result<(), PluginsError> {
        match self.mode {
            TrustMode::Accepted => Ok(()),
            TrustMode::Directory => Err(PluginsError::Directory),
        }
    }

    /// The status of all plugins on this member, including trusted ones that it does not have yet.
    pub async fn list(&self) -> Vec<PluginStatus> {
        if self.mode == TrustMode::Directory {
            return self.plugins.list();
        }
        let records = self.records(Consistency::Stale).await.unwrap_or_default();
        // Find the trusted plugins that are not loaded yet before listing the loaded ones, so that a plugin that loads
        // between the two steps is not missed.
        let awaited = Vec::from_iter(records.keys().map(|it| self.plugins.is_awaited(it)));
        let mut list = self.plugins.list();
        for ((name, trusted), is_awaited) in records.into_iter().zip(awaited) {
            if trusted.replaces_included {
                let is_in_program = |it: &PluginStatus| it.included && it.file.is_empty();
                list.retain(|it| {
                    !(it.name == name && it.state == PluginState::Held && is_in_program(it))
                });
            }
            let digest = trusted.digest.to_string();
            let is_listed = list.iter().any(|it| it.digest.as_ref() == Some(&digest));
            if !is_listed && is_awaited {
                let trouble = self.troubles.lock().get(&name).cloned();
                list.push(trusted.awaited(name, trouble));
            }
        }
        list
    }

    /// Whether this is a plugin that is bundled with the program and that nothing uses. Members of different releases
    /// may differ in such plugins without harm.
    pub fn is_spare(&self, status: &PluginStatus) -> bool {
        let is_in_program = status.included && status.file.is_empty();
        is_in_program && status.error.is_none() && self.digest(&status.name).is_none()
    }

    /// The record of a plugin's trusted version, as this member knows it.
    pub fn record(&self, name: &str) -> Option<Trusted> {
        let key = key(name);
        let record = self.member.peek(Space::Plugins, &key)?;
        decode(&key, &record.value).ok()
    }

    /// What would change if an operator accepted this plugin version. `None` unless the version is waiting for
    /// approval.
    pub async fn held(&self, status: &PluginStatus) -> Option<VersionDiff> {
        if status.state != PluginState::Held {
            return None;
        }
        let version = self.plugins.prepare_version(status.digest.as_ref()?).await?;
        let new = status.version.clone().unwrap_or_default();
        let trusted = self.record(&status.name)?;
        let held = VersionDiff::new(trusted, new, status.asks.as_ref()?, &status.imports);
        Some(VersionDiff { breaks: self.broken_by(&version).await.unwrap_or_default(), ..held })
    }

    /// Makes the group run this version of a plugin, once a majority of the voters has the component. `force` accepts
    /// the version even if it breaks some users of the plugin. After an error, the previous version keeps running.
    pub async fn accept(
        self: &Arc<Self>,
        name: &str,
        digest: Digest,
        by: &str,
        force: bool,
    ) -> Result<Accepted, PluginsError> {
        self.check_mode()?;
        let package = self.obtain(digest).await?;
        self.install(name, package, by, force).await
    }

    /// Like [`PluginTrust::accept`], but takes the component itself, so no member needs to have it yet.
    pub async fn install(
        self: &Arc<Self>,
        name: &str,
        package: Package,
        by: &str,
        force: bool,
    ) -> Result<Accepted, PluginsError> {
        self.check_mode()?;
        let trust = Arc::clone(self);
        let (name, by) = (name.to_owned(), by.to_owned());
        // Spawn the work, so that it continues if compiling takes longer than the client waits.
        let work = async move { trust.take_in(&name, package, (&by, force), None).await };
        let done = tokio::spawn(work).await;
        done.unwrap_or_else(|error| Err(PluginsError::Failed(Message::verbatim(error))))
    }

    /// Goes back to the version that was trusted before, through [`PluginTrust::accept`].
    pub async fn roll_back(
        self: &Arc<Self>,
        name: &str,
        by: &str,
        force: bool,
    ) -> Result<Accepted, PluginsError> {
        self.check_mode()?;
        let trusted = self.load(name).await?.ok_or_else(|| not_trusted(name))?;
        let previous = trusted.document.previous.ok_or_else(|| {
            PluginsError::NotFound(message!(
                "plugin-group-trusted-no-other-version",
                "the group has trusted no other version of the plugin {name} before"
            ))
        })?;
        self.accept(name, previous, by, force).await
    }

    /// Removes a plugin's trust record, so that no version of it is trusted. Files in plugin directories are not
    /// deleted.
    ///
    /// # Errors
    /// [`PluginsError::InUse`] if the plugin is in use. The error lists its users.
    pub async fn remove(&self, name: &str) -> Result<(), PluginsError> {
        self.check_mode()?;
        // `load` is a linearizable read, so it brings this member up to date. The check below looks for users of the
        // plugin. It therefore sees every provider or webhook that was configured before this request.
        let trusted = self.load(name).await?.ok_or_else(|| not_trusted(name))?;
        if let Some(users) = self.all_users().await?.remove(name) {
            let name = name.to_owned();
            return Err(PluginsError::InUse { name, users });
        }
        let key = key(name);
        let txn = Txn::new()
            .guard(Space::Plugins, key.as_str(), trusted.modified)
            .delete(Space::Plugins, key);
        self.store.commit(txn).await?;
        self.member.side_effect(|| tracing::info!(plugin = name, "plugin removed"));
        Ok(())
    }

    /// Checks, distributes and trusts a plugin version. With `expected`, it fails if the trust record has changed
    /// meanwhile.
    pub(crate) async fn take_in(
        &self,
        name: &str,
        package: Package,
        (by, force): (&str, bool),
        expected: Option<&Trusted>,
    ) -> Result<Accepted, PluginsError> {
        let package = self.check_signature(package).await?;
        let digest = Digest::of(&package.component);
        let version = match self.plugins.prepare_version(&digest.to_string()).await {
            Some(version) => version,
            None => self.plugins.load(package.clone()).await?,
        };
        let manifest = version.manifest();
        if manifest.name != name {
            return Err(PluginsError::OtherName {
                found: manifest.name.clone(),
                asked: name.to_owned(),
            });
        }
        // This read is linearizable, so it brings this member's copy of the store up to date. The member then knows all
        // users of the plugin (such as providers and webhooks) that were configured before this request.
        let before = self.load(name).await?;
        if expected.is_some() && expected != before.as_ref().map(|it| &it.document) {
            return Err(not_trusted(name));
        }
        if !force {
            let broken = self.broken_by(&version).await?;
            if !broken.is_empty() {
                return Err(PluginsError::Breaks {
                    name: name.to_owned(),
                    version: manifest.version.clone(),
                    broken,
                });
            }
        }
        let signature = package.signature.clone();
        self.keep(digest, package).await?;
        let members = self.spread(digest, signature).await;
        if !is_majority(&self.member.voters(), &members) {
            return Err(PluginsError::Minority(members));
        }
        let known = before.as_ref().map(|before| before.document.digest);
        let included = self.plugins.included_digest(name);
        let replaces_included = included.is_some_and(|it| it != version.digest());
        let trusted = match &before {
            // This version is already the trusted one, so keep its stored trust record. Update only
            // `replaces_included`, which says whether the operator prefers it to the version bundled with the program.
            Some(before) if known == Some(digest) => {
                Trusted { replaces_included, ..before.document.clone() }
            }
            _ => {
                Trusted { previous: known, replaces_included, ..Trusted::new(&version, digest, by) }
            }
        };
        if before.as_ref().is_none_or(|it| it.document != trusted) {
            let read = before.map_or(Revision::ZERO, |before| before.modified);
            // If storing the trust record fails, succeed anyway if a concurrent request has just stored the same plugin
            // version. That happens when a client times out and repeats its request.
            if let Err(error) = self.put(name, &trusted, read).await
                && self
                    .load(name)
                    .await?
                    .is_none_or(|it| it.document.digest != digest || known == Some(digest))
            {
                return Err(error);
            }
            // The store records which version of the plugin is trusted. Wait until this member has applied the new
            // record. Otherwise a Raft follower could read the old one and switch back to the previous version.
            let _ = self.load(name).await;
        }
        self.plugins.choose(version.clone());
        Ok(Accepted { name: name.to_owned(), version: manifest.version.clone(), digest, members })
    }

    /// Records `version` as the trusted version of its plugin, on the plugin's first use. Does nothing if the group
    /// already trusts a version.
    pub(crate) async fn settle(&self, version: &Plugin, by: &str) -> Result<(), PluginsError> {
        let name = &version.manifest().name;
        let is_settled = self.member.peek(Space::Plugins, &key(name)).is_some();
        if self.mode == TrustMode::Directory || is_settled {
            return Ok(());
        }
        let digest = version.digest().parse::<Digest>();
        let digest = digest.map_err(|error| PluginsError::Failed(error.0))?;
        self.obtain(digest).await?;
        let trusted = Trusted::new(version, digest, by);
        match self.put(name, &trusted, Revision::ZERO).await {
            // A concurrent request has already stored which version of this plugin is trusted.
            Err(error) if error.is_lost_race() => return Ok(()),
            settled => settled?,
        }
        self.plugins.choose(version.clone());
        Ok(())
    }

    async fn put(&self, name: &str, trusted: &Trusted, read: Revision) -> Result<(), PluginsError> {
        let key = key(name);
        let txn = Txn::new().guard(Space::Plugins, key.as_str(), read).put(
            Space::Plugins,
            key,
            encode(trusted),
        );
        self.store.commit(txn).await?;
        tracing::info!(
            plugin = name,
            version = trusted.version,
            digest = %trusted.digest,
            by = trusted.by,
            "the group trusts this version of a plugin"
        );
        Ok(())
    }

    async fn load(&self, name: &str) -> Result<Option<Stored<Trusted>>, PluginsError> {
        let consistency = Consistency::Linearizable;
        Ok(self.store.load(&key(name), consistency).await?)
    }

    /// The providers, webhooks and the like that use each plugin, as far as this member knows. Unused plugins are left
    /// out.
    pub async fn all_users(&self) -> Result<BTreeMap<String, Vec<Message>>, PluginsError> {
        match self.users.get() {
            Some(users) => users.all(&self.member).await,
            None => Ok(BTreeMap::new()),
        }
    }

    async fn broken_by(&self, version: &Plugin) -> Result<Vec<BrokenUser>, PluginsError> {
        match self.users.get() {
            Some(users) => users.broken_by(&self.member, version).await,
            None => Ok(Vec::new()),
        }
    }
}

impl Trust for PluginTrust {
    fn digest(&self, name: &str) -> Option<String> {
        if self.mode == TrustMode::Directory {
            return None;
        }
        let key = key(name);
        let record = self.member.peek(Space::Plugins, &key)?;
        let trusted = decode::<Trusted>(&key, &record.value);
        // If the record cannot be decoded, trust no version: return an empty digest, which matches no component.
        Some(trusted.map_or_else(|_| String::new(), |it| it.digest.to_string()))
    }

    fn admit(&self, version: Plugin) -> Verdict<'_> {
        Box::pin(async move {
            // In `TrustMode::Accepted`, do not check here whether a changed plugin file would break a provider or
            // webhook. The new version does not run until an operator accepts it.
            if self.mode == TrustMode::Accepted {
                return Ok(());
            }
            match self.broken_by(&version).await {
                Ok(broken) if !broken.is_empty() => Err(users_in_words(&broken)),
                _ => Ok(()),
            }
        })
    }
}

fn not_trusted(name: &str) -> PluginsError {
    PluginsError::NotFound(message!(
        "plugin-group-accepted-no-version-portolan",
        "the group has accepted no version of a plugin {name}; `portolan plugin list` shows all plugins"
    ))
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use portolan_consensus::testing::start_ready;
    use portolan_sandbox::{
        LoadError, PluginKind, Sandbox, SandboxOptions, SecretKey, SignatureError, Signers,
    };
    use prometheus::Registry;
    use serde_json::json;

    use super::*;

    /// A fake DNS provider that uses the plugin `alidns`. It exists while the flag is true.
    struct Ali(Mutex<bool>);

    #[async_trait]
    impl Users for Ali {
        async fn all(&self, _: &Member) -> Result<BTreeMap<String, Vec<Message>>, PluginsError> {
            let user = ("alidns".to_owned(), vec!["the provider ali".into()]);
            Ok(self.0.lock().then_some(user).into_iter().collect())
        }

        async fn broken_by(
            &self,
            _: &Member,
            _version: &Plugin,
        ) -> Result<Vec<BrokenUser>, PluginsError> {
            Ok(Vec::new())
        }
    }

    async fn trust(member: &Member, mode: TrustMode, data: &Path) -> Arc<PluginTrust> {
        trust_signed(member, mode, data, Signers::default()).await
    }

    async fn trust_signed(
        member: &Member,
        mode: TrustMode,
        data: &Path,
        signers: Signers,
    ) -> Arc<PluginTrust> {
        let sandbox = Sandbox::new(SandboxOptions::default(), &Registry::new()).unwrap();
        let plugins = Plugins::open_signed(sandbox, None, signers).await.unwrap();
        PluginTrust::new(member.clone(), plugins, mode, data)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn unsigned_component_is_neither_installed_nor_served_if_required() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("data");
        let member = start_ready(&data).await;
        let secret = SecretKey::parse(&SecretKey::generate().unwrap()).unwrap();
        let signers = Signers { keys: vec![secret.public()], are_required: true };
        let trust = trust_signed(&member, TrustMode::Accepted, &data, signers).await;
        let unsigned = Package { component: b"a component".to_vec(), signature: None };
        let digest = Digest::of(&unsigned.component);
        // Store the component as if from before signatures were required.
        trust.keep(digest, unsigned.clone()).await.unwrap();
        let missing = LoadError::Unsigned(SignatureError::Missing);
        let refused = trust.obtain(digest).await;
        assert!(matches!(refused, Err(PluginsError::Component(error)) if error == missing));
        let refused = trust.install("alidns", unsigned.clone(), "admin", true);
        let refused = refused.await.unwrap_err().to_string();
        assert!(refused.contains("`portolan plugin sign FILE"), "{refused}");

        let signature = secret.sign(&unsigned.component, "alidns 0.1.0");
        let signed = Package { signature: Some(signature), ..unsigned };
        trust.keep(digest, signed.clone()).await.unwrap();
        assert_eq!(trust.obtain(digest).await.unwrap(), signed);
        member.lifecycle().shutdown().await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_the_recorded_component_runs_and_its_record_stays_while_it_is_used() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("data");
        let member = start_ready(&data).await;
        let group = trust(&member, TrustMode::Accepted, &data).await;
        let user = Arc::new(Ali(Mutex::new(true)));
        group.used_by(user.clone());
        let trusted = Trusted {
            digest: Digest::of(b"a component"),
            version: "0.1.0".into(),
            kind: PluginKind::DnsProvider,
            size: 11,
            asks: serde_json::from_value(json!({"hosts": [], "credentials": [], "settings": {}}))
                .unwrap(),
            imports: vec![],
            by: "the provider ali".into(),
            at_ms: 1,
            previous: None,
            replaces_included: false,
        };
        let put = group.put("alidns", &trusted, Revision::ZERO);
        put.await.unwrap();
        let digest = trusted.digest.to_string();
        assert_eq!(group.digest("alidns"), Some(digest.clone()));
        assert_eq!(group.digest("powerdns"), None);
        let listed = group.list().await;
        assert_eq!(listed.len(), 1);
        assert_eq!(listed[0].state, PluginState::Awaited);
        assert_eq!(listed[0].digest, Some(digest));
        let lost = group.obtain(trusted.digest).await.unwrap_err().to_string();
        assert!(lost.starts_with("no member has the component"), "{lost}");

        // In the mode `Directory`, the trust record is ignored.
        let files = trust(&member, TrustMode::Directory, &data).await;
        assert_eq!(files.digest("alidns"), None);
        let refused = files.remove("alidns").await.unwrap_err().to_string();
        assert!(refused.contains("plugins_trust"), "{refused}");

        let refused = group.remove("alidns").await.unwrap_err().to_string();
        assert_eq!(refused, "the plugin alidns is used by the provider ali");
        *user.0.lock() = false;
        group.remove("alidns").await.unwrap();
        assert_eq!(group.digest("alidns"), None);
        let gone = group.remove("alidns").await;
        assert!(matches!(gone, Err(PluginsError::NotFound(_))));
        member.lifecycle().shutdown().await.unwrap();
    }
}
