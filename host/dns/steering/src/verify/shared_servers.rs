//! The NS records of a zone with several providers name the servers of all of them, and do not say whose each is. So
//! the verification of one copy accepts from these servers what another provider rightly answers.

use portolan_steering_store::{Scope, SteeringError, ZoneCopy};
use portolan_verify::{Expected, Servers};

use super::ZoneVerifier;

/// Lets these servers answer a client with the records of another line: their provider may have no lines, or locate
/// clients by another list. An address that no line should have is still wrong.
pub(super) fn accept_any_line(servers: &mut Servers) {
    let shared = servers.servers.iter_mut().filter(|it| it.is_delegated);
    for client in shared.flat_map(|server| server.clients.values_mut()) {
        client.is_certain = false;
    }
}

impl ZoneVerifier {
    /// Adds the lines and weights that this copy's provider cannot hold, if servers of the others may be asked.
    pub(super) async fn accept_unheld(
        &self,
        copy: &ZoneCopy,
        servers: &Servers,
        expected: &mut [Expected],
    ) -> Result<(), SteeringError> {
        if !servers.servers.iter().any(|server| server.is_delegated) {
            return Ok(());
        }
        let scope = Scope::Names(expected.iter().map(|it| it.name.clone()).collect());
        for set in self.composition(copy, &scope).await?.unheld {
            if let Some(name) = expected.iter_mut().find(|it| it.name == set.key.name) {
                name.desired.add(&set.key, &set.values, false);
            }
        }
        Ok(())
    }
}
