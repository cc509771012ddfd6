//! The scopes and verbs that roles grant: the parts of the API, and reading or changing them.

use std::fmt;
use std::str::FromStr;

use portolan_types::{InvalidValue, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A part of the API. Every route belongs to one.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    /// Routes that anybody may use. A role cannot name this scope.
    #[serde(skip)]
    Public,
    /// The protocol between members. Without TLS it is served only where clients need no credentials; over TLS, members
    /// authenticate with certificates. A role cannot name this scope.
    #[serde(skip)]
    Peers,
    /// The API routes that any authenticated client may use, such as reading its own identity. The exception is a
    /// network router that only reports its site's addresses. A role cannot name this scope.
    #[serde(skip)]
    Own,
    /// The dyndns routes through which a router reports its site's public addresses. Only the role of that site's
    /// router has this scope.
    #[serde(skip)]
    Push,
    /// The status of the whole system, and which member is the leader.
    Status,
    /// The users' keys in the key-value store.
    Keys,
    /// The members of the group.
    Members,
    /// DNS providers, zones, sites, services and webhooks.
    Dns,
    /// Sharded clusters and their nodes.
    Shards,
    /// Operations on whole sites: outage forecasts, evacuations, hooks and maintenance windows. This scope is not
    /// limited to particular zones or clusters.
    Sites,
    /// Plugins, and the hosts that they may reach.
    Plugins,
    /// The permission scope that covers the daemon's metrics.
    Metrics,
    /// Tokens and roles. Write access here amounts to full access, because it can create a token with any role.
    Access,
    /// The audit log.
    Audit,
    /// Backups of the whole store.
    Backup,
}

impl Scope {
    /// The scopes that a role can name.
    pub const GRANTABLE: [Self; 11] = [
        Self::Status,
        Self::Keys,
        Self::Members,
        Self::Dns,
        Self::Shards,
        Self::Sites,
        Self::Plugins,
        Self::Metrics,
        Self::Access,
        Self::Audit,
        Self::Backup,
    ];

    /// The scope's name in the rules of roles.
    pub fn name(self) -> &'static str {
        match self {
            Self::Public => "public",
            Self::Peers => "peers",
            Self::Own => "own",
            Self::Push => "push",
            Self::Status => "status",
            Self::Keys => "keys",
            Self::Members => "members",
            Self::Dns => "dns",
            Self::Shards => "shards",
            Self::Sites => "sites",
            Self::Plugins => "plugins",
            Self::Metrics => "metrics",
            Self::Access => "access",
            Self::Audit => "audit",
            Self::Backup => "backup",
        }
    }

    /// A description of the scope's content, to complete the message "may not change …".
    pub(crate) fn content(self) -> Message {
        match self {
            Self::Public => message!("access-public-information", "public information"),
            Self::Peers => message!("access-members-protocol", "the members' protocol"),
            Self::Own => message!("access-its-own-identity", "its own identity"),
            Self::Push => {
                message!("access-addresses-site-router", "the addresses of a site as its router")
            }
            Self::Status => message!("access-status", "the status"),
            Self::Keys => Message::word("keys"),
            Self::Members => Message::word("members"),
            Self::Dns => Message::verbatim("DNS"),
            Self::Shards => message!("access-sharded-clusters", "sharded clusters"),
            Self::Sites => message!("access-whole-sites-plans", "whole sites and their plans"),
            Self::Plugins => {
                message!("access-plugins-and-their-grants", "plugins and their grants")
            }
            Self::Metrics => Message::word("metrics"),
            Self::Access => message!("access-tokens-and-roles", "tokens and roles"),
            Self::Audit => message!("access-audit", "the audit"),
            Self::Backup => Message::word("backups"),
        }
    }

    /// The singular noun for what patterns select in this scope, such as `zone`. `None` if the scope has no patterns.
    pub(crate) fn item(self) -> Option<&'static str> {
        match self {
            Self::Keys => Some("key"),
            Self::Dns => Some("zone"),
            Self::Shards => Some("cluster"),
            _ => None,
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Scope {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let found = Self::GRANTABLE.into_iter().find(|it| it.name() == text);
        found.ok_or_else(|| {
            let known = Self::GRANTABLE.map(Self::name).join(", ");
            InvalidValue(message!(
                "access-there-is-no-scope-there",
                "there is no scope {text:?}; there are {known}"
            ))
        })
    }
}

/// Whether a request reads or writes in its scope.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    /// The permission for requests that only read and reveal no secret.
    Read,
    /// Changes something, or reveals a secret.
    Write,
}

impl Verb {
    /// The verb's name in the rules of roles.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
        }
    }

    /// The verb as messages word it: `read` or `change`.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "change",
        }
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Verb {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        match text {
            "read" => Ok(Self::Read),
            "write" => Ok(Self::Write),
            other => Err(InvalidValue(message!(
                "access-neither-read-nor-write",
                "{other:?} is neither read nor write"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scope_has_the_same_name_in_rules_and_in_json() {
        for scope in Scope::GRANTABLE {
            let json = serde_json::to_value(scope).unwrap();
            assert_eq!(json, scope.name());
            assert_eq!(scope.name().parse(), Ok(scope));
            assert_eq!(serde_json::from_value::<Scope>(json).unwrap(), scope);
        }
    }

    #[test]
    fn internal_scopes_cannot_be_named_in_a_role() {
        for word in ["public", "peers", "own", "push", "everything"] {
            assert!(word.parse::<Scope>().is_err());
            assert!(serde_json::from_value::<Scope>(word.into()).is_err());
        }
    }
}
