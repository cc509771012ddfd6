//! Verifies DNS answers for a zone that has several providers. Its NS records list all their name servers, without
//! saying which server belongs to which provider. So the check of one provider also accepts an answer that is correct
//! for another.

use portolan_steering_store::{Scope, SteeringError, ZoneCopy};
use portolan_verify::{Expected, Servers};

use super::ZoneVerifier;

/// Allows the name servers in the zone's delegation to answer with the records of any ISP line, because their provider
/// may not support lines, or may map clients to lines differently. An address that belongs to no line is still wrong.
pub(super) fn accept_any_line(servers: &mut Servers) {
    let shared = servers.servers.iter_mut().filter(|it| it.is_delegated);
    for client in shared.flat_map(|server| server.clients.values_mut()) {
        client.is_certain = false;
    }
}

impl ZoneVerifier {
    /// Makes verification also accept records that this provider cannot store, because it lacks their ISP line or
    /// weights. They are added to `expected`. A name server from the NS records may belong to another provider of the
    /// zone, and is right to serve them.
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
