//! Schedules the exchange of history summaries between members.
//!
//! A starting member keeps asking all other members for their history summaries, until the Raft group has recorded its
//! start. It then collects one more answer from each member. So any two members compare their histories whenever one of
//! them has started. A report of diverged histories reaches all members in the same way.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_store::MemberId;
use portolan_store::log::LogStore;

use super::summary::{HistoryChecker, HistorySummary};
use crate::beat::next_beat;
use crate::error::StartError;
use crate::history::match_index::{self, rpc_timeout};
use crate::member::{Member, SILENCE, WeakMember};
use crate::options::RaftOptions;
use crate::peers::{Link, LinkError, RpcRequest};

const TOPIC: &str = "history";
/// The usual pause between comparisons of this member's Raft history with the other members'. The pause is only one
/// heartbeat when it is urgent, for example before an election.
const INTERVAL: Duration = Duration::from_secs(1);

/// How another member has answered an exchange of history summaries.
#[derive(PartialEq)]
enum ExchangeOutcome {
    Nothing,
    /// The other member answered with a summary of its Raft history, or with an error.
    Answer,
    /// The other member remembers a start of this daemon that is not recorded in this data directory. So the directory
    /// is an old copy.
    LaterBoot,
}

/// Registers the handler that answers another member's history summary with this member's own.
pub(crate) fn answer(member: &Member) {
    member.answer_with(TOPIC, |member, theirs| {
        if let Ok(theirs) = serde_json::from_slice(theirs) {
            member.0.checker.compare(&theirs);
        }
        encode(&member.0.checker.summary())
    });
}

/// Checks that this member's data directory is not an outdated copy, by comparing its history with what the running
/// members know. Runs before this member takes part in the group.
///
/// # Errors
/// [`StartError::OldCopy`] if another member knows of a daemon start or an acknowledged log entry that this data
/// directory has no record of.
pub(crate) async fn check(
    checker: &HistoryChecker,
    log: &LogStore,
    raft: &RaftOptions,
) -> Result<(), StartError> {
    let (group, rpc_timeout) = (&checker.group, rpc_timeout(raft));
    let answers = group.peers().into_iter().map(|(id, addr)| async move {
        let link = Link::to(addr).from(group).expecting(id, None);
        tokio::join!(ask(checker, &link, rpc_timeout), match_index::ask(group, &link, rpc_timeout))
    });
    let answers = join_all(answers).await;
    let last = checker.last().map_or(0, |id| id.index);
    let is_old = answers.into_iter().any(|(outcome, confirmed)| {
        outcome == ExchangeOutcome::LaterBoot
            || match_index::has_forgotten(last, log.was_torn(), confirmed)
    });
    // Normally refuse to start from an old copy of the data directory. Allow it if the members' Raft histories are
    // already known to have diverged, because the operator then needs to inspect every member's data.
    match is_old && group.divergence().is_none() {
        true => Err(group.old_copy()),
        false => Ok(()),
    }
}

/// Keeps exchanging history summaries with the other members until this member stops.
pub(crate) async fn follow(member: WeakMember) {
    let mut compared = BTreeSet::new();
    let mut reported = None;
    while let Some(member) = member.running() {
        let group = &member.core().group;
        let divergence = group.divergence();
        if divergence != reported {
            compared.clear();
            reported = divergence;
        }
        let is_settled = reported.is_some() || group.history.is_recorded();
        let round = round(&member, &compared);
        let Some(answers) = member.core().stop.run_until_cancelled(round).await else {
            return;
        };
        let is_asking = !answers.is_empty();
        for (id, outcome) in answers {
            if outcome == ExchangeOutcome::LaterBoot && group.divergence().is_none() {
                return member.lifecycle().fail(group.old_copy().to_string());
            }
            if outcome != ExchangeOutcome::Nothing && is_settled {
                compared.insert(id);
            }
        }
        group.history.update_eligibility(member.0.checker.last());
        let may_elect = is_asking && !is_settled && !member.hears_leader(SILENCE);
        let is_new = group.divergence() != reported;
        let pause = match may_elect || is_new || group.history.lag_reason().is_some() {
            true => tokio::time::sleep(Duration::from_millis(member.timing().0)),
            false => tokio::time::sleep_until(next_beat(INTERVAL)),
        };
        drop(member);
        pause.await;
    }
}

/// Exchanges a summary of the Raft history with each other member, to detect conflicting committed entries. Skips the
/// members in `compared`, which were already checked.
async fn round(member: &Member, compared: &BTreeSet<MemberId>) -> Vec<(MemberId, ExchangeOutcome)> {
    if member.core().removed().is_some() {
        return Vec::new();
    }
    let membership = member.core().effective_membership();
    let others = membership.nodes();
    let others = others.filter(|(id, _)| **id != member.id() && !compared.contains(*id));
    let answers = others.map(|(id, node)| async move {
        let link = member.core().peers.link(*id, node);
        let rpc_timeout = rpc_timeout(&member.core().options);
        (*id, ask(&member.0.checker, &link, rpc_timeout).await)
    });
    join_all(answers).await
}

async fn ask(checker: &HistoryChecker, link: &Link, rpc_timeout: Duration) -> ExchangeOutcome {
    let question = RpcRequest::new(TOPIC, encode(&checker.summary()));
    let answer = match link.call(&question, rpc_timeout).await {
        Ok(answer) => answer,
        Err(LinkError::Remote(_)) => return ExchangeOutcome::Answer,
        Err(_) => return ExchangeOutcome::Nothing,
    };
    let Ok(theirs) = serde_json::from_slice::<HistorySummary>(&answer) else {
        return ExchangeOutcome::Nothing;
    };
    checker.compare(&theirs);
    let group = &checker.group;
    match theirs.boot_of(group.id) {
        Some(record) if record.last.is_forgotten_by(group) => ExchangeOutcome::LaterBoot,
        _ => ExchangeOutcome::Answer,
    }
}

fn encode(summary: &HistorySummary) -> Vec<u8> {
    // Plain data: serde_json cannot fail on it.
    serde_json::to_vec(summary).unwrap_or_default()
}
