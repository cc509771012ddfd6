//! Keeps the group's leader away from an evacuated site, whose members may be switched off at any moment.

use portolan_consensus::Consistency::Stale;
use portolan_site_model::{Phase, SitesError};
use portolan_types::{Message, message, now_ms};

use crate::quorum::{members_at, without};
use crate::sites::Sites;

/// How long the Raft leader waits before it looks again, after finding no member to hand its leadership to, in
/// milliseconds.
const LOOK_AGAIN_MS: u64 = 5_000;

/// Transfers Raft leadership if this member is at `site`, preferably to a voter at the site `to`. Returns a note that
/// says who leads afterwards.
pub(super) async fn leave(
    sites: &Sites,
    site: &str,
    to: Option<&str>,
) -> Result<Message, SitesError> {
    let layout = sites.forecaster.traffic.layout().await?;
    let (member, all) = (&sites.store.member, &layout.members);
    let mut leader = member.id();
    let quorum = without(&member.view(), all, members_at(all, site), 0);
    if quorum.lost.contains(&leader) {
        let preferred = to.map(|to| members_at(all, to)).unwrap_or_default();
        // Choose the new Raft leader, preferring voters that belong to a site. A voter without a site is only a
        // tie-breaker, and may run on a weak machine.
        let best = quorum
            .left
            .iter()
            .min_by_key(|id| (!preferred.contains(id), quorum.unplaced.contains(id)));
        if let Some(best) = best {
            leader = member.membership().hand_over(Some(*best)).await?;
        }
    }
    Ok(match quorum.is_kept {
        true => message!("site-member-leads-leader", "member {leader} leads"),
        false => message!(
            "site-member-leads",
            "member {leader} leads; keep the members at {site} running, because the quorum needs them"
        ),
    })
}

/// Transfers leadership away from the evacuated site whenever needed, because a member there still votes and may win an
/// election.
pub(super) async fn stay_away(sites: &Sites) -> Result<Option<u64>, SitesError> {
    let (_, state) = sites.store.state(Stale).await?;
    let Some(out) =
        state.evacuation.filter(|it| it.is_complete && it.phases.contains(&Phase::Leadership))
    else {
        return Ok(None);
    };
    leave(sites, &out.site, out.to.as_deref()).await?;
    Ok(Some(now_ms() + LOOK_AGAIN_MS))
}
