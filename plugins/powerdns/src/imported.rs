//! Stores the daemon's imported line data (which client addresses belong to which line) in the zone.
//!
//! The line data is too large to repeat in every Lua record that needs it, because the server compiles a Lua record for
//! each query. So the data is split into parts and stored once, with an index, in Lua records that answer no query. A
//! record that does answer loads the index and then the part that has the client's address.
//!
//! ```text
//! _portolan-lines    LUA "portolan='4:0 46f0a:1'"
//! 0._portolan-lines  LUA "portolan='4:default 4010001:CT-fj,CT 4010004:default'"
//! ```
//!
//! Each entry has the form `ADDRESS:VALUE`. The address is the start of an IP range: `4` or `6` for the family, then
//! hexadecimal digits without trailing zeros. In the index record, the value is the number of a data record. In a data
//! record, it lists the range's lines, most specific first.
//!
//! The daemon reads and writes the line data as one record set of the pseudo-type `LINES`, with one value for each
//! part. The set is returned only when its own name is read, not with the whole zone.

use portolan_plugin::{
    dns::{Change, Error, RecordKey, RecordSet, RecordValue},
    names::{with_dot, without_dot},
    sets::DEFAULT_LINE,
};

use crate::{
    api::{ChangeType, Rr, RrSet, Write},
    lines::LUA,
    rrset,
};

/// The pseudo record type under which the daemon reads and writes the line data.
pub(crate) const LINES: &str = "LINES";
const LABEL: &str = "_portolan-lines";
const OPENING: &str = "LUA \"portolan='";
const CLOSING: &str = "'\"";
/// The TTL of the line data records. It does not matter, because they answer no query.
const TTL: u32 = 3_600;

/// The domain name of the index record for the imported data that maps networks to ISP lines. The daemon reads and
/// writes that data as a `LINES` record set of the same name.
pub(crate) fn name(zone: &str) -> String {
    format!("{LABEL}.{zone}")
}

/// Lua code that looks up the client's lines, and returns the answer for the first one that is in the Lua table
/// `answers`.
pub(crate) fn lookup(answers: &str) -> String {
    format!(
        " local client=(bestwho:isIPv4() and '4' or '6')..bestwho:getRaw():gsub('.',function(byte) \
         return ('%02x'):format(byte:byte()) end) \
         local function find(name) portolan='' include(name) local found='' \
         for first,value in portolan:gmatch('(%x+):(%S+)') do if first>client then break end found=value end \
         return found end \
         local answers,part={answers},find('{LABEL}') \
         for line in (part=='' and '' or find(part..'.{LABEL}')):gmatch('[^,]+') do \
         if answers[line] then return answers[line] end end"
    )
}

/// Reads the imported mapping of networks to ISP lines from the zone, and returns it as a record set of the pseudo type
/// `LINES`. The zone stores the mapping in several records, plus one index record. If the index does not match those
/// records, the returned values are marked as disabled.
pub(crate) fn read(rrsets: &[RrSet], zone: &str) -> Option<RecordSet> {
    let name = name(zone);
    let mut found: Vec<(String, &str)> = stored(rrsets, &name)
        .map(|(name, rrset)| (name, text(rrset).unwrap_or_default()))
        .collect();
    let parts = found.iter().filter(|(own, _)| *own != name);
    let parts: Vec<&str> = parts.map(|(_, part)| *part).collect();
    let mut expected = records(&name, parts.clone());
    found.sort();
    expected.sort();
    let expected = expected.iter().map(|(name, text)| (name.clone(), text.as_str()));
    let enabled = expected.eq(found.iter().cloned());
    let value = |part: &&str| RecordValue { enabled, ..RecordValue::new((*part).to_owned()) };
    let key = RecordKey::new(name.clone(), LINES.to_owned(), DEFAULT_LINE);
    (!found.is_empty()).then(|| RecordSet::new(key, TTL, parts.iter().map(value).collect()))
}

/// The writes that apply a change of the `LINES` record set, which holds the imported mapping of IP networks to ISP
/// lines. They must be sent in one request.
pub(crate) fn writes(change: &Change, rrsets: &[RrSet], zone: &str) -> Result<Vec<Write>, Error> {
    let name = name(zone);
    let values = change.after.iter().flat_map(|set| &set.values);
    let parts: Vec<&str> = values.map(|value| value.content.as_str()).collect();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.,: ".contains(c);
    if change.key.name != name || !parts.iter().all(|part| part.chars().all(is_plain)) {
        return Err(Error::Invalid(format!(
            "the type {LINES} is for the daemon's line data at {name}"
        )));
    }
    let wanted = records(&name, parts);
    let surplus = stored(rrsets, &name).filter(|(own, _)| wanted.iter().all(|(it, _)| it != own));
    let mut writes: Vec<Write> = surplus.map(|(own, _)| rrset::clear(&own, LUA)).collect();
    writes.extend(wanted.iter().map(|(name, text)| Write {
        name: with_dot(name),
        rtype: LUA.to_owned(),
        changetype: ChangeType::Replace,
        ttl: Some(TTL),
        records: vec![Rr { content: format!("{OPENING}{text}{CLOSING}"), disabled: false }],
        comments: None,
    }));
    Ok(writes)
}

/// The name and text of each DNS record that stores the mapping of networks to ISP lines: one record for each of
/// `parts`, and an index record that lists them.
fn records(name: &str, mut parts: Vec<&str>) -> Vec<(String, String)> {
    parts.sort_by_key(|part| first_address(part));
    let (mut records, mut index) = (Vec::new(), Vec::new());
    for (number, part) in parts.into_iter().enumerate() {
        index.push(format!("{}:{number}", first_address(part)));
        records.push((format!("{number}.{name}"), part.to_owned()));
    }
    records.extend((!index.is_empty()).then(|| (name.to_owned(), index.join(" "))));
    records
}

fn first_address(part: &str) -> &str {
    part.split(':').next().unwrap_or_default()
}

/// PowerDNS's Lua record sets at the domain name `name` and at its subdomains, each with its own name.
fn stored<'a>(rrsets: &'a [RrSet], name: &str) -> impl Iterator<Item = (String, &'a RrSet)> {
    let (name, below) = (name.to_owned(), format!(".{name}"));
    let code = rrsets.iter().filter(|it| it.rtype == LUA && !it.records.is_empty());
    let named = code.map(|rrset| (without_dot(&rrset.name), rrset));
    named.filter(move |(own, _)| *own == name || own.ends_with(&below))
}

fn text(rrset: &RrSet) -> Option<&str> {
    match &rrset.records[..] {
        [only] if !only.disabled => only.content.strip_prefix(OPENING)?.strip_suffix(CLOSING),
        _ => None,
    }
}
