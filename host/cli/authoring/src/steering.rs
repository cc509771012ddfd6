//! `portolan plugin run` and `test` for a steering policy.

mod snapshots;

use std::path::Path;

use portolan_sandbox::steering::{Proposal, Share, Snapshot, SteeringPolicy};
use portolan_sandbox::{CallError, Plugin, PluginKind, PolicyError, user_cache_dir};
use serde_json::{Value, json};

use crate::account::{AccountFlags, sandbox};
use crate::error::{AuthorError, BINDING};
use crate::recording::read_json;
use crate::suite::failed;

/// How many random DNS services the conformance suite generates as input for a steering policy.
const SERVICES: u64 = 100;
/// How many times a steering policy may propose further changes after its proposal was applied, before the test fails
/// it for flapping.
const ROUNDS: usize = 5;

/// Runs a steering policy on the service snapshot in a file, and returns the policy's proposal as text and as JSON.
pub(crate) async fn steer(
    account: &AccountFlags,
    snapshot: &Path,
) -> Result<(String, Value), AuthorError> {
    let plugin = account.load(&sandbox(user_cache_dir())?).await?;
    let (policy, settings) = validated(account, &plugin).await?;
    let proposal = policy.steer(&read_json(snapshot)?, &settings).await?;
    let mut lines = vec!["the proposal is valid".to_owned()];
    lines.extend(proposal.assignments.iter().map(|it| {
        let owners = it.owners.iter().map(|it| format!("{} (weight {})", it.site, it.weight));
        format!("{}: {}: {}", it.line, Vec::from_iter(owners).join(", "), it.reason)
    }));
    lines.extend(proposal.warnings.iter().map(|it| format!("warning: {it}")));
    Ok((lines.join("\n"), json!(proposal)))
}

/// Runs the conformance suite for a steering policy. For each generated service, the policy's proposal must be valid,
/// be the same in a second call, and stop changing once it is applied. The policy may reject some of the services as
/// unusable, but not all.
pub(crate) async fn test(account: &AccountFlags) -> Result<(String, Value), AuthorError> {
    let plugin = account.load(&sandbox(user_cache_dir())?).await?;
    if plugin.kind() == PluginKind::DnsProvider {
        return Err(AuthorError::Argument("name a zone with --zone".to_owned()));
    }
    let (policy, settings) = validated(account, &plugin).await?;
    let (mut unusable, mut last_refusal) = (0, String::new());
    for seed in 0..SERVICES {
        let mut snapshot = snapshots::generate(seed);
        match examine(&policy, &settings, &mut snapshot).await {
            Ok(()) => {}
            Err(Fault::Call(error @ CallError::Policy { error: PolicyError::Unusable(_), .. })) => {
                (unusable, last_refusal) = (unusable + 1, error.to_string());
            }
            Err(fault) => return Err(failed(fault, "steer", &json!(snapshot))),
        }
    }
    if unusable == SERVICES {
        let text =
            format!("the suite fails: the policy can use none of its snapshots: {last_refusal}");
        return Err(AuthorError::Argument(text));
    }
    let mut text =
        format!("the plugin passes the conformance suite, with {SERVICES} generated services");
    if unusable > 0 {
        text += &format!("\nit cannot use {unusable} of them: {last_refusal}");
    }
    Ok((text, json!({"passed": true, "services": SERVICES, "unusable": unusable})))
}

async fn validated(
    account: &AccountFlags,
    plugin: &Plugin,
) -> Result<(SteeringPolicy, Value), AuthorError> {
    let (policy, settings) = (plugin.steering(BINDING), account.settings(plugin).into());
    policy.validate(&settings).await?;
    Ok((policy, settings))
}

#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("two calls with the same input give different proposals")]
    Varies,
    #[error(
        "it does not settle: after {ROUNDS} of its own proposals were carried out, it still moves lines"
    )]
    Flaps,
}

/// Checks two properties of a steering policy: the same `snapshot` gives the same proposal twice, and applying its
/// proposals repeatedly soon leads to no further change. On failure, `snapshot` holds the input that reproduces the
/// fault.
async fn examine(
    policy: &SteeringPolicy,
    settings: &Value,
    snapshot: &mut Snapshot,
) -> Result<(), Fault> {
    let mut proposal = policy.steer(snapshot, settings).await?;
    if proposal != policy.steer(snapshot, settings).await? {
        return Err(Fault::Varies);
    }
    for _ in 0..=ROUNDS {
        if !carry_out(proposal, snapshot) {
            return Ok(());
        }
        proposal = policy.steer(snapshot, settings).await?;
    }
    Err(Fault::Flaps)
}

/// Assigns each ISP line in `snapshot` to the sites that `proposal` names, as the daemon would. Returns whether any
/// line changed.
fn carry_out(proposal: Proposal, snapshot: &mut Snapshot) -> bool {
    let mut has_changed = false;
    for assignment in proposal.assignments {
        let mut owners = assignment.owners;
        owners.sort_by(|one, other| one.site.cmp(&other.site));
        if let [Share { weight, .. }] = &mut owners[..] {
            *weight = 100;
        }
        let line = snapshot.lines.iter_mut().find(|it| it.code == assignment.line);
        if let Some(line) = line.filter(|it| !it.pinned && it.owners != owners) {
            (line.owners, has_changed) = (owners, true);
        }
    }
    has_changed
}
