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

/// external-dns marks the records that it owns with TXT records. This returns the key under which Portolan stores such
/// a TXT record. The record moves to the ISP line `default`, and its original line becomes a prefix of its name. If
/// that name would be invalid, `key` is returned unchanged.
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

/// Converts the stored key of an ownership TXT record back to the key that external-dns uses. This is the inverse of
/// [`stored`], which encodes the ISP line as a label in the name. `None` if the name has no such label.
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

/// Returns the part of an external-dns ownership TXT record that survives a change of owner. For a plain record, that
/// is all labels except the owner. For an encrypted one, it is the nonce.
fn without_owner(content: &str) -> Option<String> {
    let text = String::from_utf8(strings(content).ok()?.concat()).ok()?;
    if text.starts_with(HERITAGE) {
        let labels = text.split_inclusive(',');
        return Some(labels.filter(|label| !label.starts_with(OWNER)).collect());
    }
    let is_base64 = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte));
    text.get(..NONCE).filter(|_| is_base64).map(str::to_owned)
}
