//! Searches the names of the users' keys. Values are never searched, because the audit log would have to record that as
//! an export.

use std::collections::BTreeSet;

use portolan_access::{Role, Scope, Verb};
use portolan_consensus::{Consistency, Key, Space, State};
use portolan_dns::TextFilter;
use portolan_types::message;

use crate::search::results::{Hit, HitGroup, HitKind};
use crate::search::searcher::{Searcher, Unreadable};

/// A search scans at most this many keys for a substring, and finds at most this many more by prefix. Substrings are
/// not indexed, and a store can have millions of keys.
const MOST_KEYS: usize = 100_000;

impl Searcher<'_> {
    pub(crate) async fn keys(&self) -> Result<HitGroup, Unreadable> {
        let state = self.member.state(Consistency::Stale).await?;
        let (filter, mut found) = (TextFilter::new(self.text), BTreeSet::<Key>::new());
        let (prefixes, singles) = readable(self.identity.role());
        let singles = singles.iter().map(String::as_str);
        let singles =
            singles.filter_map(|name| names(&state, name).next().filter(|key| **key == *name));
        let mut allowed = singles.chain(prefixes.iter().flat_map(|prefix| names(&state, prefix)));
        let looked_at = allowed.by_ref().take(MOST_KEYS);
        found.extend(looked_at.filter(|key| filter.matches(key)));
        let is_cut = allowed.next().is_some();
        if is_cut {
            let beginning = names(&state, self.text).take(MOST_KEYS);
            found.extend(beginning.filter(|key| self.may_read(Scope::Keys, key)));
        }
        let exact = found.get(self.text).into_iter();
        let others = found.iter().filter(|key| &***key != self.text);
        let hits = exact.chain(others).take(self.limit);
        let hits = hits.map(|key| Hit::new(key, None)).collect();
        let text = message!(
            "status-only-first-keys-searched",
            "only the first {MOST_KEYS} keys were searched; search for the beginning of a key to find others"
        );
        Ok(HitGroup {
            incomplete: is_cut.then_some(text),
            ..self.first_of(HitKind::Key, found.len(), hits)
        })
    }
}

fn names<'a>(state: &'a State, prefix: &'a str) -> impl Iterator<Item = Key> {
    state.list(Space::User, prefix).map(|row| row.key)
}

/// The keys that a role may read, as non-overlapping prefixes and single keys.
fn readable(role: &Role) -> (Vec<String>, Vec<String>) {
    let (mut prefixes, mut singles) = (Vec::new(), Vec::new());
    let rules = role.rules.iter();
    for rule in rules.filter(|it| it.scope == Scope::Keys && it.verbs.contains(&Verb::Read)) {
        prefixes.extend(rule.only.is_empty().then(String::new));
        for pattern in rule.only.iter().map(ToString::to_string) {
            match pattern.strip_suffix('*') {
                Some(prefix) => prefixes.push(prefix.to_owned()),
                None => singles.push(pattern),
            }
        }
    }
    prefixes.sort();
    prefixes.dedup_by(|later, earlier| later.starts_with(earlier.as_str()));
    (prefixes, singles)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readable_prefixes_do_not_overlap() {
        let rules = ["keys:read:ab*", "keys:read:a*", "keys:read:b", "keys:write:c*"];
        let role = Role {
            description: String::new(),
            rules: rules.map(|rule| rule.parse().unwrap()).into(),
        };
        assert_eq!(readable(&role), (vec!["a".into()], vec!["b".into()]));
    }
}
