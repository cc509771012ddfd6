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
    /// With a token of the group.
    Token,
    /// With a certificate.
    Certificate,
    /// With the token in this member's `access.admin_token_file`.
    File,
    /// Not at all, on a member that lets everybody in.
    Anonymous,
    /// Not at all, and it may only do what anybody may.
    Nobody,
}

/// A client that was let in. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Identity {
    kind: IdentityKind,
    name: Arc<str>,
    role_name: Arc<str>,
    role: Arc<Role>,
    /// The revision of its document, which tells it from a later client of the same name; zero without a document.
    pub(crate) since: Revision,
    /// The revision of its role's document; none for a role that every group has.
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

    /// The holder of the token in this member's configuration: an administrator.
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

    /// A client that nobody has asked who it is, because the route is public.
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

    /// How it has proved who it is.
    pub fn kind(&self) -> IdentityKind {
        self.kind
    }

    /// Its name, as in the audit.
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// The name of its role.
    pub fn role_name(&self) -> &str {
        &self.role_name
    }

    /// What it may do.
    pub fn role(&self) -> &Role {
        &self.role
    }

    /// Whether it may do this.
    ///
    /// # Errors
    /// [`Refusal`]: a sentence with the command that would allow it.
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

/// For sentences: `token ops (role reader)`.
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

/// Who was refused, what was missing, and the command that would allow it.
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
    fn a_refusal_names_who_what_and_the_way_out() {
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
    fn a_role_of_the_operator_is_shown_with_the_missing_rule() {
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
    fn who_needs_no_credentials_is_an_administrator_and_nobody_is_not() {
        for scope in Scope::GRANTABLE {
            for administrator in [Identity::anonymous(), Identity::file()] {
                assert_eq!(administrator.may(scope, Verb::Write, Target::All), Ok(()));
            }
            let nobody = Identity::nobody();
            assert!(nobody.may(scope, Verb::Read, Target::All).is_err());
        }
    }
}
