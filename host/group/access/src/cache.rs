//! This member's copy of the tokens and roles in the store.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use portolan_consensus::documents::{Document, decode};
use portolan_consensus::{Page, Record, Revision};

use crate::error::LoginError;
use crate::holder::{Credential, Holder, LastUse};
use crate::identity::{Identity, IdentityKind};
use crate::role::{Role, built_in_with_name};
use crate::sessions::is_session;
use crate::token::TokenHash;

/// The key prefix of all tokens and roles, in the store's system space.
pub(crate) const PREFIX: &str = "access/";
pub(crate) const ROLES: &str = "access/roles/";
pub(crate) const TOKENS: &str = "access/tokens/";
/// The key prefix of the documents that record when each token was last used.
pub(crate) const USES: &str = "access/uses/";
/// A key in the store that marks that the first administrator's token has been stored.
pub(crate) const FIRST: &str = "access/first";

/// The tokens and roles of the group, as of one revision.
#[derive(Debug, Clone, Default)]
pub(crate) struct AccessCache {
    pub(crate) revision: Revision,
    /// Whether this copy has caught up with the group at least once. Until then, an unknown token may simply be new.
    pub(crate) is_current: bool,
    holders: BTreeMap<Arc<str>, Arc<CachedHolder>>,
    tokens: HashMap<TokenHash, Arc<CachedHolder>>,
    certificates: HashMap<String, Arc<CachedHolder>>,
    /// The custom roles by name. Each entry has the name as a shared string, the role, and the revision of the role's
    /// document.
    roles: BTreeMap<String, (Arc<str>, Arc<Role>, Revision)>,
}

/// A cached token or certificate, with the metadata that is not in its document.
#[derive(Debug)]
pub(crate) struct CachedHolder {
    pub(crate) name: Arc<str>,
    pub(crate) holder: Holder,
    /// The revision of the stored document of the token or certificate.
    pub(crate) modified: Revision,
    /// When the credential was last used, in milliseconds since 1970. Zero means never.
    pub(crate) used_ms: AtomicU64,
}

impl AccessCache {
    pub(crate) fn new(page: &Page, is_current: bool) -> Self {
        let mut cache = Self { revision: page.revision, is_current, ..Self::default() };
        for (key, record) in &page.items {
            cache.take(key, Some(record));
        }
        cache
    }

    /// Applies the change of one key to the cache. A document that cannot be read counts as absent.
    pub(crate) fn take(&mut self, key: &str, record: Option<&Record>) {
        if let Some(name) = key.strip_prefix(TOKENS) {
            self.forget(name);
            if let Some((record, holder)) = read(key, record) {
                self.add(name, holder, record.modified);
            }
        } else if let Some(name) = key.strip_prefix(ROLES) {
            match read(key, record) {
                Some((record, role)) => {
                    let role = (Arc::from(name), Arc::new(role), record.modified);
                    self.roles.insert(name.to_owned(), role);
                }
                None => drop(self.roles.remove(name)),
            }
        } else if let Some(name) = key.strip_prefix(USES)
            && let Some((_, LastUse { at_ms })) = read(key, record)
            && let Some(known) = self.holders.get(name)
        {
            known.used_ms.fetch_max(at_ms, Ordering::Relaxed);
        }
    }

    fn add(&mut self, name: &str, holder: Holder, modified: Revision) {
        let known = Arc::new(CachedHolder {
            name: name.into(),
            holder,
            modified,
            used_ms: AtomicU64::new(0),
        });
        match &known.holder.credential {
            Credential::Token(hash) => drop(self.tokens.insert(*hash, Arc::clone(&known))),
            Credential::Certificate(subject) => {
                self.certificates.insert(subject.clone(), Arc::clone(&known));
            }
        }
        self.holders.insert(Arc::clone(&known.name), known);
    }

    fn forget(&mut self, name: &str) {
        let Some(known) = self.holders.remove(name) else {
            return;
        };
        match &known.holder.credential {
            Credential::Token(hash) => drop(self.tokens.remove(hash)),
            Credential::Certificate(subject) => drop(self.certificates.remove(subject)),
        }
    }

    pub(crate) fn by_token(&self, token: &TokenHash) -> Option<&Arc<CachedHolder>> {
        self.tokens.get(token)
    }

    pub(crate) fn by_certificate(&self, subject: &str) -> Option<&Arc<CachedHolder>> {
        self.certificates.get(subject)
    }

    pub(crate) fn by_name(&self, name: &str) -> Option<&Arc<CachedHolder>> {
        self.holders.get(name)
    }

    /// All holders of tokens and certificates, sorted by name.
    pub(crate) fn holders(&self) -> impl Iterator<Item = &Arc<CachedHolder>> {
        self.holders.values()
    }

    /// The identity of a credential's holder, unless the credential has expired or its role is gone.
    pub(crate) fn admit(&self, known: &CachedHolder, now_ms: u64) -> Result<Identity, LoginError> {
        let CachedHolder { name, holder, .. } = known;
        if holder.has_expired(now_ms) {
            if is_session(name) {
                return Err(LoginError::SessionExpired);
            }
            return Err(LoginError::Expired { name: name.to_string(), role: holder.role.clone() });
        }
        let kind = match holder.credential {
            Credential::Token(_) => IdentityKind::Token,
            Credential::Certificate(_) => IdentityKind::Certificate,
        };
        let role = built_in_with_name(&holder.role).map(|(name, role)| (name, role, None));
        let own = || {
            let (name, role, modified) = self.roles.get(&holder.role)?.clone();
            Some((name, role, Some(modified)))
        };
        match role.or_else(own) {
            Some((role_name, role, role_since)) => {
                let mut identity = Identity::new(kind, Arc::clone(name), role_name, role);
                identity.since = known.modified;
                identity.role_since = role_since;
                Ok(identity)
            }
            None => Err(LoginError::NoRole { name: name.to_string(), role: holder.role.clone() }),
        }
    }
}

/// Decodes a record's document. An unreadable one is logged and treated as absent.
fn read<'a, D: Document>(key: &str, record: Option<&'a Record>) -> Option<(&'a Record, D)> {
    let record = record?;
    match decode(key, &record.value) {
        Ok(document) => Some((record, document)),
        Err(error) => {
            tracing::warn!(%error, "a token or role cannot be read and does not count");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_consensus::documents::encode;

    use super::*;

    fn record<D: Document>(document: &D, revision: u64) -> Record {
        Record {
            value: encode(document),
            created: Revision(revision),
            modified: Revision(revision),
        }
    }

    fn holder(credential: Credential, role: &str) -> Holder {
        Holder {
            credential,
            role: role.into(),
            created_ms: 0,
            created_by: "admin".into(),
            expires_ms: Some(100),
        }
    }

    #[test]
    fn changes_of_tokens_and_roles_take_effect_in_the_cache() {
        let (old, new) = (TokenHash::of("old"), TokenHash::of("new"));
        let mut cache = AccessCache::default();
        let first = holder(Credential::Token(old), "shop");
        cache.take("access/tokens/ci", Some(&record(&first, 1)));
        let known = Arc::clone(cache.by_token(&old).unwrap());
        let error = cache.admit(&known, 0).unwrap_err();
        assert!(matches!(error, LoginError::NoRole { .. }), "{error}");

        let role = Role { description: String::new(), rules: vec!["dns:read".parse().unwrap()] };
        cache.take("access/roles/shop", Some(&record(&role, 2)));
        let identity = cache.admit(&known, 0).unwrap();
        assert_eq!((&**identity.name(), identity.role_name()), ("ci", "shop"));
        let late = cache.admit(&known, 100).unwrap_err();
        assert!(matches!(late, LoginError::Expired { .. }), "{late}");

        let second = holder(Credential::Token(new), "reader");
        cache.take("access/tokens/ci", Some(&record(&second, 3)));
        assert!(cache.by_token(&old).is_none() && cache.by_token(&new).is_some());
        cache.take("access/tokens/ci", None);
        assert!(cache.by_token(&new).is_none() && cache.holders().next().is_none());
    }

    #[test]
    fn the_last_use_of_a_token_never_moves_backwards() {
        let mut cache = AccessCache::default();
        let ops = holder(Credential::Certificate("ops.example".into()), "reader");
        cache.take("access/tokens/ops", Some(&record(&ops, 1)));
        for at_ms in [50, 20] {
            cache.take("access/uses/ops", Some(&record(&LastUse { at_ms }, 2)));
        }
        cache.take("access/uses/gone", Some(&record(&LastUse { at_ms: 1 }, 2)));
        let known = cache.by_certificate("ops.example").unwrap();
        assert_eq!(known.used_ms.load(Ordering::Relaxed), 50);
    }

    #[test]
    fn an_unreadable_token_document_admits_nobody() {
        let mut cache = AccessCache::default();
        let hash = TokenHash::of("a");
        let good = record(&holder(Credential::Token(hash), "admin"), 1);
        cache.take("access/tokens/a", Some(&good));
        let newer = Record {
            value: (&br#"{"version":9,"written_by":"9.9.9","document":{}}"#[..]).into(),
            ..good
        };
        cache.take("access/tokens/a", Some(&newer));
        assert!(cache.by_token(&hash).is_none());
    }
}
