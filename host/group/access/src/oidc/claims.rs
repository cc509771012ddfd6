//! The claims that an identity provider makes about a subject.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::Principal;

#[derive(Debug, Default, Deserialize)]
pub(super) struct Claims(Map<String, Value>);

impl Claims {
    /// A claim, or a part of one such as `realm_access.roles`. An e-mail address that is not verified counts as absent, because
    /// its user may have typed it.
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        if name == "email" && !self.has("email_verified", "true") {
            return None;
        }
        self.0.get(name).or_else(|| {
            let (first, rest) = name.split_once('.')?;
            rest.split('.').try_fold(self.0.get(first)?, |value, part| value.get(part))
        })
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str().filter(|it| !it.is_empty())
    }

    /// Whether a claim equals this value, or is a list that contains it.
    pub(super) fn has(&self, name: &str, wanted: &str) -> bool {
        match self.get(name) {
            Some(Value::Array(items)) => items.iter().any(|it| it == wanted),
            Some(Value::Bool(value)) => wanted.parse() == Ok(*value),
            value => value.is_some_and(|it| it == wanted),
        }
    }

    pub(super) fn subject(&self) -> &str {
        self.text("sub").unwrap_or_default()
    }

    /// A person's display name: the verified e-mail address, or else the preferred user name, or else the subject.
    pub(super) fn person(&self) -> &str {
        self.text("email").or(self.text("preferred_username")).unwrap_or(self.subject())
    }

    /// Adds the claims that only the UserInfo endpoint has, if they are about the same subject.
    pub(super) fn complete(&mut self, mut user_info: Self) {
        if user_info.subject() != self.subject() {
            return;
        }
        // Take `email` and `email_verified` from the same source: the ID token or the UserInfo endpoint. Otherwise one
        // source's `email_verified` could vouch for the other's address.
        let unused = if user_info.get("email").is_some() { &mut *self } else { &mut user_info };
        unused.0.retain(|name, _| name != "email" && name != "email_verified");
        for (name, value) in user_info.0 {
            self.0.entry(name).or_insert(value);
        }
    }

    pub(super) fn principal(&self, name: &str, role: Option<String>) -> Principal {
        let id = format!("{} {}", self.text("iss").unwrap_or_default(), self.subject());
        Principal { id, name: name.to_owned(), role }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims(value: Value) -> Claims {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn a_rule_matches_whole_values_in_lists_and_nested_claims() {
        let ann = claims(
            json!({"groups": ["sre-interns"], "realm": {"roles": ["dba"]}, "https://a.example/team": "web"}),
        );
        assert!(ann.has("groups", "sre-interns") && !ann.has("groups", "sre"));
        assert!(ann.has("realm.roles", "dba") && ann.has("https://a.example/team", "web"));
    }

    #[test]
    fn user_info_verifies_only_its_own_email_for_the_same_subject() {
        for (user_info, person) in [
            (json!({"sub": "1", "email_verified": true}), "1"),
            (json!({"sub": "2", "email": "ann@a.example", "email_verified": true}), "1"),
            (
                json!({"sub": "1", "email": "ann@a.example", "email_verified": "true"}),
                "ann@a.example",
            ),
        ] {
            let mut typed = claims(json!({"sub": "1", "email": "boss@a.example"}));
            typed.complete(claims(user_info));
            assert_eq!(typed.person(), person);
        }
    }
}
