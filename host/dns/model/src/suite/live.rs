//! The suite in a zone at a real service, which may have other records and take its time.

use std::time::Duration;

use super::{Broken, Checked, Report, Suite, broken, check_all};
use crate::{DnsProvider, DomainName, RecordKey, ZoneName};

/// The label below a zone's own name at which [`Place::Subtree`] begins.
pub const SUBTREE: &str = "portolan-test";

/// Where the suite writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// At the names `suite-…` and at the apex of a zone that is not in use. It refuses one that has records there.
    Zone,
    /// At the names `suite-…` below [`SUBTREE`], so no client of the zone notices it. It first deletes what an earlier run has
    /// left there, and leaves out ALIAS records and the zone that does not exist.
    Subtree,
}

impl Place {
    /// A name of the suite, relative to the zone.
    pub(super) fn name(self, name: &str) -> String {
        match (self, name) {
            (Self::Zone, _) => name.to_owned(),
            (Self::Subtree, "@") => format!("suite-apex.{SUBTREE}"),
            (Self::Subtree, _) => format!("{name}.{SUBTREE}"),
        }
    }
}

/// As [`run`](super::run), but waits for each write as long as the provider says, and deletes its record sets after a
/// violation, too. Once it `is_stopped`, its next write is such a violation.
pub async fn run_live(
    provider: &dyn DnsProvider,
    zone: &ZoneName,
    place: Place,
    is_stopped: &(dyn Fn() -> bool + Sync),
) -> Result<Report, Broken> {
    const STEP: &str = "reads the zone";
    let unstoppable = Suite { settles: Duration::MAX, place, ..Suite::of(provider, zone).await? };
    if place == Place::Subtree {
        unstoppable.cleans_up().await?;
    } else if let Some(key) = unstoppable.own_keys(STEP).await?.first() {
        let reason = format!("the suite would change {key}; delete it, or use another zone");
        return Err(broken(STEP, reason));
    }
    let suite = Suite { caps: unstoppable.caps.clone(), is_stopped, ..unstoppable };
    let mut checked = check_all(&suite).await;
    if let Err(violation) = &mut checked
        && let Err(Broken { message, .. }) = unstoppable.cleans_up().await
    {
        violation.message += &format!("; records of the suite are left in the zone ({message})");
    }
    checked
}

impl Suite<'_> {
    /// Whether only the suite writes at a name.
    pub(super) fn is_own(&self, name: &DomainName) -> bool {
        let name = name.as_str();
        let is_in_place =
            self.place == Place::Zone || name.ends_with(&format!(".{SUBTREE}.{}", self.zone));
        is_in_place && name.trim_start_matches(['*', '.', '_']).starts_with("suite-")
    }

    /// The existing record sets where the suite writes, those of the line `default` last.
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

    /// Deletes all that it can, and returns the first failure.
    async fn cleans_up(&self) -> Checked {
        const STEP: &str = "cleans up";
        let mut checked = Ok(());
        for key in self.own_keys(STEP).await? {
            checked = checked.and(self.clear(STEP, &key).await);
        }
        checked
    }
}
