//! Checks whether a client whose role is limited to one zone may store a service.

use portolan_consensus::Consistency::Stale;
use portolan_dns::InvalidField;
use portolan_lines::{Service, Surroundings, beyond_its_zone};
use portolan_steering_store::SteeringError;
use portolan_types::message;

use super::Services;

impl Services {
    /// Finds a field of the service that has effects outside the service's DNS zone. Only a role with access to all
    /// zones may set such a field. `before` is the stored service, and the caller must have read it linearizably. That
    /// read brings this member's copy of the store up to date, and this function reads the sites from that copy.
    pub async fn beyond_its_zone(
        &self,
        service: &Service,
        before: Option<&Service>,
    ) -> Result<Option<InvalidField>, SteeringError> {
        let (sites, snapshot) =
            (self.store.load_sites_of(service, Stale).await?, self.store.snapshot());
        let others = sites.iter().flat_map(|it| snapshot.checked_services_at(&it.code));
        let others = others.filter(|it| it.zone == service.zone && it.name != service.name);
        let around = Surroundings {
            services: &Vec::from_iter(others.chain(before)),
            sites: &sites,
            addresses: &snapshot.addresses_at(&sites),
        };
        Ok(beyond_its_zone(service, &around).map(|field| {
            let why = field.message;
            let message = message!(
                "dns-only-role-may-change-all",
                "only a role that may change all zones can set this: {why}"
            );
            InvalidField::new(field.at, message)
        }))
    }
}
