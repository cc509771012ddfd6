//! The simulated DNS providers of a randomised test run, each with its name server, and the faults injected into them.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_dns::fixtures::{key, set, zone};
use portolan_dns::twin::{ApplyFault, Twin};
use portolan_dns::{DomainName, Family, ProviderError};
use portolan_types::Message;
use portolan_verify::{
    AddressQuery, HostAnswer, NameServers, NoReply, Reply, Server, Servers, ZoneSetup,
};
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::tests::name_server::{Serving, TwinServer};

/// The names of the test's DNS providers.
pub(super) const BINDINGS: [&str; 2] = ["main", "second"];

#[derive(Clone)]
pub(super) struct Vendor {
    pub(super) binding: &'static str,
    pub(super) twin: Arc<Twin>,
    pub(super) server: Arc<TwinServer>,
}

impl Vendor {
    pub(super) fn new(binding: &'static str, cname_per_line: bool) -> Self {
        let twin = Twin::of(vec![zone()], 100);
        twin.set_caps(|caps| caps.features.cname_per_line = cname_per_line);
        Self { binding, server: TwinServer::of(&twin), twin }
    }

    /// Makes the provider or its name server fail in a random way, or lets both recover. `at` is the record set that a
    /// fault may hit.
    pub(super) fn change(&self, random: &mut StdRng, at: &str) -> &'static str {
        let twin = &self.twin;
        match random.random_range(0..14) {
            0 | 1 => {
                twin.refuse_set(&key(at), ProviderError::Invalid("422".into()));
                "rejects"
            }
            2 => {
                twin.set_outage(ProviderError::Throttled {
                    message: "the quota is used up".into(),
                    retry_after: Some(Duration::from_secs(2)),
                });
                "throttles"
            }
            3 => {
                twin.fail_apply(ApplyFault::HangAfter(0));
                "hangs"
            }
            4 => {
                twin.fail_apply(ApplyFault::CutAfter(1));
                "loses its answer in the middle of a call"
            }
            5 => {
                *self.server.serving.lock() = Serving::Stale(twin.all());
                "stops copying changes to its server"
            }
            6 => {
                *self.server.serving.lock() = Serving::Paused;
                "pauses the zone"
            }
            7 if twin.get(&key(at)).is_some() => {
                twin.put(set(at, &["203.0.113.66"]));
                "is edited by hand"
            }
            _ => {
                self.heal();
                "recovers"
            }
        }
    }

    pub(super) fn heal(&self) {
        self.twin.heal();
        *self.server.serving.lock() = Serving::Current;
    }
}

/// Fake name servers for two test vendors. A provider's setting `server` selects the vendor whose server answers its
/// verification queries.
pub(super) struct OwnServers(pub(super) [Vendor; 2]);

impl OwnServers {
    fn named(&self, name: &str) -> &TwinServer {
        let vendor = self.0.iter().find(|it| it.binding == name);
        &vendor.unwrap().server
    }
}

#[async_trait]
impl NameServers for OwnServers {
    async fn resolve(
        &self,
        host: &DomainName,
        family: Family,
        allow_private: bool,
    ) -> Result<HostAnswer, NoReply> {
        self.0[0].server.resolve(host, family, allow_private).await
    }

    async fn find(&self, setup: &ZoneSetup<'_>) -> Servers {
        let name = setup.plugin_settings["server"].as_str().unwrap();
        let mut found = self.named(name).find(setup).await;
        found.servers[0].name = Message::verbatim(name);
        found
    }

    async fn ask(&self, server: &Server, question: &AddressQuery) -> Result<Reply, NoReply> {
        self.named(&server.name).ask(server, question).await
    }
}
