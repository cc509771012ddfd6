//! The secrets that hooks and health checks send, encrypted with the cluster key.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_consensus::Consistency::Linearizable;
use portolan_consensus::documents::Stored;
use portolan_consensus::{ClusterKey, Revision, Space};
use portolan_keyring::{Sealed, Secrets};
use portolan_site_model::{Credential, CredentialView, HookCall, SitesError};
use portolan_types::{Document, message};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::check_credentials::check_unused;
use super::{NamedDocument, all_hooks, delete, find, put, view};
use crate::sites::Sites;
use crate::store::{SPACE, SiteStore};

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct SealedCredential {
    #[serde(flatten)]
    shown: CredentialView,
    sealed_value: String,
}

impl Document for SealedCredential {}

impl NamedDocument for SealedCredential {
    const KEYS: &'static str = "sites/credentials/";
    const KIND: &'static str = "credential";
}

impl Sealed for SealedCredential {
    const SPACE: Space = SPACE;
    const PREFIX: &'static str = Self::KEYS;

    fn visit(&mut self, name: &str, secrets: &mut Secrets<'_>) {
        secrets.visit(
            || message!("site-credential-of-hooks", "the credential {name} of hooks"),
            &Self::key(name),
            &mut self.sealed_value,
        );
    }
}

impl From<SealedCredential> for CredentialView {
    fn from(sealed: SealedCredential) -> Self {
        sealed.shown
    }
}

impl SealedCredential {
    pub(super) fn unsealed(self, key: &ClusterKey) -> Option<Credential> {
        let (value, CredentialView { name, origin, header }) = (self.open(key)?, self.shown);
        Some(Credential { name, origin, header: Some(header), value })
    }

    fn open(&self, key: &ClusterKey) -> Option<Zeroizing<String>> {
        let sealed = STANDARD.decode(&self.sealed_value).ok()?;
        let plain = key.open(&Self::key(&self.shown.name), &sealed).ok()?;
        Some(Zeroizing::new(std::str::from_utf8(&plain).ok()?.to_owned()))
    }
}

/// Manages the stored secrets that hooks send with their HTTP calls.
pub struct Credentials<'a>(pub(crate) &'a SiteStore);

impl Sites {
    /// The secrets that hooks send.
    pub fn credentials(&self) -> Credentials<'_> {
        Credentials(&self.store)
    }
}

impl Credentials<'_> {
    /// All credentials, by name.
    pub async fn list(&self) -> Result<Vec<Stored<CredentialView>>, SitesError> {
        let all = self.0.list::<SealedCredential>(SealedCredential::KEYS, Linearizable).await?;
        Ok(all.into_iter().map(view).collect())
    }

    /// One credential, without its value.
    pub async fn show(&self, name: &str) -> Result<Stored<CredentialView>, SitesError> {
        find::<SealedCredential>(self.0, name).await.map(view)
    }

    /// One credential with its secret value, which must never appear in a reply.
    pub async fn open(&self, name: &str) -> Result<Credential, SitesError> {
        let sealed = find::<SealedCredential>(self.0, name).await?.document;
        sealed.unsealed(&self.key()?).ok_or_else(|| {
            SitesError::Conflict(message!(
                "site-credential-sealed-another-cluster-key",
                "the credential {name} is sealed with another cluster key: set it again"
            ))
        })
    }

    /// The credential that a hook's HTTP call names. Fails if that credential is for another origin than the call's
    /// URL.
    pub(crate) async fn of(&self, call: &HookCall) -> Result<Option<Credential>, SitesError> {
        let Some(name) = &call.credential else {
            return Ok(None);
        };
        let refusal = match self.open(name).await {
            Ok(it) if it.origin == call.url()?.origin().ascii_serialization() => {
                return Ok(Some(it));
            }
            Ok(it) => message!(
                "site-is-sent-only-to",
                "{name} is sent only to {origin}",
                origin = it.origin
            ),
            Err(SitesError::NotFound(message)) => message,
            Err(error) => return Err(error),
        };
        Err(SitesError::invalid("call.credential", refusal))
    }

    /// Creates or replaces a credential. Site evacuations and returns that are under way use the new value.
    pub async fn set(
        &self,
        credential: Credential,
        if_match: Option<Revision>,
    ) -> Result<Stored<CredentialView>, SitesError> {
        let (shown, key) = (credential.check()?, self.key()?);
        if shown.origin != Credential::CHECKS {
            check_unused(&self.0.member, &shown.name).await?;
        }
        let stored = put(self.0, &shown.name, if_match, |before: Option<&SealedCredential>| {
            let sealed_value =
                match before.filter(|it| it.open(&key).as_ref() == Some(&credential.value)) {
                    Some(same) => same.sealed_value.clone(),
                    None => STANDARD.encode(
                        key.seal(&SealedCredential::key(&shown.name), credential.value.as_bytes()),
                    ),
                };
            Ok(SealedCredential { shown: shown.clone(), sealed_value })
        });
        stored.await.map(view)
    }

    /// Deletes a credential, unless a hook or a health check uses it.
    pub async fn delete(&self, name: &str, if_match: Option<Revision>) -> Result<(), SitesError> {
        for hook in all_hooks(self.0).await? {
            if hook.call.is_some_and(|it| it.credential.as_deref() == Some(name)) {
                return Err(SitesError::Conflict(message!(
                    "site-hook-sends-credential-change-delete",
                    "the hook {hook_name} sends the credential {name}: change or delete it first",
                    hook_name = hook.name
                )));
            }
        }
        check_unused(&self.0.member, name).await?;
        delete::<SealedCredential>(self.0, name, if_match).await
    }

    pub(super) fn key(&self) -> Result<ClusterKey, SitesError> {
        let key = self.0.member.cluster_key();
        key.ok_or_else(|| {
            SitesError::Unavailable(message!(
                "cluster-member-no-key-yet",
                "this member has no cluster key yet: it belongs to no group"
            ))
        })
    }
}
