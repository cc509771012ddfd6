//! Constructors and helpers for the types of the provider interface.

use std::ops::RangeInclusive;

use crate::{
    dns::{
        Caps, Change, Error, Facts, Features, RecordKey, RecordPage, RecordSet, RecordValue,
        Throttle,
    },
    sets::show,
    single,
};

/// The most values that fit into a DNS message of 65,535 octets: the header takes 12 and each record at
/// least 16 (RFC 1035, 4.1).
const MAX_VALUES: u32 = (65_535 - 12) / 16;

impl Caps {
    /// The capabilities of a plain provider of these record types: no features, sets as large as a DNS
    /// message allows, 50 changes per call, and reads that show a change at once.
    ///
    /// ```
    /// # use portolan_plugin::dns::{Caps, Features};
    /// let caps = Caps {
    ///     features: Features::LINES,
    ///     ..Caps::of(["A", "AAAA"])
    /// };
    /// assert_eq!(caps.record_types, ["A", "AAAA"]);
    /// ```
    pub fn of<T: AsRef<str>>(record_types: impl IntoIterator<Item = T>) -> Self {
        let record_types = record_types.into_iter();
        Self {
            features: Features::empty(),
            record_types: record_types.map(|rtype| rtype.as_ref().to_owned()).collect(),
            max_values: MAX_VALUES,
            changes_per_call: 50,
            settle_ms: 0,
        }
    }
}

impl Facts {
    /// The facts of records that the service serves exactly as it stores them, and lets the daemon change.
    pub const NONE: Self = Self { proxied: false, resolver_ttl: None, restriction: None };
}

impl single::Facts {
    /// The facts of a record that the service serves exactly as it stores it, and lets the daemon change.
    pub const NONE: Self = Self { proxied: false, resolver_ttl: None, restriction: None };
}

impl RecordPage {
    /// A single page with all sets.
    pub fn whole(sets: Vec<RecordSet>) -> Self {
        Self { sets, next: None, total: None }
    }
}

impl RecordKey {
    /// The key of a set that is the only one of its name, type and line.
    pub fn new(name: String, rtype: String, line: &str) -> Self {
        Self { name, rtype, line: line.to_owned(), set_id: String::new() }
    }
}

impl RecordValue {
    /// A value that is served, without a weight.
    pub fn new(content: String) -> Self {
        Self { content, weight: None, enabled: true }
    }
}

impl RecordSet {
    /// A set with values alone: no comment, handle, extras, attributes or facts.
    pub fn new(key: RecordKey, ttl: u32, values: Vec<RecordValue>) -> Self {
        Self {
            key,
            ttl,
            values,
            comment: None,
            handle: String::new(),
            extras: String::new(),
            attributes: Vec::new(),
            facts: Facts::NONE,
        }
    }

    /// The same set, with its TTL clamped to this range, in seconds.
    #[must_use]
    pub fn with_ttl_in(self, ttls: RangeInclusive<u32>) -> Self {
        let ttl = self.ttl.clamp(*ttls.start(), *ttls.end());
        Self { ttl, ..self }
    }
}

impl Change {
    /// Applies `normal` to the change's desired set, if it has one, so that the set has the form in which it will read
    /// back.
    pub fn normalized(
        self,
        normal: impl FnOnce(RecordSet) -> Result<RecordSet, Error>,
    ) -> Result<Self, Error> {
        let after = self.after.map(normal).transpose()?;
        Ok(Self { after, ..self })
    }

    /// Describes the change's record set for messages; see [`show`].
    pub fn show(&self) -> String {
        let set = self.after.as_ref().or(self.before.as_ref());
        set.map(show).unwrap_or_default()
    }
}

impl Error {
    /// The message, whatever the kind of error.
    pub fn text(&self) -> &str {
        match self {
            Self::Throttled(Throttle { message, .. }) => message,
            Self::Auth(text) | Self::Denied(text) | Self::NotFound(text) => text,
            Self::Conflict(text) | Self::Invalid(text) | Self::Quota(text) => text,
            Self::Transient(text) | Self::Unsupported(text) | Self::UnknownOutcome(text) => text,
        }
    }
}
