//! Passes the TSIG keys for zone transfers from the accounts of the built-in provider `local` to the embedded DNS
//! server, and keeps them current.

use std::time::Duration;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::{Member, Space, WatchError};
use portolan_nameserver::{KeyedBinding, Nameserver, PLUGIN, TransferKeys};
use portolan_steering_store::{Binding, SteeringError, SteeringStore, binding_name, keys};
use portolan_types::Revision;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The pause before retrying credentials that could not be decrypted. This member may not have received the group's
/// encryption key yet.
const AGAIN: Duration = Duration::from_secs(5);

/// Runs the DNS server until `stop`. It starts serving only after the TSIG keys are loaded, so that no zone is
/// transferred without them.
pub(super) async fn serve(nameserver: Nameserver, member: Member, stop: CancellationToken) {
    let (store, keys) = (SteeringStore::new(member), nameserver.transfer_keys());
    let mut loaded = load(&store, &keys).await;
    let following = async {
        // A read of the member's own store fails only during shutdown.
        while let Ok((revision, is_complete)) = loaded {
            let mut watch = store.member.watch(Space::Steering, keys::BINDINGS, revision);
            tokio::select! {
                () = stop.cancelled() => return,
                () = sleep(AGAIN), if !is_complete => {}
                event = watch.next() => {
                    if matches!(event, Err(WatchError::Closed)) {
                        return;
                    }
                }
            }
            loaded = load(&store, &keys).await;
        }
    };
    tokio::join!(nameserver.run(stop.clone()), following);
}

/// Loads the TSIG keys into `into`. Returns the revision to watch from, and whether all credentials could be decrypted.
async fn load(
    store: &SteeringStore,
    into: &TransferKeys,
) -> Result<(Revision, bool), SteeringError> {
    let (_, revision) = store.names(keys::BINDINGS, Stale).await?;
    let all = store.list::<Binding>(keys::BINDINGS, Stale).await?;
    // Skip a provider account that cannot be parsed: DNS steering reports it.
    let readable = all.into_iter().filter_map(|(name, it)| Some((name, it.ok()?.document)));
    let keyed = readable.filter(|(_, it)| it.plugin == PLUGIN && !it.credentials.is_empty());
    let keyed = keyed.map(|(name, binding)| {
        let unsealed = binding_name(&name).and_then(|name| store.unseal(&name, &binding));
        let unsealed = unsealed.inspect_err(|error| {
            tracing::warn!(binding = name, %error, "tsig keys cannot be opened; transfers are refused");
        });
        KeyedBinding {
            zones: binding.zones,
            unsealed: unsealed.ok(),
        }
    });
    let keyed: Vec<KeyedBinding> = keyed.collect();
    let is_complete = keyed.iter().all(|it| it.unsealed.is_some());
    into.replace(keyed);
    Ok((revision, is_complete))
}
