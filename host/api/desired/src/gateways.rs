//! Finds the desired record sets that were written for ACME clients or external-dns, through Portolan's gateways for
//! them. These sets are not exported, do not count as drift, and are never pruned.

use std::collections::HashSet;

use portolan_dns::{Desired, RecordKey};

const CHALLENGE: &str = "_acme-challenge.";
/// How the text of an external-dns ownership record begins, unless it is encrypted.
const HERITAGE: &str = "heritage=external-dns";
/// external-dns marks its records with ownership TXT records. The first label of such a record's name can encode an ISP
/// line, and then starts with `LINE`. `OWNER` is the value that Portolan's manual recommends for external-dns's
/// `--txt-prefix`.
const LINE: &str = "_line-";
const OWNER: &str = "_owner_";

/// The record sets that external-dns owns in a zone, as pairs of name and upper-case type.
pub(crate) struct GatewaySets(HashSet<(String, String)>);

impl GatewaySets {
    pub(crate) fn among(sets: &[Desired]) -> Self {
        let claims = sets.iter().filter(|set| is_claim(set));
        Self(claims.flat_map(|set| claimed(&set.key)).collect())
    }

    pub(crate) fn has(&self, set: &Desired) -> bool {
        let RecordKey { name, rtype, .. } = &set.key;
        let is_challenge = rtype.is("TXT") && name.as_str().starts_with(CHALLENGE);
        is_challenge
            || !self.0.is_empty()
                && (is_claim(set) || self.0.contains(&(name.to_string(), rtype.to_string())))
    }
}

fn without_line(key: &RecordKey) -> &str {
    let name = key.name.as_str();
    let rest = name.strip_prefix(LINE).and_then(|it| it.split_once('.'));
    rest.map_or(name, |(_, rest)| rest)
}

fn is_claim(set: &Desired) -> bool {
    set.key.rtype.is("TXT")
        && (without_line(&set.key).starts_with(OWNER)
            || set.values.iter().any(|it| it.content.contains(HERITAGE)))
}

/// external-dns marks the records that it owns with TXT records. This returns the names and record types that one such
/// TXT record covers. For example, `_owner_a.www` covers the A records of `www`. Without a configured prefix, that TXT
/// record is named `a-www`. Older versions of external-dns name it just `www`.
fn claimed(claim: &RecordKey) -> Vec<(String, String)> {
    let pair = |rtype: &str, name: &str| {
        let wildcard = name.strip_prefix("_any.").map(|rest| format!("*.{rest}"));
        (wildcard.unwrap_or_else(|| name.to_owned()), rtype.to_ascii_uppercase())
    };
    let name = without_line(claim);
    if let Some((rtype, name)) = name.strip_prefix(OWNER).and_then(|it| it.split_once('.')) {
        return vec![pair(rtype, name)];
    }
    let typed = name.split_once('-').map(|(rtype, name)| pair(rtype, name));
    let own = ["a", "aaaa", "cname"].map(|rtype| pair(rtype, name));
    own.into_iter().chain(typed).collect()
}
