//! Who sends a request, and what they may do.

use std::sync::{Arc, LazyLock};

use portolan_consensus::Revision;
use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::decide::{MissingRight, Target, decide};
use crate::remedy::remedy;
use crate::role::{Pattern, Role, Rule, built_in};
use crate::scope::{Scope, Verb};

/// How a client has proved who it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum IdentityKind {
    /// The client presented a token of the group.
    Token,
    /// The client presented a TLS certificate.
    Certificate,
    /// The client presented the token in this member's `access.admin_token_file`.
    File,
    /// The client has no credentials, on a member that admits everybody as an administrator.
    Anonymous,
    /// The client is not authenticated, and may use only public routes.
    Nobody,
}

/// An authenticated client with its role. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Identity {
    kind: IdentityKind,
    name: Arc<str>,
    role_name: Arc<str>,
    role: Arc<Role>,
    /// The revision of the client's token document, which distinguishes it from a later token of the same name. Zero if
    /// it has no document.
    pub(crate) since: Revision,
    /// The revision of the stored definition of the client's role. `None` for a built-in role.
    pub(crate) role_since: Option<Revision>,
}

impl Identity {
    pub(crate) fn new(
        kind: IdentityKind,
        name: Arc<str>,
        role_name: Arc<str>,
        role: Arc<Role>,
    ) -> Self {
        Self { kind, name, role_name, role, since: Revision::ZERO, role_since: None }
    }

    /// The identity of a client that presents the token from this member's configuration. Such a client is an
    /// administrator.
    pub(crate) fn file() -> Self {
        static FILE: LazyLock<Identity> =
            LazyLock::new(|| administrator(IdentityKind::File, "file"));
        FILE.clone()
    }

    /// A client without credentials on a member that lets everybody in: an administrator.
    pub fn anonymous() -> Self {
        static ANONYMOUS: LazyLock<Identity> =
            LazyLock::new(|| administrator(IdentityKind::Anonymous, "anonymous"));
        ANONYMOUS.clone()
    }

    /// The identity of an unauthenticated client on a public route. It has no rights.
    pub fn nobody() -> Self {
        static NOBODY: LazyLock<Identity> = LazyLock::new(|| {
            let none = Role { description: "does what anybody may".into(), rules: Vec::new() };
            Identity::new(IdentityKind::Nobody, "nobody".into(), "none".into(), Arc::new(none))
        });
        NOBODY.clone()
    }

    /// A client without credentials that may read these clusters, and nothing else.
    pub fn reader_of_clusters(clusters: &[Pattern]) -> Self {
        let rule = |it: &Pattern| Rule {
            scope: Scope::Shards,
            verbs: [Verb::Read].into(),
            only: vec![it.clone()],
        };
        let role = Role { description: String::new(), rules: clusters.iter().map(rule).collect() };
        Self { role: Arc::new(role), ..Self::nobody() }
    }

    /// How the client has authenticated.
    pub fn kind(&self) -> IdentityKind {
        self.kind
    }

    /// The client's name, as the audit shows it.
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// The name of the client's role.
    pub fn role_name(&self) -> &str {
        &self.role_name
    }

    /// The client's role, which says what it may do.
    pub fn role(&self) -> &Role {
        &self.role
    }

    /// Checks that the client may use `verb` on `target` in `scope`.
    ///
    /// # Errors
    /// [`Refusal`] if the client lacks the right. The message names the command that would grant it.
    pub fn may(&self, scope: Scope, verb: Verb, target: Target<'_>) -> Result<(), Refusal> {
        decide(&self.role, scope, verb, target).map_err(|missing| {
            let refused = self.refused(scope, verb, target, missing);
            let remedy = remedy(self, scope, verb, target);
            Refusal(message!("{client} {refused}: {remedy}", client = self))
        })
    }

    fn refused(
        &self,
        scope: Scope,
        verb: Verb,
        target: Target<'_>,
        missing: MissingRight,
    ) -> Message {
        let (verb_word, content) = (Message::word(verb.word()), scope.content());
        let item = scope.item().filter(|_| missing == MissingRight::Pattern).map(Message::word);
        let Some(item) = item else {
            return message!("access-may-not", "may not {verb} {content}", verb = verb_word);
        };
        let rules = self.role.rules.iter();
        let rules = rules.filter(|rule| rule.scope == scope && rule.verbs.contains(&verb));
        let only = rules.flat_map(|rule| &rule.only).map(ToString::to_string);
        let (verb, only) = (verb_word, only.collect::<Vec<_>>().join(", "));
        match target {
            Target::One(name) => message!(
                "access-may-not-this-one",
                "may not {verb} the {item} {name:?}, only {only}"
            ),
            Target::Prefix(prefix) => message!(
                "access-may-not-this-prefix",
                "may not {verb} every {item} that begins with {prefix:?}, only {only}"
            ),
            Target::All | Target::Unread => message!(
                "access-may-only-some",
                "may only {verb} {only}, and this request is not about one {item}"
            ),
        }
    }
}

fn administrator(kind: IdentityKind, name: &str) -> Identity {
    let role = built_in("admin").unwrap_or_else(|| Identity::nobody().role);
    Identity::new(kind, name.into(), "admin".into(), role)
}

/// Describes the client in messages, as in `token ops (role reader)`.
impl ToMessage for Identity {
    fn to_message(&self) -> Message {
        let Self { name, role_name, .. } = self;
        match self.kind {
            IdentityKind::Token => message!("access-token-role", "token {name} (role {role_name})"),
            IdentityKind::Certificate => {
                message!("access-certificate-role", "certificate {name} (role {role_name})")
            }
            IdentityKind::File => {
                message!("access-token-admin-token-file", "the token of access.admin_token_file")
            }
            IdentityKind::Anonymous => {
                message!("access-client-without-credentials", "a client without credentials")
            }
            IdentityKind::Nobody => message!("access-nobody", "nobody"),
        }
    }
}

portolan_types::display_message!(Identity);

/// An authorization error that names the client, the missing right, and the command that would grant it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{0}")]
pub struct Refusal(Message);

#[cfg(test)]
mod tests {
    use super::*;

    fn token(name: &str, role_name: &str, role: Arc<Role>) -> Identity {
        Identity::new(IdentityKind::Token, name.into(), role_name.into(), role)
    }

    #[test]
    fn a_refusal_names_the_client_the_missing_right_and_the_remedy() {
        let metrics = token("ops", "metrics", built_in("metrics").unwrap());
        let refusal = metrics.may(Scope::Dns, Verb::Write, Target::One("a.example"));
        assert_eq!(
            refusal.unwrap_err().to_string(),
            "token ops (role metrics) may not change DNS: an administrator can make a token that may, with \
             `portolan role set metrics-dns-write-a.example --allow metrics:read --allow dns:write:a.example && \
             portolan token create ops-dns-write-a.example --role metrics-dns-write-a.example`"
        );
    }

    #[test]
    fn a_refusal_for_a_custom_role_suggests_adding_the_missing_rule() {
        let rules = ["dns:read", "dns:write:shop.*"];
        let role = Role {
            description: String::new(),
            rules: rules.iter().map(|rule| rule.parse().unwrap()).collect(),
        };
        let shop = token("ci", "shop", Arc::new(role));
        let refused = |target| shop.may(Scope::Dns, Verb::Write, target).unwrap_err();
        assert_eq!(
            refused(Target::One("other.example")).to_string(),
            "token ci (role shop) may not change the zone \"other.example\", only shop.*: an administrator \
             can allow it with `portolan role set shop --allow dns:read --allow 'dns:write:shop.*' --allow \
             dns:write:other.example`"
        );
        let all = refused(Target::All).to_string();
        assert!(all.contains("not about one zone"), "{all}");
        assert!(all.ends_with("--allow dns:write`"), "{all}");
    }

    #[test]
    fn anonymous_and_file_identities_are_administrators_and_nobody_is_not() {
        for scope in Scope::GRANTABLE {
            for administrator in [Identity::anonymous(), Identity::file()] {
                assert_eq!(administrator.may(scope, Verb::Write, Target::All), Ok(()));
            }
            let nobody = Identity::nobody();
            assert!(nobody.may(scope, Verb::Read, Target::All).is_err());
        }
    }
}
