//! Delays troubles, so that webhooks do not report those that end by themselves.

use std::collections::BTreeMap;

use portolan_alerts::Condition;
use portolan_steering::TROUBLES;
use portolan_types::{Trouble, TroubleKind};

use crate::domains::sites;

/// How long a trouble must last before webhooks report it: a member that restarts and a node that loads its
/// data recover by themselves.
pub(crate) const LASTS_MS: u64 = 15_000;

/// Whether steering or `site_alarms` confirms troubles of this kind, so that they need no delay here.
pub(crate) fn is_confirmed(kind: &str) -> bool {
    TROUBLES.iter().any(|it| it.name() == kind) || is_of_sites(kind)
}

pub(crate) fn is_of_sites(kind: &str) -> bool {
    sites::KINDS.iter().any(|it| it.name() == kind)
}

/// When the leader first saw each trouble, by kind and subject.
#[derive(Default)]
pub(crate) struct Debounce(BTreeMap<(TroubleKind, String), u64>);

impl Debounce {
    /// Records the current troubles, and returns those that have lasted long enough.
    pub(crate) fn step(&mut self, troubles: &[Trouble], now_ms: u64) -> Vec<Condition> {
        let before = std::mem::take(&mut self.0);
        let mut lasting: BTreeMap<(TroubleKind, String), Condition> = BTreeMap::new();
        for trouble in troubles.iter().filter(|it| !is_confirmed(it.kind.name())) {
            let identity = (trouble.kind, trouble.subject.clone());
            let since_ms = before.get(&identity).copied().unwrap_or(now_ms);
            self.0.insert(identity.clone(), since_ms);
            if now_ms.saturating_sub(since_ms) < LASTS_MS {
                continue;
            }
            let condition = lasting.entry(identity).or_insert_with(|| Condition {
                kind: trouble.kind.name().to_owned(),
                subject: trouble.subject.clone(),
                summary: String::new(),
                since_ms,
            });
            if !condition.summary.is_empty() {
                condition.summary.push_str("; ");
            }
            condition.summary.push_str(&trouble.message);
        }
        lasting.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use portolan_types::Message;

    use super::*;

    #[test]
    fn what_lasts_is_reported_once_for_each_subject() {
        let mut debounce = Debounce::default();
        let disk = |text: &str| Trouble::new(TroubleKind::Disk, 2, Message::verbatim(text));
        let site = Trouble::new(TroubleKind::SiteDown, "sh", "steering tells of it".into());
        let troubles = [disk("it is full"), site, disk("it is slow")];
        assert_eq!(debounce.step(&troubles, 1_000), []);
        assert_eq!(debounce.step(&troubles, 1_000 + LASTS_MS - 1), []);
        let condition = debounce.step(&troubles, 1_000 + LASTS_MS);
        let expected = Condition {
            kind: "disk".into(),
            subject: "2".into(),
            summary: "it is full; it is slow".into(),
            since_ms: 1_000,
        };
        assert_eq!(condition, [expected]);
        assert_eq!(debounce.step(&[], 20_000), []);
        assert_eq!(debounce.step(&troubles, 20_001), [], "it begins anew");
    }
}
