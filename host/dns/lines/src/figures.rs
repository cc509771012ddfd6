//! The numbers that operators and their scripts report to a service's steering policy: the demand on each ISP line, and
//! the load of each site.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;

use portolan_dns::{InvalidField, LineCode, SiteCode};
use portolan_types::{Document, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};

/// The largest capacity, demand or load. It is large enough for bits per second, and an `f64` holds all whole numbers
/// up to it exactly.
const MAX_AMOUNT: f64 = 1e15;
/// The allowed range of `valid_ms`: from one second to 30 days.
const VALIDITIES: RangeInclusive<u64> = 1_000..=2_592_000_000;

/// A capacity, a demand or a load, in a unit that the operator chooses.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize, JsonSchema)]
#[serde(try_from = "f64")]
#[schemars(extend("minimum" = 0, "maximum" = MAX_AMOUNT))]
pub struct Amount(f64);

// `Eq` is sound because an amount is never NaN.
impl Eq for Amount {}

impl TryFrom<f64> for Amount {
    type Error = Message;

    fn try_from(value: f64) -> Result<Self, Message> {
        match (0.0..=MAX_AMOUNT).contains(&value) {
            true => Ok(Self(value.abs())),
            false => Err(message!(
                "line-is-not-between-and-value-max-amount",
                "{value:e} is not between 0 and {MAX_AMOUNT:e}"
            )),
        }
    }
}

impl From<Amount> for f64 {
    fn from(amount: Amount) -> Self {
        amount.0
    }
}

impl Serialize for Amount {
    /// A whole number is written as people write it, without `.0`.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.fract() == 0.0 {
            true => serializer.serialize_u64(self.0 as u64),
            false => serializer.serialize_f64(self.0),
        }
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// One number reported to a steering policy: the demand on an ISP line, or the load of a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Figure {
    /// The amount, in a unit that the operator chooses.
    pub value: Amount,
    /// When this reported demand or load value expires, unless it is reported again. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
}

/// The demand and load figures that were reported for a service's policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Figures {
    /// The reported traffic demand of each ISP line's clients.
    #[serde(default)]
    pub demand: BTreeMap<LineCode, Figure>,
    /// For each site, how much of its capacity is used by work other than serving this service's clients.
    #[serde(default)]
    pub load: BTreeMap<SiteCode, Figure>,
}

impl Document for Figures {}

/// New demand and load figures for a service. Figures that the report leaves out stay as they are, and `null` removes a
/// figure.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FigureReport {
    /// The traffic demand of each ISP line's clients.
    pub demand: BTreeMap<LineCode, Option<Amount>>,
    /// For each site, how much of its capacity is used by work other than serving this service's clients.
    pub load: BTreeMap<SiteCode, Option<Amount>>,
    /// For how many milliseconds these figures stay valid. If left out, they stay valid until they are replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub valid_ms: Option<u64>,
}

impl Figures {
    /// Whether no demand or load is reported.
    pub fn is_empty(&self) -> bool {
        self.demand.is_empty() && self.load.is_empty()
    }

    /// The figures that have not expired at `now_ms`.
    #[must_use]
    pub fn at(&self, now_ms: u64) -> Self {
        let counts = |figure: &Figure| figure.until_ms.is_none_or(|until_ms| now_ms < until_ms);
        let mut current = self.clone();
        current.demand.retain(|_, it| counts(it));
        current.load.retain(|_, it| counts(it));
        current
    }

    /// Returns a service's stored metrics (demand per ISP line, load per site), updated with the new values in
    /// `report`. Entries for anything not in `lines` or `sites` are dropped.
    pub fn with(
        &self,
        report: &FigureReport,
        lines: &[LineCode],
        sites: &[SiteCode],
        now_ms: u64,
    ) -> Result<Self, InvalidField> {
        if let Some(valid_ms) = report.valid_ms.filter(|it| !VALIDITIES.contains(it)) {
            let (least, most) = (VALIDITIES.start(), VALIDITIES.end());
            let sentence = message!(
                "line-is-not-between-and-valid-ms-least",
                "{valid_ms} is not between {least} and {most}"
            );
            return Err(InvalidField::new("valid_ms", sentence));
        }
        let until_ms = report.valid_ms.map(|valid_ms| now_ms + valid_ms);
        let mut after = self.at(now_ms);
        merge(&mut after.demand, &report.demand, lines, until_ms).map_err(|line| {
            let sentence =
                message!("line-service-no-record", "the service has no record on the line {line}");
            InvalidField::new(format!("demand.{line}"), sentence)
        })?;
        merge(&mut after.load, &report.load, sites, until_ms).map_err(|site| {
            let sentence =
                message!("line-service-not-run-site", "the service does not run at a site {site}");
            InvalidField::new(format!("load.{site}"), sentence)
        })?;
        Ok(after)
    }
}

/// Updates stored metrics (demand per ISP line, or load per site) with newly reported values. A reported `None` deletes
/// the entry. Fails with the first key that has a value but is not in `known`.
fn merge<'r, K: Ord + Clone>(
    figures: &mut BTreeMap<K, Figure>,
    reported: &'r BTreeMap<K, Option<Amount>>,
    known: &[K],
    until_ms: Option<u64>,
) -> Result<(), &'r K> {
    figures.retain(|key, _| known.contains(key));
    for (key, value) in reported {
        match *value {
            None => figures.remove(key),
            Some(_) if !known.contains(key) => return Err(key),
            Some(value) => figures.insert(key.clone(), Figure { value, until_ms }),
        };
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn report(before: &Figures, report: Value) -> Result<Figures, String> {
        let report = from_value(report).map_err(|error| error.to_string())?;
        let lines = ["CT", "CU"].map(|it| LineCode::parse(it).unwrap());
        let after = before.with(&report, &lines, &[SiteCode::parse("sh").unwrap()], 500);
        after.map_err(|it| it.at)
    }

    #[test]
    fn a_report_changes_only_what_it_names_and_expires() {
        let first = report(&Figures::default(), json!({"demand": {"CT": 7, "CU": 1}})).unwrap();
        let second = json!({"demand": {"CU": null}, "load": {"sh": 0.5}, "valid_ms": 1_000});
        let second = report(&first, second).unwrap();
        let expected = json!({"demand": {"CT": {"value": 7}}, "load": {"sh": {"value": 0.5, "until_ms": 1_500}}});
        assert_eq!(json!(second.at(1_499)), expected);
        assert_eq!(json!(second.at(1_500)), json!({"demand": expected["demand"], "load": {}}));
    }

    #[test]
    fn invalid_figure_is_refused_with_its_field() {
        for (given, words) in [
            (json!({"demand": {"CMCC": 1}}), "demand.CMCC"),
            (json!({"load": {"bj": 1}}), "load.bj"),
            (json!({"load": {"sh": -1}}), "between 0 and"),
            (json!({"load": {"sh": 1e300}}), "between 0 and"),
            (json!({"valid_ms": u64::MAX}), "valid_ms"),
            (json!({"demands": {}}), "unknown field"),
        ] {
            let refusal = report(&Figures::default(), given).unwrap_err();
            assert!(refusal.contains(words), "{refusal}");
        }
    }
}
