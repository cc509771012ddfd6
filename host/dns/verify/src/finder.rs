//! Finds the addresses of name servers, limited to those that this member may connect to.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use portolan_outbound::{OutOfReach, PrivateNetworks, Reach, not_allowed};
use portolan_types::{Message, ToMessage as _, message};

use crate::options::VerifyOptions;
use crate::reserved::is_reserved;
use crate::settings::host_and_port;

/// Finds the addresses of name servers. It also queries the [parents](portolan_dnssec::Parents) of zones for DS
/// records.
pub struct ServerFinder {
    pub(crate) resolvers: Option<Vec<SocketAddr>>,
    pub(crate) private_networks: PrivateNetworks,
}

impl ServerFinder {
    /// Creates a finder. `private_networks` are the private networks that this member's checks may reach; all of them
    /// if there is no list.
    pub fn new(options: &VerifyOptions, private_networks: PrivateNetworks) -> Self {
        Self { resolvers: options.resolvers.clone(), private_networks }
    }

    /// Resolves a name server that an operator has given as `HOST` or `HOST:PORT`.
    pub(crate) async fn named(&self, server: &str) -> Result<Vec<SocketAddr>, Message> {
        let (host, port) = host_and_port(server)?;
        let addresses = match host.parse() {
            Ok(address) => vec![address],
            Err(_) if host == "localhost" => vec![Ipv4Addr::LOCALHOST.into()],
            Err(_) if is_reserved(&host) => {
                return Err(message!(
                    "verify-reserved-name-not-looked-up",
                    "a reserved name is not looked up; give its address"
                ));
            }
            Err(_) => {
                let found = tokio::net::lookup_host((host.as_str(), port)).await;
                let found = found.map_err(|error| error.to_message())?;
                found.map(|address| address.ip()).collect()
            }
        };
        self.admit(addresses, port, true)
    }

    pub(crate) fn admit(
        &self,
        addresses: Vec<IpAddr>,
        port: u16,
        private: bool,
    ) -> Result<Vec<SocketAddr>, Message> {
        let reach = Reach { family: None, private, networks: self.private_networks.clone() };
        match reach.admit("", addresses) {
            Ok(admitted) => Ok(admitted.into_iter().map(|ip| (ip, port).into()).collect()),
            Err(OutOfReach::Private(address)) => Err(message!(
                "verify-not-global-address",
                "{address} is not a global address; set the provider's `verify.allow_private` to permit it"
            )),
            Err(OutOfReach::NotAllowed(address)) => {
                Err(not_allowed(&address, "checks.private_networks"))
            }
            Err(error) => Err(error.to_message()),
        }
    }
}
