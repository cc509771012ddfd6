//! Decides which actions a page offers to its visitor. This is not access control: the API authorizes each request.

use minijinja::{Error, State};
use serde::Deserialize;

use crate::render::typed;

/// A rule of a role, as `GET /api/v1/access/me` returns it.
#[derive(Deserialize)]
struct Rule {
    verbs: Vec<String>,
    #[serde(default)]
    only: Vec<String>,
}

impl Rule {
    fn allows(&self, verb: &str, name: Option<&str>) -> bool {
        let matches = |pattern: &String| match (name, pattern.strip_suffix('*')) {
            (None, _) => false,
            (Some(name), Some(beginning)) => name.starts_with(beginning),
            (Some(name), None) => name == pattern,
        };
        let covers = self.only.is_empty() || self.only.iter().any(matches);
        covers && self.verbs.iter().any(|known| known == verb)
    }
}

/// `may("write", "dns", "example.com")` in a template: whether the visitor has this right. Without a name, the right
/// must cover the whole scope.
pub(crate) fn may(
    state: &State,
    verb: &str,
    scope: &str,
    name: Option<&str>,
) -> Result<bool, Error> {
    let me = state.lookup("me").unwrap_or_default();
    for rule in me.get_attr("rules").unwrap_or_default().try_iter()? {
        let is_about_it = rule.get_attr("scope")?.as_str() == Some(scope);
        if is_about_it && typed::<Rule>(&rule)?.allows(verb, name) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_limited_to_names_covers_only_those_names() {
        let rule = Rule { verbs: vec!["read".into()], only: vec!["shop/*".into(), "one".into()] };
        assert!(rule.allows("read", Some("shop/cart")) && rule.allows("read", Some("one")));
        assert!(!rule.allows("read", Some("ones")) && !rule.allows("read", None));
        assert!(!rule.allows("write", Some("one")));
    }
}
