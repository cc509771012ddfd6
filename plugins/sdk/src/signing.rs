//! What request signatures have in common: sorted pairs, hexadecimal digits, hashes, and timestamps in
//! the vendors' formats.
//!
//! Only the daemon knows the secret. A plugin writes a request in canonical form, lets the daemon
//! compute [`Host::hmac`](crate::Host::hmac) over it, and puts the result into a header. [`V4`] does all of
//! that for the variants of AWS Signature Version 4, and [`Draft`] a part of it for other signatures.

mod body;
mod draft;
mod v4;

pub use body::Body;
pub use draft::{Draft, KEY_ID, SECRET, SESSION_TOKEN};
use sha2::{Digest, Sha256};
pub use v4::V4;

use crate::credentials::{Encoding, Hash, Part};
use crate::{CredentialError, Host, http::encode};

/// Sorts the few pairs of a request by name and value. It uses insertion, because a general sort would add more code to
/// a component.
pub fn in_order<K: Ord>(pairs: impl IntoIterator<Item = (K, String)>) -> Vec<(K, String)> {
    let mut ordered = Vec::new();
    for pair in pairs {
        let place = ordered.partition_point(|other| *other < pair);
        ordered.insert(place, pair);
    }
    ordered
}

/// A query string of these names and values, which this function encodes: `a=1&b=c%20d`.
pub fn query(pairs: &[(&str, String)]) -> String {
    let pair = |(name, value): &(&str, String)| format!("{}={}&", encode(name), encode(value));
    let mut query: String = pairs.iter().map(pair).collect();
    query.pop();
    query
}

/// Joins the headers' names with semicolons, as request signatures list them: `host;x-date`.
pub fn names(headers: &[(&str, String)]) -> String {
    let names: Vec<&str> = headers.iter().map(|(name, _)| *name).collect();
    names.join(";")
}

/// A SHA-256 hash in lower-case hexadecimal digits.
pub fn sha256_hex(data: &[u8]) -> String {
    hex(&Sha256::digest(data))
}

/// The SHA-256 of a canonical request, in hexadecimal. If a header's whole value is `{{credential}}`, such as a session
/// token, the daemon computes the hash with the real value. The manifest must then list `digest` among that
/// credential's uses.
///
/// # Errors
/// If the daemon refuses to hash the credential.
pub fn sha256_hex_with(
    host: &dyn Host,
    canonical_request: &str,
    credential: &str,
) -> Result<String, CredentialError> {
    let Some((before, after)) = canonical_request.split_once(&format!(":{{{{{credential}}}}}\n"))
    else {
        return Ok(sha256_hex(canonical_request.as_bytes()));
    };
    let parts = [
        Part::Text(format!("{before}:")),
        Part::secret(credential, Encoding::Raw),
        Part::Text(format!("\n{after}")),
    ];
    Ok(hex(&host.digest(Hash::Sha256, &parts)?))
}

/// Octets in lower-case hexadecimal digits.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A moment in UTC, to the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    year: u64,
    month: u64,
    day: u64,
    hour: u64,
    minute: u64,
    second: u64,
}

impl Moment {
    /// The moment this many seconds after the start of 1970.
    pub fn at(seconds: u64) -> Self {
        let (days, second) = (seconds / 86_400, seconds % 86_400);
        // Count years from March, so that a leap day is the last day of its year. There are 719,468 days from 1 March
        // of year 0 to 1970, and 146,097 in each era of 400 years.
        let shifted = days + 719_468;
        let (era, of_era) = (shifted / 146_097, shifted % 146_097);
        let year_of_era = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
        let of_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
        // From March on, month lengths repeat every five months, or 153 days.
        let month_from_march = (5 * of_year + 2) / 153;
        let day = of_year - (153 * month_from_march + 2) / 5 + 1;
        let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
        Self {
            year: 400 * era + year_of_era + u64::from(month <= 2),
            month,
            day,
            hour: second / 3_600,
            minute: second / 60 % 60,
            second: second % 60,
        }
    }

    /// Formats the moment in the extended form of ISO 8601: `2023-10-26T10:22:32Z`.
    pub fn extended(self) -> String {
        let Self { hour, minute, second, .. } = self;
        format!("{}T{hour:02}:{minute:02}:{second:02}Z", self.date())
    }

    /// Formats the moment in the basic form of ISO 8601: `20231026T102232Z`.
    pub fn basic(self) -> String {
        let Self { hour, minute, second, .. } = self;
        format!("{}T{hour:02}{minute:02}{second:02}Z", self.basic_date())
    }

    /// Formats the date as `2023-10-26`.
    pub fn date(self) -> String {
        let Self { year, month, day, .. } = self;
        format!("{year:04}-{month:02}-{day:02}")
    }

    /// Formats the date as `20231026`.
    pub fn basic_date(self) -> String {
        let Self { year, month, day, .. } = self;
        format!("{year:04}{month:02}{day:02}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_handle_leap_years() {
        for (seconds, extended) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_399, "2000-02-28T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_709_251_199, "2024-02-29T23:59:59Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
        ] {
            assert_eq!(Moment::at(seconds).extended(), extended);
        }
        let moment = Moment::at(1_698_315_752);
        assert_eq!(moment.basic(), "20231026T102232Z");
        assert_eq!((moment.date(), moment.basic_date()), ("2023-10-26".into(), "20231026".into()));
    }

    #[test]
    fn a_hash_is_written_in_lower_case() {
        let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        assert_eq!(sha256_hex(b""), empty);
    }
}
