//! The HTTP client for one configured use of a plugin (a binding), and the settings that all such clients share.

use std::{
    error::Error,
    sync::{Arc, OnceLock},
    time::Duration,
};

use http::HeaderMap;
use portolan_tls::public_https;
use portolan_types::{Message, ToMessage as _};
use reqwest::redirect::Policy;
use rustls::ClientConfig;

use super::{
    credential_file::CredentialFiles,
    message::Hop,
    resolve::{GuardedResolver, Lookup},
    tape::Tape,
    tunnel::Tunnels,
    tunnel_client::TunnelClient,
};
use crate::{Grants, SandboxOptions, SetupError};

/// The user agent, if the plugin sets none.
pub(super) const USER_AGENT: &str = concat!("portolan/", env!("CARGO_PKG_VERSION"));

/// The settings, such as TLS and timeouts, that are common to all HTTP clients through which plugins send requests.
pub(crate) struct ClientSetup {
    pub(super) tls: ClientConfig,
    pub(super) lookup: Arc<dyn Lookup>,
    pub(super) connect: Duration,
    /// The time limit for one request, from the first byte sent to the last byte received.
    pub(crate) request: Duration,
    pub(crate) redirects: u32,
    pub(crate) server: String,
    pub(crate) tape: OnceLock<Arc<Tape>>,
    pub(crate) credential_files: CredentialFiles,
}

/// An HTTP client for a plugin, which connects only to the hosts that the operator has granted. It does not follow
/// redirects, keep cookies, use proxy environment variables, retry or decompress. The sandbox's request guard controls
/// all of that.
pub(super) enum Client {
    Direct(reqwest::Client),
    Tunnelled(Box<TunnelClient>),
}

/// Why a request got no complete response.
pub(super) enum SendError {
    Invalid(Box<dyn Error + Send + Sync>),
    /// No connection was made. Only this variant guarantees that the request was not sent.
    NotConnected(Box<dyn Error + Send + Sync>),
    Interrupted(Box<dyn Error + Send + Sync>),
}

impl ClientSetup {
    pub(crate) fn new(
        options: &SandboxOptions,
        lookup: Arc<dyn Lookup>,
    ) -> Result<Self, SetupError> {
        portolan_tls::install_provider();
        let tls = public_https(options.extra_ca_file.as_deref());
        Ok(Self {
            tls: tls.map_err(|error| SetupError::Option {
                option: "extra_ca_file",
                reason: Message::verbatim(error),
            })?,
            lookup,
            connect: Duration::from_millis(options.connect_ms),
            request: Duration::from_millis(options.request_ms),
            redirects: options.redirects,
            server: options.server.clone(),
            tape: OnceLock::new(),
            credential_files: CredentialFiles::new(options.credentials_dir.clone()),
        })
    }
}

impl Client {
    pub(super) fn new(grants: &Arc<Grants>, setup: &Arc<ClientSetup>) -> Result<Self, Message> {
        let tls = setup.tls_of(grants).map_err(|error| error.to_message())?;
        if let Some(tunnels) = Tunnels::of(grants, setup).map_err(|error| error.to_message())? {
            let client = TunnelClient::new(tunnels, tls, setup.connect);
            return Ok(Self::Tunnelled(Box::new(client)));
        }
        let resolver = GuardedResolver { grants: grants.clone(), lookup: setup.lookup.clone() };
        reqwest::Client::builder()
            .tls_backend_preconfigured(tls)
            .dns_resolver(Arc::new(resolver))
            .redirect(Policy::none())
            .retry(reqwest::retry::never())
            .referer(false)
            .no_proxy()
            .user_agent(USER_AGENT)
            .connect_timeout(setup.connect)
            .build()
            .map(Self::Direct)
            .map_err(Message::verbatim)
    }

    pub(super) async fn send(&self, hop: &Hop) -> Result<reqwest::Response, SendError> {
        let headers: HeaderMap =
            hop.headers.iter().map(|header| (header.name.clone(), header.value.clone())).collect();
        match self {
            Self::Tunnelled(client) => client.send(hop, headers).await,
            Self::Direct(client) => {
                let request = client.request(hop.method.clone(), hop.url.clone());
                let request = request.headers(headers).body(hop.body.clone());
                Ok(request.send().await?)
            }
        }
    }
}

impl From<reqwest::Error> for SendError {
    fn from(error: reqwest::Error) -> Self {
        if error.is_builder() {
            Self::Invalid(error.into())
        } else if error.is_connect() {
            Self::NotConnected(error.into())
        } else {
            Self::Interrupted(error.into())
        }
    }
}
