//! Runs the conformance suite in a zone at a real DNS service, which may have other records and be slow to show
//! changes.

use std::time::Duration;

use super::contents::is_sample;
use super::{Broken, Checked, Report, Suite, broken, check_all, ensure};
use crate::{DnsProvider, DomainName, RecordKey, ZoneName};

/// The label, directly below the zone's apex, under which the conformance suite writes its records with
/// [`Place::Subtree`].
pub const SUBTREE: &str = "portolan-test";

/// The domain names at which the provider conformance suite writes its test records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// The conformance suite writes records at the names `suite-…` and at the apex of an unused zone. It refuses to run
    /// in a zone that already has records at those names.
    Zone,
    /// The provider conformance suite writes only at the names `suite-…` below [`SUBTREE`], so no client of the zone
    /// notices it. The suite first deletes the leftovers of an earlier run. It skips the checks of ALIAS records and of
    /// a nonexistent zone.
    Subtree,
}

impl Place {
    /// Converts a record name of the conformance suite to a name relative to the zone. If the suite runs in a test
    /// subtree, the name is placed in that subtree.
    pub(super) fn name(self, name: &str) -> String {
        match (self, name) {
            (Self::Zone, _) => name.to_owned(),
            (Self::Subtree, "@") => format!("suite-apex.{SUBTREE}"),
            (Self::Subtree, _) => format!("{name}.{SUBTREE}"),
        }
    }
}

/// Runs the DNS provider conformance suite, like [`run`](super::run). After each write, it waits the full time that the
/// provider may need to show a change. It deletes its record sets even after a failed check. `may_write` gets the
/// step before each write, and fails the suite by returning false.
pub async fn run_live(
    provider: &dyn DnsProvider,
    zone: &ZoneName,
    place: Place,
    may_write: &(dyn Fn(&'static str) -> bool + Sync),
) -> Result<Report, Broken> {
    const STEP: &str = "reads the zone";
    let unstoppable = Suite { settles: Duration::MAX, place, ..Suite::of(provider, zone).await? };
    if place == Place::Subtree {
        unstoppable.cleans_up().await?;
    } else if let Some(key) = unstoppable.own_keys(STEP).await?.first() {
        let reason = format!(
            "The suite would change {key}. Use another zone, or add --clean if an earlier run has left it."
        );
        return Err(broken(STEP, reason));
    }
    let suite = Suite { caps: unstoppable.caps.clone(), may_write, ..unstoppable };
    let mut checked = check_all(&suite).await;
    if let Err(violation) = &mut checked
        && let Err(Broken { message, .. }) = unstoppable.cleans_up().await
    {
        violation.message += &format!("; records of the suite are left in the zone ({message})");
    }
    checked
}

/// Deletes the record sets that an interrupted run has left in an unused zone, and returns their keys. Deletes nothing
/// if a set at the suite's names has a value that the suite does not write.
pub async fn remove_leftovers(
    provider: &dyn DnsProvider,
    zone: &ZoneName,
) -> Result<Vec<RecordKey>, Broken> {
    const STEP: &str = "removes what an earlier run has left";
    let suite = Suite { settles: Duration::MAX, ..Suite::of(provider, zone).await? };
    let keys = suite.own_keys(STEP).await?;
    for key in &keys {
        let set = suite.existing(STEP, key).await?;
        ensure(STEP, set.data.values.iter().all(|it| is_sample(&it.content)), || {
            format!(
                "{key} has values that are not the suite's, so nothing was removed. Use another zone."
            )
        })?;
    }
    for key in &keys {
        suite.clear(STEP, key).await?;
    }
    Ok(keys)
}

impl Suite<'_> {
    /// Whether a name is one of the suite's own `suite-…` names.
    pub(super) fn is_own(&self, name: &DomainName) -> bool {
        let name = name.as_str();
        let is_in_place =
            self.place == Place::Zone || name.ends_with(&format!(".{SUBTREE}.{}", self.zone));
        is_in_place && name.trim_start_matches(['*', '.', '_']).starts_with("suite-")
    }

    /// Lists the keys of the existing record sets at the DNS names that the test suite uses. Sets on the ISP line
    /// `default` come last, because some providers allow deleting them only after the sets on other lines.
    async fn own_keys(&self, step: &'static str) -> Result<Vec<RecordKey>, Broken> {
        let is_own = |key: &RecordKey| {
            let is_apex_type = key.rtype.is("TXT") || key.rtype.is("ALIAS");
            let is_at_apex = self.place == Place::Zone && key.name.is_apex(self.zone);
            self.is_own(&key.name) || is_at_apex && is_apex_type
        };
        let all = self.observe(step).await?.sets.into_keys();
        let mut keys: Vec<RecordKey> = all.filter(is_own).collect();
        keys.sort_by_key(|key| key.line.is_default());
        Ok(keys)
    }

    /// Deletes the DNS record sets that this test suite created. Continues after a failed deletion, and returns the
    /// first failure.
    async fn cleans_up(&self) -> Checked {
        const STEP: &str = "cleans up";
        let mut checked = Ok(());
        for key in self.own_keys(STEP).await? {
            checked = checked.and(self.clear(STEP, &key).await);
        }
        checked
    }
}
