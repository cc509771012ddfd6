//! The one place that decides what a role allows.

use crate::role::Role;
use crate::scope::{Scope, Verb};

/// The keys, zones or clusters that a request accesses, which are matched against the patterns of a role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target<'a> {
    /// The request accesses all keys, zones or clusters, as a list request does. A role allows this only through a rule
    /// that has no name patterns.
    All,
    /// One key, zone, or `namespace/cluster`. `namespace/` stands for the whole namespace.
    One(&'a str),
    /// All keys with this prefix.
    Prefix(&'a str),
    /// The key, zone or cluster is named only in the request body, which has not been read yet. The handler that reads
    /// the body must check access again.
    Unread,
}

/// Why a role does not allow a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingRight {
    /// The role has no rule for this verb in this scope.
    Rule,
    /// The role has a rule for this verb and scope, but its patterns do not cover the target.
    Pattern,
}

/// Whether a role allows a request.
///
/// # Errors
/// If the role does not permit the request. The error is the kind of right that the role lacks.
pub fn decide(
    role: &Role,
    scope: Scope,
    verb: Verb,
    target: Target<'_>,
) -> Result<(), MissingRight> {
    let is_own = scope == Scope::Own && role.site().is_none();
    if is_own || matches!(scope, Scope::Public | Scope::Peers) {
        return Ok(());
    }
    let mut missing = MissingRight::Rule;
    for rule in &role.rules {
        if rule.scope != scope || !rule.verbs.contains(&verb) {
            continue;
        }
        let covers = rule.only.is_empty()
            || match target {
                Target::All => false,
                Target::One(name) => rule.only.iter().any(|pattern| pattern.matches(name)),
                Target::Prefix(prefix) => rule.only.iter().any(|pattern| pattern.covers(prefix)),
                Target::Unread => true,
            };
        if covers {
            return Ok(());
        }
        missing = MissingRight::Pattern;
    }
    Err(missing)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::role::built_in;

    fn role(rules: &[&str]) -> Role {
        Role {
            description: String::new(),
            rules: rules.iter().map(|rule| rule.parse().unwrap()).collect(),
        }
    }

    #[test]
    fn each_built_in_role_allows_its_part() {
        let allowed = |name: &str| {
            let role = built_in(name).unwrap();
            let all = |verb| {
                let scopes = Scope::GRANTABLE.into_iter();
                let scopes = scopes.filter(|it| decide(&role, *it, verb, Target::All).is_ok());
                scopes.map(Scope::name).collect::<Vec<_>>().join(" ")
            };
            (all(Verb::Read), all(Verb::Write))
        };
        let everything = "status keys members dns shards sites plugins metrics access audit backup";
        assert_eq!(allowed("admin"), (everything.into(), everything.into()));
        assert_eq!(
            allowed("operator"),
            (
                "status keys members dns shards sites plugins metrics audit backup".into(),
                "keys dns shards sites".into()
            )
        );
        assert_eq!(
            allowed("reader"),
            ("status members dns shards sites plugins metrics audit".into(), String::new())
        );
        assert_eq!(allowed("metrics"), ("metrics".into(), String::new()));
    }

    #[test]
    fn only_a_site_role_may_push_addresses_and_it_may_do_nothing_else() {
        let router = built_in("site:home").unwrap();
        assert_eq!(router.site(), Some("home"));
        let may = |role: &Role, scope, verb| decide(role, scope, verb, Target::Unread).is_ok();
        assert!(may(&router, Scope::Push, Verb::Write));
        assert!(!may(&built_in("admin").unwrap(), Scope::Push, Verb::Write));
        for scope in Scope::GRANTABLE.into_iter().chain([Scope::Own]) {
            assert!(!may(&router, scope, Verb::Read) && !may(&router, scope, Verb::Write));
        }
    }

    #[test]
    fn a_pattern_covers_matching_names_but_not_the_whole_scope() {
        let role = role(&["dns:read,write:shop.example", "shards:read:shop/*"]);
        let may = |scope, target| decide(&role, scope, Verb::Read, target);
        assert_eq!(may(Scope::Dns, Target::One("shop.example")), Ok(()));
        let outside = Err(MissingRight::Pattern);
        for name in ["shop.example.com", "a.shop.example", "shop.exampl", ""] {
            assert_eq!(may(Scope::Dns, Target::One(name)), outside, "{name}");
        }
        assert_eq!(may(Scope::Dns, Target::All), outside);
        assert_eq!(may(Scope::Dns, Target::Unread), Ok(()));

        assert_eq!(may(Scope::Shards, Target::One("shop/cart")), Ok(()));
        assert_eq!(may(Scope::Shards, Target::One("shop/")), Ok(()));
        assert_eq!(may(Scope::Shards, Target::One("shopping/cart")), outside);
        let one = self::role(&["shards:read:shop/cart"]);
        let whole = decide(&one, Scope::Shards, Verb::Read, Target::One("shop/"));
        assert_eq!(whole, outside, "a namespace is more than one of its clusters");
    }

    #[test]
    fn a_request_without_a_matching_rule_is_refused() {
        let role = role(&["dns:read"]);
        let missing = Err(MissingRight::Rule);
        assert_eq!(decide(&role, Scope::Dns, Verb::Write, Target::All), missing);
        assert_eq!(decide(&role, Scope::Keys, Verb::Read, Target::All), missing);
        assert_eq!(decide(&role, Scope::Keys, Verb::Read, Target::Unread), missing);
        assert_eq!(decide(&role, Scope::Own, Verb::Read, Target::All), Ok(()));
    }
}
