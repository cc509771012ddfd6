//! Applies a push from CocoaSyncer, an earlier DNS failover tool, and answers with the current state. A push is a
//! request with a deployment's nodes, services and DNS accounts.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use portolan_consensus::documents::{encode, until_settled};
use portolan_consensus::{Consistency, Revision, Space, Txn};
use portolan_dns::BindingName;
use portolan_steering::{EventKind, Steering, SteeringError};
use portolan_types::{Joined as _, Message, message, now_ms};
use serde_json::{Value, json};

use crate::contract_data::{self, ContractData, key};
use crate::convert::{
    convert,
    desired::{BindingChange, DesiredDeployment},
};
use crate::liveness::liveness;
use crate::role::DeploymentRole;
use crate::show::{MemberFacts, show};
use crate::snapshot::DeploymentSnapshot;
use crate::vocabulary::{ALI_HOST, ALI_PLUGIN};
use crate::wire::{ClusterInfo, Hidden};

/// The sites, services and providers that this member knows, in CocoaSyncer's format. A member answers even without a
/// quorum, because callers also use this request to check that the member is alive.
pub async fn cluster_info(steering: &Steering) -> Result<ClusterInfo, SteeringError> {
    let snapshot = DeploymentSnapshot::load(steering, Consistency::Stale).await?;
    let member = steering.member();
    let leadership = *member.leadership().borrow();
    // A member that waits to be added to CocoaSyncer (an earlier DNS failover tool) must not report itself as leader.
    // CocoaSyncer stores the role that it sees when it adds the member, and sends its configuration only to followers.
    let is_waiting = DeploymentRole::of(steering, &snapshot) == DeploymentRole::Waiting;
    let is_leader = leadership.is_self && !is_waiting;
    let facts = MemberFacts {
        me: member.id(),
        leader: leadership.leader.filter(|id| is_leader || *id != member.id()),
        is_leader,
        advertise: member.advertise(),
        url: member.url(member.advertise()),
        liveness: liveness(steering, &snapshot),
        snapshot: &snapshot,
    };
    Ok(show(&facts))
}

/// The result of applying a configuration that CocoaSyncer has pushed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushOutcome {
    /// Whether the pushed configuration changed anything. The nodes of CocoaSyncer (an earlier DNS failover tool)
    /// regularly resend the same one.
    pub changed: bool,
    /// The parts of the pushed configuration that could not be applied. Each message names the field in the request.
    pub left_out: Vec<Message>,
}

/// Applies the nodes, services and DNS accounts that CocoaSyncer has pushed, and replicates them.
///
/// Each provider, site and service is stored separately, so an interruption can leave the push half applied. Pushing
/// the same configuration again completes it.
///
/// # Errors
/// If the store does not answer.
pub async fn apply_push(
    steering: &Steering,
    info: &ClusterInfo,
) -> Result<PushOutcome, SteeringError> {
    until_settled(|| async {
        let snapshot = DeploymentSnapshot::load(steering, Consistency::Linearizable).await?;
        let desired = convert(info, &snapshot);
        let left_out = desired.data.left_out.clone();
        // Boxed, since the compiler limits how deep futures may be nested.
        let changed = Box::pin(apply_changes(steering, &snapshot, desired)).await?;
        Ok(PushOutcome { changed, left_out })
    })
    .await
}

/// Stores the desired providers, sites and services. Returns whether anything changed.
async fn apply_changes(
    steering: &Steering,
    snapshot: &DeploymentSnapshot,
    desired: DesiredDeployment,
) -> Result<bool, SteeringError> {
    let mut changed = false;
    for (name, change) in &desired.bindings {
        changed |= change_binding(steering, snapshot, name, change).await?;
    }
    for site in &desired.sites {
        let key = key(&site.code);
        let before = snapshot.sites.get(&key).cloned();
        if before.as_ref().map(|it| &it.document) != Some(site) {
            steering.catalogue.sites.replace(before, site.clone()).await?;
            changed = true;
        }
    }
    for service in &desired.services {
        let before = snapshot.services.get(&service.name).cloned();
        if before.as_ref().map(|it| &it.document) != Some(service) {
            steering.catalogue.services.replace(before, service.clone()).await?;
            changed = true;
        }
    }
    for name in &desired.removed_services {
        if snapshot.service(name).is_some() {
            // Keep the DNS records of a service that is removed, because CocoaSyncer never deletes a record.
            steering.catalogue.services.delete(name.as_str(), None, true).await?;
        }
    }
    for code in &desired.removed_sites {
        steering.catalogue.sites.delete(code.as_str(), None, true).await?;
    }
    store_contract_data(steering, snapshot, desired, changed).await
}

/// Creates or changes a provider binding (a DNS account with its zones). Returns whether anything changed.
async fn change_binding(
    steering: &Steering,
    snapshot: &DeploymentSnapshot,
    name: &BindingName,
    change: &BindingChange,
) -> Result<bool, SteeringError> {
    let Some(before) = snapshot.bindings.get(name) else {
        let body = new_binding(name, change);
        steering.catalogue.bindings.put(name.as_str(), body, None, false).await?;
        return Ok(true);
    };
    let account = steering.store.unseal(name, &before.document)?;
    let is_stored = |(credential, value): (&&str, &Hidden)| {
        use secrecy::ExposeSecret as _;
        let held = account.credentials.get(*credential);
        held.is_some_and(|held| held.expose_secret() == value.expose())
    };
    if change.zones.is_empty() && change.credentials.iter().all(is_stored) {
        return Ok(false);
    }
    let zones = before.document.zones.iter().chain(&change.zones);
    let patch = json!({
        "zones": zones.collect::<Vec<_>>(),
        "credentials": credentials(change),
    });
    steering.catalogue.bindings.patch(name.as_str(), patch, Some(before.modified), false).await?;
    Ok(true)
}

/// Stores the fields of a request from CocoaSyncer (an earlier DNS failover tool) that have no place in Portolan's own
/// model. Returns whether the request changed anything.
async fn store_contract_data(
    steering: &Steering,
    snapshot: &DeploymentSnapshot,
    mut desired: DesiredDeployment,
    changed: bool,
) -> Result<bool, SteeringError> {
    let before = snapshot.data();
    seal_secrets(steering, &mut desired)?;
    let removed = !desired.removed_services.is_empty() || !desired.removed_sites.is_empty();
    if desired.data == before && !changed && !removed {
        return Ok(false);
    }
    let now_ms = now_ms();
    let data = ContractData {
        created_ms: if before.created_ms == 0 { now_ms } else { before.created_ms },
        updated_ms: now_ms,
        ..desired.data
    };
    let read_at = snapshot.data.as_ref();
    let read_at = read_at.map_or(Revision::ZERO, |stored| stored.modified);
    let txn = Txn::new().guard(Space::Steering, contract_data::KEY, read_at).put(
        Space::Steering,
        contract_data::KEY,
        encode(&data),
    );
    let is_new = !data.left_out.is_empty() && data.left_out != before.left_out;
    let text = message!(
        "cocoa-parts-push-left-out",
        "parts of a push were left out: {left_out}",
        left_out = data.left_out.joined("; ")
    );
    let events = is_new.then_some((EventKind::Push, text));
    steering.store.events().commit(txn, events.as_slice()).await?;
    tracing::info!(
        nodes = desired.sites.len(),
        services = desired.services.len(),
        "applied the nodes, services and platforms of a push"
    );
    Ok(true)
}

/// Encrypts newly received node secrets with the cluster key. The nodes belong to CocoaSyncer, an earlier DNS failover
/// tool.
fn seal_secrets(steering: &Steering, desired: &mut DesiredDeployment) -> Result<(), SteeringError> {
    let secrets: BTreeMap<String, Hidden> = std::mem::take(&mut desired.secrets);
    for (node, secret) in secrets {
        let context = contract_data::context(&node);
        let key = steering.store.cluster_key()?;
        let Some(data) = desired.data.nodes.get_mut(&node) else {
            continue;
        };
        let sealed = data.secret.as_ref().and_then(|it| BASE64.decode(it).ok());
        let held = sealed.and_then(|sealed| key.open(&context, &sealed).ok());
        if held.is_none_or(|held| held.as_slice() != secret.expose().as_bytes()) {
            let sealed = key.seal(&context, secret.expose().as_bytes());
            data.secret = Some(BASE64.encode(sealed));
        }
    }
    Ok(())
}

/// The request body that creates a DNS provider account from a "platform". That is the word for such an account in
/// CocoaSyncer, an earlier DNS failover tool.
fn new_binding(name: &BindingName, change: &BindingChange) -> Value {
    json!({
        "name": name,
        "plugin": ALI_PLUGIN,
        "hosts": [ALI_HOST],
        "zones": change.zones,
        "credentials": credentials(change),
    })
}

/// Credentials by name, in plain text.
fn credentials(change: &BindingChange) -> Value {
    let given = change.credentials.iter();
    given
        .map(|(name, value)| ((*name).to_owned(), Value::from(value.expose())))
        .collect::<serde_json::Map<_, _>>()
        .into()
}
