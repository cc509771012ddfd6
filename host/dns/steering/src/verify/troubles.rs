//! Reports as problems what was found when the name servers' answers were verified.

use portolan_consensus::Consistency;
use portolan_steering_store::{
    ActiveCopy, CopyIndex, SteeringError, SteeringStore, ZoneCopy, keys,
};
use portolan_types::mode::Mode;
use portolan_types::{Trouble, TroubleKind, message};
use portolan_verify::{Findings, Verdict};

/// The problems with the name servers' answers in all zones, from the verification results that the leader has stored.
pub(crate) async fn verification_troubles(
    store: &SteeringStore,
    copies: &CopyIndex,
) -> Result<Vec<Trouble>, SteeringError> {
    let mut open = Vec::new();
    for (key, stored) in store.list(keys::FINDINGS, Consistency::Stale).await? {
        let Some(copy) = ZoneCopy::from_key(&key) else {
            continue;
        };
        // Skip the findings for a provider that has left the zone; they are about to be deleted.
        if let Some(active) = copies.of(&copy.zone).iter().find(|it| it.copy == copy) {
            let mode = Mode::of(store.is_watched(&copy.zone));
            let troubles = of_copy(active, &stored?.document).into_iter();
            open.extend(troubles.map(|it| Trouble { message: mode.mark(it.message), ..it }));
        }
    }
    Ok(open)
}

/// Lists the problems with the name servers' answers for a zone at one provider. Each name in `findings.listed` with
/// wrong answers gets its own problem. The other wrong names share one, and all unverified names share another.
fn of_copy(active: &ActiveCopy, findings: &Findings) -> Vec<Trouble> {
    let (zone, at) = (&active.copy.zone, active.at());
    let mut open = Vec::new();
    let mut unlisted = findings.wrong;
    for finding in &findings.listed {
        let (name, reason) = (finding.name.as_str(), &finding.reason);
        let services: Vec<&str> = finding.services.iter().map(|it| it.as_str()).collect();
        let what = match services.join(", ") {
            none if none.is_empty() => message!("{name}{at}"),
            services => message!("dns-service-name-services", "{name} (service {services}){at}"),
        };
        let since_ms = finding.since_ms;
        if finding.verdict == Verdict::Wrong {
            unlisted = unlisted.saturating_sub(1);
            let summary = message!("{what}: {reason}");
            open.push(
                Trouble::new(TroubleKind::WrongAnswer, format!("{name}{at}"), summary)
                    .since(since_ms),
            );
        } else {
            let summary = match findings.not_verified.saturating_sub(1) {
                0 => message!("dns-is-not-verified", "{what} is not verified: {reason}"),
                more => message!(
                    "dns-more-not-verified",
                    "{what} and {more} more in {zone} are not verified: {reason}"
                ),
            };
            open.push(
                Trouble::new(TroubleKind::NotVerified, format!("{zone}{at}"), summary)
                    .since(since_ms),
            );
        }
    }
    let first_ms = open.first().and_then(|it: &Trouble| it.since_ms);
    if let Some(since_ms) = first_ms.filter(|_| unlisted > 0) {
        let summary = message!(
            "dns-more-names-get-wrong-answers",
            "{unlisted} more names in {zone}{at} get wrong answers; `portolan dns verify {zone}` lists them"
        );
        let subject = format!("{zone}{at} (more)");
        open.push(Trouble::new(TroubleKind::WrongAnswer, subject, summary).since(since_ms));
    }
    open
}
