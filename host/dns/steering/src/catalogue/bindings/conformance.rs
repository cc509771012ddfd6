//! Runs the DNS provider conformance suite against a configured provider.

use portolan_consensus::Consistency::Linearizable;
use portolan_dns::ZoneName;
use portolan_steering_store::{SteeringError, binding_name};
use portolan_types::message;

use super::{Bindings, no_binding};
use crate::connections::provider_tests::{Order, ProviderTest};

impl Bindings {
    /// Starts a conformance test in one of a provider's zones, by default the first. If a test is already running, it
    /// continues instead.
    pub async fn start_test(
        &self,
        name: &str,
        zone: Option<ZoneName>,
    ) -> Result<ProviderTest, SteeringError> {
        let binding = binding_name(name)?;
        let stored = self.store.load_binding(&binding, Linearizable).await?;
        let zones = stored.ok_or_else(|| no_binding(&binding))?.document.zones;
        let mut zones = zones.into_iter();
        let Some(zone) = zones.find(|it| zone.as_ref().is_none_or(|zone| zone == it)) else {
            return Err(SteeringError::Conflict(message!(
                "dns-test-needs-zone-provider-serves",
                "the test needs a zone that the provider {binding} serves; `portolan dns zone bind` gives it one"
            )));
        };
        self.order_test(name, Order::Start(zone)).await
    }

    /// Returns the provider's conformance test that is running, or that ended within the last hour.
    pub async fn last_test(&self, name: &str) -> Result<ProviderTest, SteeringError> {
        self.order_test(name, Order::Tell).await
    }

    /// Stops a conformance test, which then deletes its records.
    pub async fn stop_test(&self, name: &str) -> Result<ProviderTest, SteeringError> {
        self.order_test(name, Order::Stop).await
    }

    async fn order_test(&self, name: &str, order: Order) -> Result<ProviderTest, SteeringError> {
        let name = binding_name(name)?;
        let test = self.connections.test(&name, order).await?;
        test.ok_or_else(|| {
            SteeringError::NotFound(message!(
                "dns-leader-knows-no-test-provider",
                "the leader knows no test of the provider {name}"
            ))
        })
    }
}
