//! The NS records of a zone with several providers list the name servers of all of them, without saying which belongs
//! to which. So the verification of one provider also accepts the answers that another provider would rightly give.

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
    /// Adds to `expected` the records that this provider cannot hold because it lacks their ISP line or weights. Name
    /// servers found through NS records may belong to another provider of the zone, which rightly serves those records.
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
