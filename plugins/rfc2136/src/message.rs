//! DNS messages: queries and updates to send (RFC 1035, section 4; RFC 2136, section 2), and answers to
//! read.

use portolan_plugin::{
    names::{APEX, relative},
    rdata::{expand, name, name_of},
};

use crate::rdata;

/// The query type for a zone transfer.
pub(crate) const AXFR: u16 = 252;
pub(crate) const ANY_TYPE: u16 = 255;
const SOA: u16 = rdata::SOA;

const INTERNET: u16 = 1;
/// The class NONE (RFC 2136): "does not exist" in a prerequisite, and "delete this record" in an update.
const NONE: u16 = 254;
/// The class ANY (RFC 2136): "exists" in a prerequisite, and "delete all" in an update.
const ANY: u16 = 255;

const HEADER: usize = 12;
/// A compression pointer to the zone's name, which directly follows the header in every update. All names in the zone
/// end with it.
const ZONE_NAME: [u8; 2] = [0xc0, HEADER as u8];
/// The longest message over TCP, minus the space for the longest signature.
pub(crate) const MAX_MESSAGE: usize = u16::MAX as usize - 700;

/// A resource record in a DNS response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) name: String,
    pub(crate) code: u16,
    pub(crate) ttl: u32,
    /// The record's RDATA. Compression pointers are expanded for SOA and the managed types only.
    pub(crate) data: Vec<u8>,
}

/// The parsed contents of a DNS response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) rcode: u8,
    /// Whether the answer is authoritative (the AA flag). A referral to another zone is not.
    pub(crate) authoritative: bool,
    pub(crate) records: Vec<Record>,
}

impl Answer {
    /// Parses an answer. It leaves out records of other classes, and records under names that the daemon
    /// cannot write.
    pub(crate) fn parse(message: &[u8]) -> Option<Self> {
        let flags = number(message, 2)?;
        let mut at = HEADER;
        for _ in 0..number(message, 4)? {
            at = name::decode(message, at)?.1 + 4;
        }
        let mut records = Vec::new();
        for _ in 0..number(message, 6)? {
            let (owner, fixed) = name::decode(message, at)?;
            let (code, class) = (number(message, fixed)?, number(message, fixed + 2)?);
            let ttl = u32::from(number(message, fixed + 4)?) << 16
                | u32::from(number(message, fixed + 6)?);
            let start = fixed + 10;
            at = start + usize::from(number(message, fixed + 8)?);
            let raw = message.get(start..at)?;
            let data = match name_of(code) {
                Some(rtype) => expand(&rtype, message, start, at)?,
                None => raw.to_vec(),
            };
            // Names that need escapes are not supported.
            let name = name::text(&owner).filter(|name| !name.contains('\\'));
            if let (INTERNET, Some(name)) = (class, name) {
                records.push(Record { name, code, ttl, data });
            }
        }
        Some(Self { rcode: (flags & 0x0f) as u8, authoritative: flags & 0x0400 != 0, records })
    }
}

/// Builds a query message, or returns `None` if the name is invalid.
pub(crate) fn query(name: &str, code: u16) -> Option<Vec<u8>> {
    let mut message = vec![0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    message.extend(name::encode(name)?);
    message.extend(code.to_be_bytes());
    message.extend(INTERNET.to_be_bytes());
    Some(message)
}

/// An update of one zone, under construction.
pub(crate) struct Update<'a> {
    zone: &'a str,
    zone_section: Vec<u8>,
    prerequisites: Section,
    updates: Section,
    /// Whether a name or a record could not be encoded, which makes `finish` fail.
    broken: bool,
}

#[derive(Default)]
struct Section {
    count: usize,
    bytes: Vec<u8>,
}

impl<'a> Update<'a> {
    /// An update without prerequisites and changes.
    pub(crate) fn of(zone: &'a str) -> Self {
        let name = name::encode(zone);
        let broken = name.is_none();
        let mut zone_section = name.unwrap_or_default();
        zone_section.extend(SOA.to_be_bytes());
        zone_section.extend(INTERNET.to_be_bytes());
        Self {
            zone,
            zone_section,
            prerequisites: Section::default(),
            updates: Section::default(),
            broken,
        }
    }

    /// Adds one record to the prerequisite "the set consists of exactly these records". Call it once for each record of
    /// the set. TTLs are not compared.
    pub(crate) fn require(&mut self, name: &str, code: u16, data: &[u8]) {
        self.prerequisite(name, code, INTERNET, data);
    }

    /// Requires that a set of this type exists.
    pub(crate) fn require_some(&mut self, name: &str, code: u16) {
        self.prerequisite(name, code, ANY, &[]);
    }

    /// Requires that no set of this type exists.
    pub(crate) fn require_none(&mut self, name: &str, code: u16) {
        self.prerequisite(name, code, NONE, &[]);
    }

    /// Requires that nothing exists under the name.
    pub(crate) fn require_free(&mut self, name: &str) {
        self.prerequisite(name, ANY_TYPE, NONE, &[]);
    }

    /// Adds a record.
    pub(crate) fn add(&mut self, name: &str, code: u16, ttl: u32, data: &[u8]) {
        self.update(name, code, INTERNET, ttl, data);
    }

    /// Deletes a set.
    pub(crate) fn delete_set(&mut self, name: &str, code: u16) {
        self.update(name, code, ANY, 0, &[]);
    }

    /// Deletes a record.
    pub(crate) fn delete(&mut self, name: &str, code: u16, data: &[u8]) {
        self.update(name, code, NONE, 0, data);
    }

    fn prerequisite(&mut self, name: &str, code: u16, class: u16, data: &[u8]) {
        let written = self.prerequisites.write(self.zone, name, [code, class], 0, data);
        self.broken |= written.is_none();
    }

    fn update(&mut self, name: &str, code: u16, class: u16, ttl: u32, data: &[u8]) {
        let written = self.updates.write(self.zone, name, [code, class], ttl, data);
        self.broken |= written.is_none();
    }

    /// The complete message, or `None` if it is too long or contains an invalid name.
    pub(crate) fn finish(self) -> Option<Vec<u8>> {
        let count = |section: &Section| u16::try_from(section.count).ok();
        let mut message = vec![0, 0, 0x28, 0, 0, 1];
        message.extend(count(&self.prerequisites)?.to_be_bytes());
        message.extend(count(&self.updates)?.to_be_bytes());
        message.extend([0, 0]);
        message.extend(self.zone_section);
        message.extend(self.prerequisites.bytes);
        message.extend(self.updates.bytes);
        (!self.broken && message.len() <= MAX_MESSAGE).then_some(message)
    }
}

impl Section {
    fn write(
        &mut self,
        zone: &str,
        name: &str,
        code_and_class: [u16; 2],
        ttl: u32,
        data: &[u8],
    ) -> Option<()> {
        // Encode the whole name once only to check its length. The message stores it as labels plus a pointer to the
        // zone's name, which would hide that it is too long.
        name::encode(name)?;
        match relative(name, zone)? {
            APEX => {}
            below => name::push_labels(&mut self.bytes, below)?,
        }
        self.bytes.extend(ZONE_NAME);
        for number in code_and_class {
            self.bytes.extend(number.to_be_bytes());
        }
        self.bytes.extend(ttl.to_be_bytes());
        let length = u16::try_from(data.len()).ok()?;
        self.bytes.extend(length.to_be_bytes());
        self.bytes.extend_from_slice(data);
        self.count += 1;
        Some(())
    }
}

/// The 16-bit number at `at`.
fn number(message: &[u8], at: usize) -> Option<u16> {
    let octets = message.get(at..at + 2)?;
    Some(u16::from_be_bytes([octets[0], octets[1]]))
}
