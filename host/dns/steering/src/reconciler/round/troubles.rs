//! The record sets that are still not in the desired state after a reconcile round.

use std::collections::BTreeSet;

use portolan_dns::{Action, Outcome, Plan, ProviderError, RecordKey, Refusal};
use portolan_steering_store::{RecordTrouble, RecordTroubleKind};
use portolan_types::{Message, ToMessage as _};

use crate::reconciler::zone_memory::ZoneMemory;

/// Collects the problems of record sets after a reconcile round: first the changes that failed or wait, and then the
/// sets that were refused or lie outside the zone.
pub(super) fn of(
    plan: &Plan,
    waiting: Vec<(RecordKey, Message)>,
    results: &[(Action, Result<Outcome, ProviderError>)],
    memory: &ZoneMemory,
) -> Vec<RecordTrouble> {
    let failed = results.iter().filter_map(|(action, result)| {
        let reason = match result {
            Err(error) => error.to_message(),
            Ok(_) => memory.why_in_vain(&action.key)?.clone(),
        };
        Some((action.key.clone(), reason))
    });
    let of_texts =
        BTreeSet::from_iter(plan.changes().filter(|it| it.changes_only_texts()).map(|it| &it.key));
    let mut named = BTreeSet::new();
    let failing = failed.chain(waiting).filter(|(key, _)| named.insert(key.clone()));
    let failing = failing.map(|(key, reason)| RecordTrouble {
        rejected_ms: memory.rejected_ms(&key),
        only_texts: of_texts.contains(&key),
        ..RecordTrouble::new(key, RecordTroubleKind::Failing, reason)
    });
    let of_kind =
        |kind| move |it: &Refusal| RecordTrouble::new(it.key.clone(), kind, it.reason.clone());
    let refused = plan.refused.iter().map(of_kind(RecordTroubleKind::Refused));
    let texts = plan.refused_texts.iter().map(of_kind(RecordTroubleKind::Refused));
    let texts = texts.map(|it| RecordTrouble { only_texts: true, ..it });
    let strays = plan.warnings.iter();
    let strays = strays.filter(|warning| !warning.key.name.is_within(&plan.zone));
    let strays = strays.map(of_kind(RecordTroubleKind::Stray));
    failing.chain(refused).chain(texts).chain(strays).collect()
}
