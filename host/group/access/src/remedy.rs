//! Builds the command that a "permission denied" error suggests. The command adds only the missing right to those that
//! the client already has.

use portolan_types::{Message, message};
use sha2::{Digest as _, Sha256};

use crate::decide::Target;
use crate::holder::MAX_NAME;
use crate::identity::Identity;
use crate::role::{Rule, SITE_ROLE, built_in};
use crate::scope::{Scope, Verb};

/// The command with which an administrator can give this client the refused right.
pub(crate) fn remedy(identity: &Identity, scope: Scope, verb: Verb, target: Target<'_>) -> Message {
    let new_token = |commands: &str| {
        message!(
            "access-administrator-can-make-token-may",
            "an administrator can make a token that may, with `{commands}`"
        )
    };
    match (scope, target) {
        (Scope::Push, Target::One(code)) => {
            let role = quoted(&format!("{SITE_ROLE}{code}"));
            return new_token(&format!(
                "portolan token create {} --role {role}",
                name(&["router", code])
            ));
        }
        (Scope::Push, _) => {
            return new_token(&format!("portolan token create NAME --role {SITE_ROLE}CODE"));
        }
        // Suggest a token with the role `metrics`, the least privileged role that may use this route. Only the role for
        // dyndns routers may not use it.
        (Scope::Own, _) => return new_token("portolan token create NAME --role metrics"),
        _ => {}
    }
    let pattern = match target {
        _ if scope.item().is_none() => String::new(),
        Target::One(name) => name.to_owned(),
        Target::Prefix(prefix) => format!("{prefix}*"),
        Target::All | Target::Unread => String::new(),
    };
    let more = match pattern.as_str() {
        "" => format!("{scope}:{verb}"),
        pattern => format!("{scope}:{verb}:{pattern}"),
    };
    let rules = identity.role().rules.iter().filter(|it| it.scope != Scope::Push);
    let rules = rules.flat_map(Rule::texts).chain([more]);
    let rules: String = rules.map(|it| format!(" --allow {}", quoted(&it))).collect();
    let role = identity.role_name();
    if built_in(role).is_none() {
        return message!(
            "access-administrator-can-allow-portolan-role",
            "an administrator can allow it with `portolan role set {role}{rules}`"
        );
    }
    // Suggest a new role: a built-in role cannot be changed, and the next larger one allows far more.
    let [role, token] =
        [role, &**identity.name()].map(|of| name(&[of, scope.name(), verb.name(), &pattern]));
    new_token(&format!(
        "portolan role set {role}{rules} && portolan token create {token} --role {role}"
    ))
}

/// Builds a descriptive name for a role or token that Portolan suggests creating. A name that had to be shortened or
/// stripped of characters ends in a hash. Otherwise two different suggestions could share a name, and one role would
/// overwrite the other.
fn name(parts: &[&str]) -> String {
    let whole = Vec::from_iter(parts.iter().copied().filter(|it| !it.is_empty())).join("-");
    let is_plain = |it: char| it.is_ascii_alphanumeric() || matches!(it, '-' | '_' | '.');
    if whole.len() <= MAX_NAME && whole.chars().all(is_plain) {
        return whole;
    }
    let digest = Sha256::digest(&whole);
    let end = format!("-{:02x}{:02x}{:02x}", digest[0], digest[1], digest[2]);
    let beginning = whole.chars().filter(|it| is_plain(*it)).take(MAX_NAME - end.len());
    String::from_iter(beginning) + &end
}

/// Quotes a word for the shell, if it needs quoting.
fn quoted(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || ":,./_-".contains(c);
    match text.chars().all(is_plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::holder::check_name;

    #[test]
    fn each_key_gets_a_valid_name_of_its_own() {
        let long = "a".repeat(100);
        let keys = ["", "ab", "a/b", "a*b", "上海", "北京", &long, &long[1..]];
        let names = BTreeSet::from(keys.map(|key| name(&["reader", "keys", key])));
        assert_eq!(names.len(), keys.len());
        assert!(names.iter().all(|it| check_name(it).is_ok()), "{names:?}");
    }
}
