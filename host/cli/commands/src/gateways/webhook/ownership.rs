//! Ownership records: the TXT records with which external-dns marks the records that it manages. This module does no
//! I/O.
//!
//! external-dns puts the TXT record that marks ownership on the same ISP line as the owned record. But some providers
//! allow no TXT records on ISP lines, and others only if the line `default` has one too. So the record is stored on
//! `default`, below a label that names its line: `_line-ct._owner_a.www`.

use portolan_dns::{DomainName, LineCode, RecordKey};
use portolan_rdata::strings;

const PREFIX: &str = "_line-";
/// The ISP lines that appear by their lower-case code in the DNS names of ownership TXT records. Other line codes are
/// hex-encoded there.
const READABLE: [&str; 5] = ["CT", "CU", "CMCC", "CNEdu", "OverSea"];
const HERITAGE: &str = "heritage=external-dns";
const OWNER: &str = "external-dns/owner=";
/// The length, in base64 characters, of the nonce at the start of an ownership TXT record that external-dns has
/// encrypted (its option `--txt-encrypt-enabled`).
const NONCE: usize = 16;

/// The key under which Portolan stores an ownership TXT record of external-dns: on the line `default`, with the
/// original line as a prefix of the name. Returns `key` unchanged if that name would be invalid.
pub(super) fn stored(key: &RecordKey) -> RecordKey {
    let label = match key.line.as_str() {
        "default" => return key.clone(),
        line if READABLE.contains(&line) => line.to_ascii_lowercase(),
        line => hex::encode(line),
    };
    match DomainName::parse(&format!("{PREFIX}{label}.{}", key.name)) {
        Ok(name) => RecordKey { name, line: LineCode::default_line(), ..key.clone() },
        Err(_) => key.clone(),
    }
}

/// The inverse of [`stored`]: the key by which external-dns knows one of its ownership TXT records. None if the name in
/// `key` has no label that encodes an ISP line.
pub(super) fn claimed(key: &RecordKey) -> Option<RecordKey> {
    let (label, name) = key.name.as_str().strip_prefix(PREFIX)?.split_once('.')?;
    let readable = READABLE.iter().find(|it| it.eq_ignore_ascii_case(label));
    let line = match readable {
        Some(line) => (*line).to_owned(),
        None => String::from_utf8(hex::decode(label).ok()?).ok()?,
    };
    let claimed = RecordKey {
        name: DomainName::parse(name).ok()?,
        line: LineCode::parse(&line).ok()?,
        ..key.clone()
    };
    (key.rtype.is("TXT") && stored(&claimed) == *key).then_some(claimed)
}

/// Whether two ownership TXT records of external-dns are equal apart from their owner ID. The ID is ignored because,
/// with `--migrate-from-txt-owner`, external-dns sends the new ID while the stored record still has the old one.
pub(super) fn is_same_claim(one: &str, other: &str) -> bool {
    let one = without_owner(one);
    one.is_some() && one == without_owner(other)
}

/// The part of an ownership TXT record of external-dns that stays the same when its owner changes: its other labels or,
/// if it is encrypted, its nonce.
fn without_owner(content: &str) -> Option<String> {
    let text = String::from_utf8(strings(content).ok()?.concat()).ok()?;
    if text.starts_with(HERITAGE) {
        let labels = text.split_inclusive(',');
        return Some(labels.filter(|label| !label.starts_with(OWNER)).collect());
    }
    let is_base64 = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte));
    text.get(..NONCE).filter(|_| is_base64).map(str::to_owned)
}
