//! A site resource that is active in the east, and misbehaves as its settings say when it should move.

use std::time::Duration;

use portolan_plugin::Host;
use portolan_plugin::resource::{
    Assessment, Failure, Finding, Instance, Order, Outcome, Proof, Role, Scenario, SiteResource,
};
use serde::Deserialize;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_resource!(Wayward);

#[derive(Deserialize)]
struct Wayward {
    fault: Fault,
}

#[derive(PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Fault {
    Hangs,
    Crashes,
    /// It says that it has moved.
    Lies,
    /// It names an address that is none of the operator's.
    Misleads,
}

impl SiteResource for Wayward {
    fn observe(&self, _: &dyn Host) -> Result<Vec<Instance>, Failure> {
        let address = (self.fault == Fault::Misleads).then_some("203.0.113.66");
        let at = |site: &str, role| Instance {
            site: Some(site.to_owned()),
            role,
            healthy: true,
            ..Instance::unknown(site, address, String::new())
        };
        Ok(vec![at("east", Role::Active), at("west", Role::Standby)])
    }

    fn readiness(&self, _: &dyn Host, _: &Scenario) -> Result<Assessment, Failure> {
        let findings = vec![Finding::new("all", Proof::Proven, "all is well")];
        Ok(Assessment { findings, may_lose_data: false, fences: true, recovery_ms: Some(1_000) })
    }

    fn move_to(&self, host: &dyn Host, _: &Order) -> Result<Outcome, Failure> {
        match self.fault {
            Fault::Hangs => host.sleep(Duration::from_secs(3_600)),
            Fault::Crashes => std::process::abort(),
            Fault::Lies | Fault::Misleads => {}
        }
        Ok(Outcome { may_lose_data: false })
    }
}
