//! Sends the HTTP request of a hook.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use portolan_consensus::Revision;
use portolan_outbound::{Outbound, PrivateNetworks, Reach, SetupError, why};
use portolan_site_model::{Credential, HookCall, SitesError};
use portolan_types::{Message, ToMessage as _, message, now_ms};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, StatusCode};
use serde_json::Value;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use crate::progress::millis;

const CONNECT_WITHIN: Duration = Duration::from_secs(3);

/// Sends the HTTP requests of hooks, which are steps that operators add to site moves. It connects only to addresses
/// that this member's configuration allows.
pub struct HookCaller {
    /// The HTTP client setup for calling hooks. It is created lazily, because most installations have no hooks. If a CA
    /// file is configured, it is created at startup to validate that file.
    outbound: OnceLock<Result<Outbound, SetupError>>,
    networks: PrivateNetworks,
}

/// One attempt of a hook's HTTP call.
pub(crate) struct Attempt {
    /// The idempotency key, which is the same for all attempts of one call.
    pub(crate) key: String,
    /// The JSON body that is sent unless the hook defines its own.
    pub(crate) description: Value,
    /// The fencing token of the hook call. A hook runs as a step of a site's move plan. The token is the store revision
    /// that recorded the step's start.
    pub(crate) fence: Revision,
    pub(crate) timeout: Duration,
    pub(crate) credential: Option<Credential>,
}

impl HookCaller {
    /// Creates a caller that trusts the system's certificate authorities and those in `extra_ca_file`. Hooks with
    /// `allow_private` may connect to the `private_networks`.
    pub fn new(
        extra_ca_file: Option<&Path>,
        private_networks: PrivateNetworks,
    ) -> Result<Self, SetupError> {
        let outbound = match extra_ca_file {
            Some(file) => OnceLock::from(Ok(Outbound::new(Some(file))?)),
            None => OnceLock::new(),
        };
        Ok(Self { outbound, networks: private_networks })
    }

    /// The addresses that a hook's HTTP call may connect to. Fails if the call's URL names an address outside them.
    fn reach(&self, call: &HookCall) -> Result<Reach, SitesError> {
        let reach =
            Reach { family: None, private: call.allow_private, networks: self.networks.clone() };
        reach
            .admit_url(&call.url()?)
            .map_err(|error| SitesError::invalid("call.url", error.to_message()))?;
        Ok(reach)
    }

    /// Why this member would not connect to the server of a hook's HTTP call.
    pub(crate) async fn obstacle(&self, call: &HookCall) -> Option<Message> {
        match self.reach(call) {
            Ok(reach) => reach.obstacle(&call.url().ok()?).await,
            Err(refusal) => Some(refusal.to_message()),
        }
    }

    /// Tests the TCP connection to the server of a hook's HTTP call. It sends nothing, because any request may have
    /// side effects.
    pub(crate) async fn connect(&self, call: &HookCall) -> Result<(), SitesError> {
        let (reach, url) = (self.reach(call)?, call.url()?);
        let (host, port) =
            (url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
        let connected = async {
            let found = lookup_host((host.trim_matches(['[', ']']), port)).await?;
            let admitted =
                reach.admit(host, found.map(|it| it.ip()).collect()).map_err(io::Error::other)?;
            let addresses =
                Vec::from_iter(admitted.into_iter().map(|it| SocketAddr::new(it, port)));
            TcpStream::connect(addresses.as_slice()).await
        };
        let connected =
            timeout(CONNECT_WITHIN, connected).await.unwrap_or_else(|late| Err(late.into()));
        connected.map(drop).map_err(|error| {
            SitesError::Unavailable(message!(
                "site-no-connection-to",
                "no connection to {host}:{port}: {error}"
            ))
        })
    }

    /// Sends one attempt of a call. The response body is never read, because it might echo the credential.
    pub(crate) async fn send(&self, call: &HookCall, attempt: Attempt) -> Result<(), SitesError> {
        let Attempt { key, mut description, fence, timeout, credential } = attempt;
        let (reach, method) = (self.reach(call)?, call.method()?);
        let outbound =
            self.outbound.get_or_init(|| Outbound::new(None)).as_ref().map_err(Clone::clone);
        let client = outbound.and_then(|it| it.client(reach, timeout));
        let client = client.map_err(|error| SitesError::Conflict(error.to_message()))?;
        let deadline_ms = now_ms() + millis(timeout);
        let mut request = client
            .request(method.clone(), call.url()?)
            .header("portolan-fence", fence.0)
            .header("portolan-deadline", deadline_ms)
            .header("idempotency-key", key);
        if let Some(credential) = &credential {
            let (name, value) = credential.header()?;
            request = request.header(name, value);
        }
        description["fence"] = fence.0.into();
        description["deadline_ms"] = deadline_ms.into();
        let description = (method != Method::GET).then(|| description.to_string());
        if let Some(body) = call.body.clone().or(description) {
            request = request.header(CONTENT_TYPE, "application/json").body(body);
        }
        let answer =
            request.send().await.map_err(|error| SitesError::Unavailable(why(error, timeout)))?;
        let status = answer.status();
        let reason = message!("site-its-server-has-answered", "its server has answered {status}");
        match status {
            _ if status.is_success() => Ok(()),
            StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => {
                Err(SitesError::Unavailable(reason))
            }
            _ if status.is_server_error() => Err(SitesError::Unavailable(reason)),
            _ => Err(SitesError::Conflict(reason)),
        }
    }
}
