//! Roles as data: rules of a scope, verbs and patterns.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, LazyLock};

use portolan_consensus::documents::Document;
use portolan_types::{InvalidValue, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scope::{Scope, Verb};

/// The maximum number of rules in a role.
const MAX_RULES: usize = 64;
/// The maximum length in bytes of a role's description, and of a pattern.
const MAX_TEXT: usize = 4096;

/// What the holders of a role may do: whatever one of its rules allows, and nothing else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Role {
    /// A human-readable description of the role.
    #[serde(default)]
    pub description: String,
    /// The role's rules. Each rule allows something; there are no deny rules.
    pub rules: Vec<Rule>,
}

impl Document for Role {}

/// Allows some verbs in one scope. As text: `dns:read,write`, `dns:write:example.com`, `keys:read:shop/*`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// The part of the API that the rule applies to.
    pub scope: Scope,
    /// The verbs that the rule allows in its scope.
    pub verbs: BTreeSet<Verb>,
    /// Limits the rule to the keys, zones or clusters that match these patterns. Without patterns, the rule covers the
    /// whole scope, including its lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub only: Vec<Pattern>,
}

/// Matches one name, or with a trailing `*` every name with that prefix. Names are keys, zones, or `namespace/cluster`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Pattern(String);

impl Pattern {
    /// A pattern from its text.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Whether the pattern matches every name with this prefix.
    pub fn covers(&self, prefix: &str) -> bool {
        self.0.ends_with('*') && self.matches(prefix)
    }

    /// Whether the pattern matches this name.
    pub fn matches(&self, name: &str) -> bool {
        match self.0.strip_suffix('*') {
            Some(beginning) => name.starts_with(beginning),
            None => name == self.0,
        }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Role {
    /// The site's code, if this is the role with which a router reports that site's public addresses.
    pub fn site(&self) -> Option<&str> {
        let rule = self.rules.first().filter(|it| it.scope == Scope::Push)?;
        rule.only.first().map(|Pattern(code)| code.as_str())
    }

    /// Validates the role. The error is the path of the invalid field, and a message.
    pub fn check(&self) -> Result<(), (String, Message)> {
        let wrong = |at: String, message: Message| Err((at, message));
        if self.description.len() > MAX_TEXT {
            return wrong("description".to_owned(), message!("console-is-too-long", "is too long"));
        }
        if self.rules.is_empty() {
            return wrong(
                "rules".to_owned(),
                message!(
                    "access-allow-nothing",
                    "allow nothing; name at least one, such as {{\"scope\": \"dns\", \"verbs\": [\"read\"]}}"
                ),
            );
        }
        if self.rules.len() > MAX_RULES {
            return wrong("rules".to_owned(), message!("access-are-more-than", "are more than 64"));
        }
        for (index, rule) in self.rules.iter().enumerate() {
            rule.check()
                .map_err(|(field, message)| (format!("rules[{index}].{field}"), message))?;
        }
        Ok(())
    }
}

impl Rule {
    fn new(scope: Scope, verbs: &[Verb]) -> Self {
        Self { scope, verbs: verbs.iter().copied().collect(), only: Vec::new() }
    }

    fn check(&self) -> Result<(), (String, Message)> {
        if self.verbs.is_empty() {
            return Err((
                "verbs".into(),
                message!("access-none-name", "are none; name read, write or both"),
            ));
        }
        if !self.only.is_empty() && self.scope.item().is_none() {
            let message = message!(
                "access-keys-zones-dns-clusters-shards",
                "is for keys, zones (dns) and clusters (shards); nothing in {scope} has a name to match",
                scope = self.scope
            );
            return Err(("only".into(), message));
        }
        for (index, Pattern(text)) in self.only.iter().enumerate() {
            let wrong = |message: Message| Err((format!("only[{index}]"), message));
            if text.is_empty() {
                return wrong(message!(
                    "access-empty-write",
                    "is empty; write a name, or the beginning of names and a *"
                ));
            }
            if text.len() > MAX_TEXT {
                return wrong(message!("console-is-too-long", "is too long"));
            }
            if self.scope == Scope::Dns && *text != text.to_ascii_lowercase() {
                return wrong(message!(
                    "access-not-lower-case-names-zones",
                    "is not in lower case, as the names of zones are"
                ));
            }
            if self.scope == Scope::Shards && !text.contains(['/', '*']) {
                return wrong(message!(
                    "access-not-cluster",
                    "is not a cluster; write namespace/cluster, or namespace/* for all"
                ));
            }
        }
        Ok(())
    }

    /// The rule as texts that can be parsed again, one for each pattern.
    pub fn texts(&self) -> Vec<String> {
        let verbs: Vec<&str> = self.verbs.iter().map(|verb| verb.name()).collect();
        let allowed = format!("{}:{}", self.scope, verbs.join(","));
        match &self.only[..] {
            [] => vec![allowed],
            only => only.iter().map(|it| format!("{allowed}:{it}")).collect(),
        }
    }
}

impl FromStr for Rule {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        // Split into at most three parts, because the pattern may itself contain colons and commas.
        let mut parts = text.splitn(3, ':');
        let scope = parts.next().unwrap_or_default().parse()?;
        let verbs = parts.next().ok_or_else(|| {
            InvalidValue(message!(
                "access-not-say-what-allows",
                "{text:?} does not say what it allows: write {text}:read or {text}:read,write"
            ))
        })?;
        let rule = Self {
            scope,
            verbs: verbs.split(',').map(str::parse).collect::<Result<_, _>>()?,
            only: parts.next().map(Pattern::new).into_iter().collect(),
        };
        match rule.check() {
            Ok(()) => Ok(rule),
            Err((field, message)) => Err(InvalidValue(message!("{field} {message}"))),
        }
    }
}

/// The names of the built-in roles, least privileged first. They cannot be changed.
pub const BUILT_IN: [&str; 4] = ["metrics", "reader", "operator", "admin"];

/// The prefix of the role name for a router that reports a site's public addresses. The site's code follows it. No
/// other role has a colon in its name.
pub const SITE_ROLE: &str = "site:";

/// The built-in role with this name: one of [`BUILT_IN`], or the role of a site's router.
pub fn built_in(name: &str) -> Option<Arc<Role>> {
    built_in_with_name(name).map(|(_, role)| role)
}

/// A built-in role together with its name. Every request with a token needs both, so they are shared rather than
/// copied.
pub(crate) fn built_in_with_name(name: &str) -> Option<(Arc<str>, Arc<Role>)> {
    if let Some(code) = name.strip_prefix(SITE_ROLE) {
        let role = Role {
            description: format!("pushes the addresses of the site {code}, and nothing else"),
            rules: vec![Rule {
                only: vec![Pattern::new(code)],
                ..Rule::new(Scope::Push, &[Verb::Write])
            }],
        };
        return Some((name.into(), Arc::new(role)));
    }
    let index = BUILT_IN.iter().position(|it| *it == name)?;
    Some((NAMES.get(index)?.clone(), ROLES.get(index)?.clone()))
}

/// The names in [`BUILT_IN`], as shared strings.
static NAMES: LazyLock<[Arc<str>; 4]> = LazyLock::new(|| BUILT_IN.map(Arc::from));

/// The built-in roles, in the order of [`BUILT_IN`].
static ROLES: LazyLock<[Arc<Role>; 4]> = LazyLock::new(|| {
    const READ: &[Verb] = &[Verb::Read];
    const BOTH: &[Verb] = &[Verb::Read, Verb::Write];
    let role = |description: &str, rules: &[(Scope, &[Verb])]| {
        let rules = rules.iter().map(|(scope, verbs)| Rule::new(*scope, verbs));
        Arc::new(Role { description: description.to_owned(), rules: rules.collect() })
    };
    [
        role("reads metrics", &[(Scope::Metrics, READ)]),
        role(
            "reads everything but the user's keys, passwords, tokens and backups",
            &[
                (Scope::Status, READ),
                (Scope::Members, READ),
                (Scope::Dns, READ),
                (Scope::Shards, READ),
                (Scope::Sites, READ),
                (Scope::Plugins, READ),
                (Scope::Metrics, READ),
                (Scope::Audit, READ),
            ],
        ),
        role(
            "does everything but change members, tokens, plugins and their grants, and restore backups",
            &[
                (Scope::Status, READ),
                (Scope::Keys, BOTH),
                (Scope::Members, READ),
                (Scope::Dns, BOTH),
                (Scope::Shards, BOTH),
                (Scope::Sites, BOTH),
                (Scope::Plugins, READ),
                (Scope::Metrics, READ),
                (Scope::Audit, READ),
                (Scope::Backup, READ),
            ],
        ),
        role("does everything", &Scope::GRANTABLE.map(|scope| (scope, BOTH))),
    ]
});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_round_trips_through_its_text() {
        for text in ["dns:read,write", "dns:write:example.com", "keys:read:a:b,c*"] {
            let rule: Rule = text.parse().unwrap();
            assert_eq!(rule.texts(), [text]);
        }
        let several = Rule {
            only: vec![Pattern::new("a/b"), Pattern::new("c/*")],
            ..Rule::new(Scope::Shards, &[Verb::Read])
        };
        assert_eq!(several.texts(), ["shards:read:a/b", "shards:read:c/*"]);
    }

    #[test]
    fn an_invalid_rule_is_refused_with_a_hint() {
        for (text, expected) in [
            ("zones:read", "there are status, keys"),
            ("dns", "write dns:read or dns:read,write"),
            ("dns:delete", "neither read nor write"),
            ("dns:read:", "only[0] is empty"),
            ("dns:read:Example.com", "lower case"),
            ("shards:read:shop", "namespace/cluster"),
            ("metrics:read:x", "nothing in metrics has a name"),
        ] {
            let error = text.parse::<Rule>().unwrap_err();
            assert!(error.0.contains(expected), "{text}: {error}");
        }
        let empty = Role { description: String::new(), rules: Vec::new() };
        assert_eq!(empty.check().unwrap_err().0, "rules");
    }

    #[test]
    fn the_built_in_roles_are_valid() {
        for name in BUILT_IN {
            assert_eq!(built_in(name).unwrap().check(), Ok(()), "{name}");
        }
        assert!(built_in("root").is_none());
    }
}
