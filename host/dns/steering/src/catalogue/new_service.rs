//! Creates a service in one transaction with other documents.

use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::PutDocument as _;
use portolan_consensus::{Space, Txn};
use portolan_lines::Service;
use portolan_steering_store::{Scope, ServicesAt, SteeringError, keys};
use portolan_types::{Revision, message};

use super::Services;
use super::services::shares_records;

impl Services {
    /// Adds the creation of a service to `txn`. The caller must ensure that the service's sites exist and that no
    /// operator-defined records conflict with it.
    pub async fn create_in(&self, txn: Txn, service: &Service) -> Result<Txn, SteeringError> {
        let service = &service.clone().with_named_check(None);
        let txn =
            txn.put_if(Space::Steering, &keys::service(&service.name), Revision::ZERO, service);
        // Each domain name has a stored list of its services. Add the write for that list first, and only then check
        // the list for conflicts. The write expects the list's current revision. So it fails if another service is
        // added after the check.
        let txn = self.index(txn, service, true).await?;
        let scope = Scope::Names(service.domain().into_iter().collect());
        let others = self.store.at_names::<ServicesAt>(&service.zone, &scope, Stale);
        for other in others.await?.into_documents().flat_map(|it| it.services) {
            let stored = self.store.load_service(&other, Stale).await?;
            if stored.is_some_and(|it| shares_records(service, &it.document)) {
                let reason = message!(
                    "dns-service-already-these-records",
                    "the service {other} already has these records"
                );
                return Err(SteeringError::Conflict(reason));
            }
        }
        Ok(txn)
    }
}
