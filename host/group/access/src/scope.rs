//! What there is to allow: the parts of the API, and reading or changing them.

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
    /// Information that anybody may have. No role names it.
    #[serde(skip)]
    Public,
    /// The members' own protocol. In clear, it is served only where clients need no credentials; over TLS,
    /// members prove by certificates who they are. No role names it.
    #[serde(skip)]
    Peers,
    /// What clients may know about themselves: every client that is known, except a router. No role names it.
    #[serde(skip)]
    Own,
    /// The addresses that the router of a site pushes. Only the role of that site has it.
    #[serde(skip)]
    Push,
    /// The state of everything on one page, and who leads.
    Status,
    /// The user's keys.
    Keys,
    /// The members of the group.
    Members,
    /// DNS providers, zones, sites, services and webhooks.
    Dns,
    /// Sharded clusters and their nodes.
    Shards,
    /// Whole sites: forecasts, evacuations, hooks and windows. It spans all zones and clusters.
    Sites,
    /// Plugins, and the hosts that they may reach.
    Plugins,
    /// Metrics.
    Metrics,
    /// Tokens and roles. Who may change them may do everything: a token of any role is one request away.
    Access,
    /// Who changed what.
    Audit,
    /// Copies of the whole store.
    Backup,
}

impl Scope {
    /// Those that a role can name.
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

    /// Its word in roles.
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

    /// What it has, for sentences: "may not change …".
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

    /// What the patterns of its rules select, in singular; none if its rules have no patterns.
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

/// What a request does with a scope.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    /// Reads, and reveals no secret.
    Read,
    /// Changes something, or reveals a secret.
    Write,
}

impl Verb {
    /// Its word in roles.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
        }
    }

    /// The verb of a sentence.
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
    fn a_scope_has_one_word_everywhere() {
        for scope in Scope::GRANTABLE {
            let json = serde_json::to_value(scope).unwrap();
            assert_eq!(json, scope.name());
            assert_eq!(scope.name().parse(), Ok(scope));
            assert_eq!(serde_json::from_value::<Scope>(json).unwrap(), scope);
        }
    }

    #[test]
    fn what_is_decided_without_roles_is_in_no_role() {
        for word in ["public", "peers", "own", "push", "everything"] {
            assert!(word.parse::<Scope>().is_err());
            assert!(serde_json::from_value::<Scope>(word.into()).is_err());
        }
    }
}
