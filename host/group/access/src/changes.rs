//! Creates, lists and revokes tokens, and lists and changes roles. Once a call returns, its change applies to writes
//! through any member, and to reads at this member.

use std::collections::BTreeMap;

use portolan_consensus::documents::{
    DocumentError, Stored, check_revision, guarded_put, until_settled,
};
use portolan_consensus::{Consistency, Error as StoreError, Revision, Space, Txn};
use portolan_types::{message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::access::Access;
use crate::cache::{ROLES, TOKENS, USES};
use crate::error::AccessError;
use crate::holder::{Credential, Holder, LastUse, check_name};
use crate::role::{BUILT_IN, Role, Rule, built_in};
use crate::sessions::is_session;
use crate::token::{PREFIX, Token};

/// The maximum length in characters of a certificate's common name (RFC 5280, ub-common-name).
const MAX_SUBJECT: usize = 64;

/// A token to create.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// The token's name, which must not be in use.
    pub name: String,
    /// The name of the token's role.
    pub role: String,
    /// The token's lifetime in seconds. If omitted, it never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_s: Option<u64>,
    /// The common name of a client certificate. If given, the client authenticates with that certificate, and no secret
    /// is created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
}

/// A token as it is listed. It contains no secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TokenView {
    /// The token's name.
    pub name: String,
    /// The name of the token's role.
    pub role: String,
    /// The common name of the client certificate that is used instead of a secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// When the token was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// The name of the client that created the token.
    pub created_by: String,
    /// When the token expires, in milliseconds since 1970. Null if it never expires.
    pub expires_ms: Option<u64>,
    /// Whether the token has expired.
    pub has_expired: bool,
    /// When the token was last used, in milliseconds since 1970 and accurate to the hour. Null if it was never used.
    pub used_ms: Option<u64>,
}

impl TokenView {
    fn new(name: String, holder: Holder, used_ms: Option<u64>) -> Self {
        Self {
            name,
            has_expired: holder.has_expired(now_ms()),
            role: holder.role,
            certificate: match holder.credential {
                Credential::Token(_) => None,
                Credential::Certificate(subject) => Some(subject),
            },
            created_ms: holder.created_ms,
            created_by: holder.created_by,
            expires_ms: holder.expires_ms,
            used_ms,
        }
    }
}

/// A role with its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoleView {
    /// The role's name.
    pub name: String,
    /// A human-readable description of the role.
    pub description: String,
    /// The rules that say what the role allows.
    pub rules: Vec<Rule>,
    /// Whether the role is built in. A built-in role cannot be changed.
    pub built_in: bool,
}

impl RoleView {
    /// Builds the API's view of a role.
    pub fn new(name: &str, role: &Role) -> Self {
        Self {
            name: name.to_owned(),
            description: role.description.clone(),
            rules: role.rules.clone(),
            built_in: built_in(name).is_some(),
        }
    }
}

impl Access {
    /// Creates a token, or registers a client certificate. The token's secret is returned only here. `by` is the name
    /// of the requesting client.
    ///
    /// # Errors
    /// If the name is taken, the role does not exist, or the store does not answer.
    pub async fn create_token(
        &self,
        new: NewToken,
        by: &str,
    ) -> Result<(TokenView, Option<Token>), AccessError> {
        check_name(&new.name)?;
        let token = new.certificate.is_none().then(Token::random);
        let credential = match (&token, new.certificate) {
            (Some(token), _) => Credential::Token(token.hash()),
            (None, subject) => {
                let subject = subject.unwrap_or_default();
                self.check_subject(&subject).await?;
                Credential::Certificate(subject)
            }
        };
        let created_ms = now_ms();
        let holder = Holder {
            credential,
            role: new.role,
            created_ms,
            created_by: by.to_owned(),
            expires_ms: expiry(created_ms, new.expires_s)?,
        };
        Ok((self.add_holder(new.name, holder).await?, token))
    }

    pub(crate) async fn add_holder(
        &self,
        name: String,
        holder: Holder,
    ) -> Result<TokenView, AccessError> {
        let key = format!("{TOKENS}{name}");
        let mut txn = guarded_put(&key, Revision::ZERO, &holder);
        if built_in(&holder.role).is_none() {
            // Make the transaction conditional on the role's revision, so that no token is created for a role that is
            // deleted concurrently.
            let role = self.own_role(&holder.role).await?;
            let role_key = format!("{ROLES}{}", holder.role);
            txn = txn.guard(Space::System, role_key, role.modified);
        }
        let revision = self.documents.commit(txn).await.map_err(|error| {
            match error {
                DocumentError::Store(StoreError::GuardFailed { key: taken, .. })
                    if *taken == *key =>
                {
                    AccessError::Conflict(message!("access-token-already", "there is a token {name} already; revoke it first with `portolan token delete {name}`"))
                }
                error => error.into(),
            }
        })?;
        self.copied(revision).await;
        Ok(TokenView::new(name, holder, None))
    }

    /// Lists all tokens, sorted by name.
    ///
    /// # Errors
    /// If the store does not answer, or a document cannot be read.
    pub async fn tokens(&self) -> Result<Vec<TokenView>, AccessError> {
        let holders = self.holders().await?;
        let uses = self.documents.list::<LastUse>(USES, Consistency::Stale);
        let uses: BTreeMap<String, u64> = uses
            .await?
            .into_iter()
            .filter_map(|(name, last)| Some((name, last.ok()?.document.at_ms)))
            .collect();
        let views = holders.into_iter().map(|(name, holder)| {
            let used_ms = uses.get(&name).copied();
            TokenView::new(name, holder, used_ms)
        });
        Ok(views.collect())
    }

    /// Revokes a token. From now on this member refuses it.
    ///
    /// # Errors
    /// If the name is unknown, or the store does not answer.
    pub async fn revoke_token(&self, name: &str) -> Result<(), AccessError> {
        if name.contains(PREFIX) {
            // The caller has passed what looks like a token's secret instead of its name, so do not quote it in the
            // error.
            return Err(AccessError::invalid(
                "name",
                message!(
                    "access-looks-like-token-itself",
                    "looks like a token itself; give its name, which `portolan token list` shows"
                ),
            ));
        }
        let key = format!("{TOKENS}{name}");
        let revoked = until_settled(|| async {
            let stored = self.documents.load::<Holder>(&key, Consistency::Linearizable);
            let stored = stored.await?.ok_or_else(|| {
                let message = message!(
                    "access-no-token-portolan-token-list",
                    "there is no token {name}; `portolan token list` shows all"
                );
                AccessError::NotFound(message)
            })?;
            // Put the token's deletion first in the transaction. The token cache counts as up to date with a
            // transaction as soon as it has applied the first change, and the token must be gone by then.
            let txn = Txn::new()
                .guard(Space::System, key.as_str(), stored.modified)
                .delete(Space::System, key.as_str())
                .delete(Space::System, format!("{USES}{name}"));
            Ok::<_, AccessError>(self.documents.commit(txn).await?)
        });
        self.copied(revoked.await?).await;
        Ok(())
    }

    /// Lists all roles, the built-in ones first.
    ///
    /// # Errors
    /// If the store does not answer, or a document cannot be read.
    pub async fn roles(&self) -> Result<Vec<RoleView>, AccessError> {
        let common = BUILT_IN.iter().filter_map(|name| {
            let role = built_in(name)?;
            Some(RoleView::new(name, &role))
        });
        let mut roles: Vec<RoleView> = common.collect();
        let own = self.documents.list::<Role>(ROLES, Consistency::Linearizable);
        for (name, role) in own.await? {
            roles.push(RoleView::new(&name, &role?.document));
        }
        Ok(roles)
    }

    /// Reads a role and its revision, which is 0 for a built-in role.
    ///
    /// # Errors
    /// If the name is unknown, or the store does not answer.
    pub async fn get_role(&self, name: &str) -> Result<(RoleView, Revision), AccessError> {
        if let Some(role) = built_in(name) {
            return Ok((RoleView::new(name, &role), Revision::ZERO));
        }
        let stored = self.own_role(name).await?;
        Ok((RoleView::new(name, &stored.document), stored.modified))
    }

    /// Creates or replaces a custom role. The change applies to all tokens that have the role.
    ///
    /// # Errors
    /// If the role is built in, a rule is invalid, or the store does not answer.
    pub async fn set_role(&self, name: &str, role: Role) -> Result<RoleView, AccessError> {
        Ok(self.set_role_if(name, role, None).await?.0)
    }

    /// Creates or replaces a custom role if it has the revision `expected`, where 0 means that it must not exist. Also
    /// returns the new revision.
    ///
    /// # Errors
    /// If the role is built in, is invalid or has another revision, or if the store does not answer.
    pub async fn set_role_if(
        &self,
        name: &str,
        role: Role,
        expected: Option<Revision>,
    ) -> Result<(RoleView, Revision), AccessError> {
        check_name(name)?;
        refuse_built_in(name)?;
        role.check().map_err(|(at, message)| AccessError::invalid(at, message))?;
        let key = format!("{ROLES}{name}");
        let set = until_settled(|| async {
            // Make the write conditional on the role's current revision, so that the audit log shows the version of the
            // role that is really replaced.
            let old = self.member.get(Space::System, &key, Consistency::Linearizable);
            let old = old.await?.map_or(Revision::ZERO, |record| record.modified);
            check_revision(message!("access-role", "the role {name}"), expected, old)?;
            let txn = guarded_put(&key, old, &role);
            Ok::<_, AccessError>(self.documents.commit(txn).await?)
        });
        let revision = set.await?;
        self.copied(revision).await;
        Ok((RoleView::new(name, &role), revision))
    }

    /// Deletes a role that no token has.
    ///
    /// # Errors
    /// If the role is in use, is built in or does not exist, or if the store does not answer.
    pub async fn delete_role(&self, name: &str) -> Result<(), AccessError> {
        refuse_built_in(name)?;
        let role = self.own_role(name).await?;
        let holders = self.holders().await?.into_iter();
        let holders = holders.filter(|(_, holder)| holder.role == name);
        let holders = holders.filter(|(name, it)| !(is_session(name) && it.has_expired(now_ms())));
        let holders: Vec<String> = holders.map(|(holder, _)| holder).collect();
        if !holders.is_empty() {
            return Err(AccessError::Conflict(message!(
                "access-role-belongs-tokens",
                "the role {name} belongs to tokens; revoke them first: {holders}",
                holders = holders.join(", ")
            )));
        }
        let key = format!("{ROLES}{name}");
        let txn =
            Txn::new().guard(Space::System, key.as_str(), role.modified).delete(Space::System, key);
        let revision = self.documents.commit(txn).await?;
        self.copied(revision).await;
        Ok(())
    }

    async fn holders(&self) -> Result<Vec<(String, Holder)>, AccessError> {
        let stored = self.documents.list::<Holder>(TOKENS, Consistency::Linearizable);
        let stored = stored.await?.into_iter();
        let holders = stored.map(|(name, stored)| Ok((name, stored?.document)));
        holders.collect()
    }

    /// Loads a custom role from the store.
    async fn own_role(&self, name: &str) -> Result<Stored<Role>, AccessError> {
        let key = format!("{ROLES}{name}");
        let stored = self.documents.load(&key, Consistency::Linearizable);
        stored.await?.ok_or_else(|| {
            let message = message!(
                "access-no-role-portolan-role-list",
                "there is no role {name:?}; `portolan role list` shows all"
            );
            AccessError::NotFound(message)
        })
    }

    /// Checks that a certificate's common name has a valid length and is not registered already.
    async fn check_subject(&self, subject: &str) -> Result<(), AccessError> {
        if subject.is_empty() || subject.chars().count() > MAX_SUBJECT {
            let message = message!(
                "access-must-common-name-characters",
                "must be a common name of 1 to {MAX_SUBJECT} characters"
            );
            return Err(AccessError::invalid("certificate", message));
        }
        let holders = self.holders().await?;
        let wanted = Credential::Certificate(subject.to_owned());
        match holders.into_iter().find(|it| it.1.credential == wanted) {
            None => Ok(()),
            Some((name, _)) => Err(AccessError::Conflict(message!(
                "access-certificate-already",
                "the certificate {subject:?} is {name} already; revoke that first with `portolan token \
                 delete {name}`"
            ))),
        }
    }
}

fn refuse_built_in(name: &str) -> Result<(), AccessError> {
    match built_in(name) {
        None => Ok(()),
        Some(_) => Err(AccessError::Conflict(message!(
            "access-role-same-every-group-cannot",
            "the role {name} is the same in every group and cannot be changed; make one of your own, with \
             another name"
        ))),
    }
}

fn expiry(now_ms: u64, expires_s: Option<u64>) -> Result<Option<u64>, AccessError> {
    match expires_s {
        Some(0) => Err(AccessError::invalid(
            "expires_s",
            message!(
                "access-nobody-could-ever-use-token",
                "is 0, so nobody could ever use the token; leave it out for one that never expires"
            ),
        )),
        Some(seconds) => Ok(Some(now_ms.saturating_add(seconds.saturating_mul(1000)))),
        None => Ok(None),
    }
}
