//! A site's heartbeat in the zone: one signed TXT string. It says that the site is alive, and which lines it wants or
//! has taken.
//!
//! ```text
//! v=portolan1 site=sh rev=1042 seq=57 tag=9f31c0de plan=5d0c11ab saw=56.0 want=Ag mac=…
//! ```
//!
//! | word | meaning |
//! |---|---|
//! | `site` | the site that wrote it |
//! | `rev` | the revision of the configuration that the site follows |
//! | `seq` | increases with every value, and is above all that the writer has read (a Lamport clock) |
//! | `tag` | chosen at random at each start of the writer; tells two writers with one name apart |
//! | `at` | for people only: the provider's time in its last reply, in seconds since 1970 |
//! | `plan` | a fingerprint of the lines and their order, which is needed to read the sets |
//! | `saw` | by site name, the last sequence that the writer had read; shows that the value is not a replay |
//! | `group` | present if the writer has a quorum: then only the group moves lines |
//! | `want`, `hold` | the lines that the site claims, and those that it holds; base64 of their bits |
//! | `mac` | HMAC-SHA256 of everything before it, under the cluster key, for this zone, site and name only |

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use portolan_seal::ClusterKey;

use crate::lines::Lines;
use crate::plan::{ProtocolPlan, SiteName};

/// RFC 1035 §3.3: the longest character-string. Bytes.
const MAX_BYTES: usize = 255;
const MAC_BYTES: usize = 32;

/// The content of a site's heartbeat TXT record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Value {
    pub(crate) revision: u64,
    pub(crate) seq: u64,
    pub(crate) tag: u32,
    pub(crate) at: Option<u64>,
    pub(crate) plan: u32,
    /// The last heartbeat sequence number that the writer of this heartbeat had read from each site, in the order of
    /// the sites' names.
    pub(crate) saw: Vec<u64>,
    pub(crate) summary: ClaimSummary,
}

/// The part of a site's heartbeat that says whether the site has a quorum, which lines it wants, and which it has
/// taken.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ClaimSummary {
    pub(crate) group: bool,
    pub(crate) want: Lines,
    pub(crate) hold: Lines,
}

impl ClaimSummary {
    pub(crate) fn claims_nothing(&self) -> bool {
        self.want.is_empty() && self.hold.is_empty()
    }
}

impl Value {
    /// Encodes and signs the heartbeat TXT record.
    pub(crate) fn write(&self, key: &ClusterKey, plan: &ProtocolPlan, site: &SiteName) -> String {
        let mut text = self.unsigned(site);
        let mac = key.sign(&context(plan, site), text.as_bytes());
        text.push_str(" mac=");
        text.push_str(&BASE64.encode(mac));
        text
    }

    fn unsigned(&self, site: &SiteName) -> String {
        let Self { revision, seq, tag, at, plan, saw, summary } = self;
        let mut text = format!("v=portolan1 site={site} rev={revision} seq={seq} tag={tag:08x}");
        if let Some(at) = at {
            // Writing to a string never fails.
            let _ = write!(text, " at={at}");
        }
        let saw: Vec<String> = saw.iter().map(u64::to_string).collect();
        let _ = write!(text, " plan={plan:08x} saw={}", saw.join("."));
        if summary.group {
            text.push_str(" group");
        }
        for (word, lines) in [("want", &summary.want), ("hold", &summary.hold)] {
            if !lines.is_empty() {
                let _ = write!(text, " {word}={}", lines.to_text());
            }
        }
        text
    }

    /// Decodes the heartbeat TXT record that [`Value::write`] wrote for this site. Rejects heartbeats of another site
    /// or zone, altered ones, and those signed with another key.
    pub(crate) fn read(
        key: &ClusterKey,
        plan: &ProtocolPlan,
        site: &SiteName,
        text: &str,
    ) -> Option<Self> {
        let (signed, mac) = text.rsplit_once(" mac=")?;
        let mac = BASE64.decode(mac).ok()?;
        if text.len() > MAX_BYTES || !key.verify(&context(plan, site), signed.as_bytes(), &mac) {
            return None;
        }
        Self::parse(signed, site)
    }

    pub(crate) fn parse(signed: &str, site: &SiteName) -> Option<Self> {
        let mut words = Words(signed.split(' ').peekable());
        words.exactly("v=portolan1")?;
        words.exactly(&format!("site={site}"))?;
        let value = Self {
            revision: words.required("rev=")?.parse().ok()?,
            seq: words.required("seq=")?.parse().ok()?,
            tag: u32::from_str_radix(words.required("tag=")?, 16).ok()?,
            at: match words.optional("at=") {
                Some(at) => Some(at.parse().ok()?),
                None => None,
            },
            plan: u32::from_str_radix(words.required("plan=")?, 16).ok()?,
            saw: {
                let saw = words.required("saw=")?.split('.');
                saw.map(|seq| seq.parse().ok()).collect::<Option<_>>()?
            },
            summary: ClaimSummary {
                group: words.optional("group").is_some(),
                want: words.lines("want=")?,
                hold: words.lines("hold=")?,
            },
        };
        words.0.next().is_none().then_some(value)
    }
}

struct Words<'a>(std::iter::Peekable<std::str::Split<'a, char>>);

impl<'a> Words<'a> {
    fn exactly(&mut self, word: &str) -> Option<()> {
        (self.0.next()? == word).then_some(())
    }

    fn required(&mut self, start: &str) -> Option<&'a str> {
        self.0.next()?.strip_prefix(start)
    }

    fn optional(&mut self, start: &str) -> Option<&'a str> {
        let word = self.0.peek()?.strip_prefix(start)?;
        self.0.next();
        Some(word)
    }

    fn lines(&mut self, start: &str) -> Option<Lines> {
        match self.optional(start) {
            Some(text) => Lines::from_text(text),
            None => Some(Lines::default()),
        }
    }
}

/// The signing context of a heartbeat TXT record, which ties the signature to its zone, site and record name.
fn context(plan: &ProtocolPlan, site: &SiteName) -> String {
    format!("steering/survivor/zone/{}/site/{site}/name/{}", plan.zone, plan.value_name(site))
}

/// Whether a site's longest possible heartbeat TXT record fits into one TXT string, with this many sites and lines.
pub(crate) fn fits(site: &SiteName, sites: usize, lines: usize) -> bool {
    // Build the longest possible heartbeat TXT record: the site both requests and holds every ISP line. A real
    // heartbeat can be just as long. The requested and the held lines are bitmaps, and a bitmap's length depends only
    // on its highest line number.
    let all = Lines::all(lines);
    let longest = Value {
        revision: u64::MAX,
        // Assume a sequence number of at most 11 digits, which lasts 300 years at ten heartbeats per second.
        seq: 99_999_999_999,
        tag: u32::MAX,
        at: Some(99_999_999_999),
        plan: u32::MAX,
        saw: vec![99_999_999; sites],
        summary: ClaimSummary { group: true, want: all.clone(), hold: all },
    };
    let mac = " mac=".len() + (MAC_BYTES * 4).div_ceil(3);
    longest.unsigned(site).len() + mac <= MAX_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulation::setup::Setup;

    fn value() -> Value {
        Value {
            revision: 1042,
            seq: 57,
            tag: 0x9f31_c0de,
            at: Some(1_764_000_000),
            plan: 0x5d0c_11ab,
            saw: vec![0, 56],
            summary: ClaimSummary {
                group: true,
                want: [1].into_iter().collect(),
                hold: [0].into_iter().collect(),
            },
        }
    }

    #[test]
    fn a_value_is_read_back_as_it_was_written_and_is_one_txt_string() {
        let setup = Setup::of_two();
        let (plan, site) = (setup.plan(0), &setup.sites[0]);
        for at in [None, Some(1_764_000_000)] {
            let value = Value { at, ..value() };
            let text = value.write(&setup.key, &plan, site);
            assert!(text.len() <= MAX_BYTES && text.is_ascii(), "{text}");
            assert_eq!(Value::read(&setup.key, &plan, site, &text), Some(value));
        }
        let plain = Value { summary: ClaimSummary::default(), ..value() };
        let text = plain.write(&setup.key, &plan, site);
        assert!(!text.contains("group") && !text.contains("want") && !text.contains("hold"));
        assert_eq!(Value::read(&setup.key, &plan, site, &text), Some(plain));
    }

    #[test]
    fn a_value_is_rejected_with_another_site_zone_key_or_any_change() {
        let setup = Setup::of_two();
        let (plan, site) = (setup.plan(0), &setup.sites[0]);
        let text = value().write(&setup.key, &plan, site);
        let other_key = ClusterKey::from_bytes(&[8; 32]).unwrap();
        assert_eq!(Value::read(&other_key, &plan, site, &text), None);
        // During a key rotation, members know both keys.
        let both = other_key.and(&setup.key);
        assert_eq!(Value::read(&both, &plan, site, &text), Some(value()));
        assert_eq!(Value::read(&setup.key, &plan, &setup.sites[1], &text), None);
        let elsewhere = crate::ProtocolPlan {
            zone: portolan_dns::ZoneName::parse("example.org").unwrap(),
            ..(*plan).clone()
        };
        assert_eq!(Value::read(&setup.key, &elsewhere, site, &text), None);
        for at in 0..text.len() {
            let mut changed = text.clone().into_bytes();
            changed[at] ^= 1;
            let changed = String::from_utf8(changed).unwrap();
            assert_eq!(Value::read(&setup.key, &plan, site, &changed), None, "{at}");
            assert_eq!(Value::read(&setup.key, &plan, site, &text[..at]), None);
        }
    }

    #[test]
    fn as_many_lines_as_a_plan_allows_fit() {
        let site = crate::SiteName::parse("shanghai").unwrap();
        assert!(fits(&site, 2, 60));
        assert!(!fits(&site, 2, 500));
    }
}
