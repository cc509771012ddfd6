//! The only way out of the sandbox: every HTTP request and every DNS message of every plugin passes
//! through here, whichever interface it uses.
//!
//! A request is sent only if a grant covers its scheme, host and port, its address is public or granted as private, and
//! the call's budget allows it. Every redirect is checked in the same way. Credentials are inserted last and are masked
//! in the response. A binding with a proxy connects only through a `tunnel`.

mod budget;
mod client;
mod credential_file;
mod credentials;
mod denial;
mod dns;
mod fill;
mod masking;
mod message;
mod redirect;
mod resolve;
mod tape;
mod target;
mod tls;
mod tunnel;
mod tunnel_client;

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use http::{StatusCode, header::CONTENT_ENCODING};
use parking_lot::Mutex;
use portolan_credentials::{CredentialError, Credentials};
use portolan_types::{Message, message};

#[cfg(feature = "fuzzing")]
pub use self::target::admitted_url;
pub(crate) use self::{
    budget::{Budget, GuardNotes},
    client::ClientSetup,
    dns::{Connection, DnsError, DnsRequest, TsigKey},
    message::{HttpError, Request, Response},
    resolve::SystemLookup,
};
use self::{
    client::{Client, SendError},
    credentials::CredentialSource,
    message::Hop,
    resolve::NotPublic,
    target::origin,
    tunnel::TunnelError,
};
pub use self::{
    masking::would_be_masked,
    resolve::Lookup,
    tape::{Exchange, Tape},
};
use crate::{Grants, Manifest, metrics::Metrics};
use portolan_quota::{KindRate, Priority, QuotaAccount, QuotaExhausted, Quotas, Rate};

/// Checks and sends all network requests of one binding (a plugin with its settings and credentials).
pub(crate) struct Guard {
    plugin: String,
    /// The CLI subcommand that manages this kind of binding, such as `dns provider`. Denial messages use it.
    noun: &'static str,
    grants: Arc<Grants>,
    credentials: CredentialSource,
    /// The names of the credentials that were masked in any response so far.
    masked: Mutex<BTreeSet<String>>,
    /// False for a notifier, whose messages are Portolan's own and may quote the mask.
    writes_what_it_read: bool,
    rates: Vec<Rate>,
    rates_by_kind: Vec<KindRate>,
    /// The default rate limiter for the plugin's requests to the vendor's API. A caller can supply another one for its
    /// call.
    account: Arc<QuotaAccount>,
    setup: Arc<ClientSetup>,
    client: OnceLock<Result<Client, Message>>,
    metrics: Metrics,
}

impl Guard {
    pub(crate) fn new(
        manifest: &Manifest,
        grants: Arc<Grants>,
        setup: Arc<ClientSetup>,
        metrics: Metrics,
    ) -> Self {
        let package = manifest.world.split('/').next();
        Self {
            plugin: manifest.name.clone(),
            masked: Mutex::default(),
            writes_what_it_read: package != Some("portolan:notify"),
            noun: match package {
                Some("portolan:notify") => "webhook",
                Some("portolan:site") => "site resource",
                _ => "dns provider",
            },
            credentials: CredentialSource::new(
                &manifest.credentials,
                grants.clone(),
                &setup.credential_files,
            ),
            rates: portolan_quota::rates(&manifest.rates, grants.requests_per_second),
            rates_by_kind: match grants.requests_per_second {
                Some(_) => Vec::new(),
                None => manifest.rates_by_kind.clone(),
            },
            account: Arc::<Quotas>::default().account(Priority::Failover, 0),
            grants,
            setup,
            client: OnceLock::new(),
            metrics,
        }
    }

    /// The credentials for a call that begins now. The error says why they are unavailable.
    pub(crate) async fn credentials(&self) -> Result<Arc<Credentials>, Message> {
        self.credentials.current().await
    }

    fn tape(&self) -> Option<&Arc<Tape>> {
        self.grants.tape.as_ref().or(self.setup.tape.get())
    }

    /// The time limit for receiving the whole response to one request.
    fn request_time(&self) -> Duration {
        let own = self.grants.access.limits.request_ms;
        own.map_or(self.setup.request, Duration::from_millis)
    }

    /// Sends one request, follows redirects, and returns the whole response.
    pub(crate) async fn send(
        &self,
        budget: &Budget,
        request: Request,
    ) -> Result<Response, HttpError> {
        let result = self.answer(budget, &request).await;
        // Mask the error text, because a redirect target in it may contain a credential.
        let result = result.map_err(|error| error.map(|text| budget.credentials.mask().text(text)));
        self.metrics.http(&self.plugin, result.as_ref().map_or_else(HttpError::kind, |_| "ok"));
        if let Err(HttpError::Denied(reason)) = &result {
            self.denied(budget, "request", reason);
        }
        result
    }

    async fn answer(&self, budget: &Budget, request: &Request) -> Result<Response, HttpError> {
        budget.check()?;
        let credentials = &*budget.credentials;
        let hop = self.fill(credentials, request)?;
        self.check_unmasked(&hop)?;
        let tape = self.tape();
        let response = match tape.and_then(|tape| tape.play(request)) {
            Some(recorded) => budget.request(hop.size()).and(recorded)?,
            None => self.follow(budget, hop).await?,
        };
        if response.status == StatusCode::UNAUTHORIZED {
            for token in request.credentials() {
                credentials.forget(token, Instant::now());
            }
        }
        let response = self.mask(budget, response);
        if let Some(tape) = tape {
            tape.record(request, &response);
        }
        Ok(response)
    }

    async fn follow(&self, budget: &Budget, mut hop: Hop) -> Result<Response, HttpError> {
        for _ in 0..=self.setup.redirects {
            budget.request(hop.size())?;
            let mut kinds = Vec::from_iter(&self.rates_by_kind);
            kinds.retain(|it| {
                it.has_method(hop.method.as_str()) && hop.url.as_str().contains(&it.url_has)
            });
            self.turn(budget, &origin(&hop.url), &kinds).await?;
            let limit = self.request_time();
            let mut response = tokio::time::timeout(limit, self.exchange(&hop, budget))
                .await
                .map_err(|_| {
                    HttpError::Interrupted(message!(
                        "plugin-no-whole-response-within",
                        "{target}: no whole response within {limit:?}",
                        target = hop.target()
                    ))
                })??;
            let Some(location) = response.redirection() else {
                return Ok(response);
            };
            // Extract session tokens from redirect responses too: a login may answer with a cookie and a redirect.
            budget.credentials.take_tokens(
                &mut response.headers,
                &mut response.body,
                Instant::now(),
            );
            hop = self.redirected(&budget.credentials, hop, response.status, &location)?;
        }
        let redirects = self.setup.redirects;
        Err(HttpError::Limit(message!(
            "plugin-more-than-redirects-last",
            "more than {redirects} redirects, the last to {target}",
            target = hop.target()
        )))
    }

    /// Waits until the vendor's API rate limits allow one more request. Fails if the wait would leave too little time
    /// for the rest of the plugin call.
    async fn turn(
        &self,
        budget: &Budget,
        destination: &str,
        kinds: &[&KindRate],
    ) -> Result<(), HttpError> {
        let account = budget.account.as_ref().unwrap_or(&self.account);
        let wait = account.take_of(&self.rates, kinds, budget.patience()).await;
        let wait = wait.map_err(|QuotaExhausted { rate, wait }| {
            HttpError::NotSent(message!("plugin-quota-requests-within-used-up", "{destination}: the quota of {requests} requests within {seconds} s is used up for {wait_seconds} s more", requests = rate.requests, seconds = rate.seconds, wait_seconds = wait.as_secs_f64().ceil()))
        })?;
        if !wait.is_zero() {
            self.metrics.waited(&self.plugin, wait);
        }
        Ok(())
    }

    /// Sends one HTTP request, without following redirects, and reads its response, within the plugin call's limits.
    async fn exchange(&self, hop: &Hop, budget: &Budget) -> Result<Response, HttpError> {
        let client =
            self.client.get_or_init(|| Client::new(&self.grants, &self.setup)).as_ref().map_err(
                |error| {
                    HttpError::NotSent(message!("plugin-no-http-client", "no HTTP client: {error}"))
                },
            )?;
        let sent = client.send(hop).await;
        let mut response = sent.map_err(|error| self.failed(hop, &error))?;
        let status = response.status();
        let headers = std::mem::take(response.headers_mut());
        let mut encodings = headers.get_all(CONTENT_ENCODING).iter();
        if encodings.any(|it| is_compression(it.as_bytes())) {
            return Err(HttpError::Interrupted(message!(
                "plugin-response-compressed-although-request-not",
                "{target}: the response is compressed, although the request did not accept that; credentials \
                 in it could not be masked",
                target = hop.target()
            )));
        }
        budget
            .receive(headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum())?;
        let mut body = Vec::new();
        loop {
            match response.chunk().await {
                Ok(Some(chunk)) => {
                    budget.receive(chunk.len())?;
                    body.extend_from_slice(&chunk);
                }
                Ok(None) => {
                    let headers = headers
                        .iter()
                        .map(|(name, value)| (name.to_string(), value.as_bytes().into()));
                    return Ok(Response { status, headers: headers.collect(), body });
                }
                Err(error) => return Err(self.failed(hop, &error.into())),
            }
        }
    }

    /// Converts a failed send to an `HttpError` with its innermost cause. The top-level error text is omitted,
    /// because it may contain the URL's query.
    fn failed(&self, hop: &Hop, error: &SendError) -> HttpError {
        let (kind, error): (fn(Message) -> HttpError, _) = match error {
            SendError::Invalid(error) => (HttpError::Invalid, error),
            SendError::NotConnected(error) => (HttpError::NotSent, error),
            SendError::Interrupted(error) => (HttpError::Interrupted, error),
        };
        let mut cause = error.source();
        while let Some(error) = cause {
            if let Some(refused) = error.downcast_ref::<NotPublic>() {
                return self.not_public(&hop.url, refused);
            }
            if let Some(error) = error.downcast_ref::<TunnelError>() {
                return self.no_tunnel(&origin(&hop.url), error);
            }
            cause = error.source();
        }
        let cause = error.source().map(portolan_types::messages::root_cause).unwrap_or_default();
        kind(message!("{url}: {cause}", url = origin(&hop.url)))
    }

    /// Computes an HMAC, a hash or a signature with credentials. This counts against the plugin call's limits.
    pub(crate) fn sign(
        &self,
        budget: &Budget,
        compute: impl FnOnce(&Credentials) -> Result<Vec<u8>, CredentialError>,
    ) -> Result<Vec<u8>, HttpError> {
        budget.signature()?;
        let signed = compute(&budget.credentials).map_err(|error| self.explain(&error));
        match (&signed, self.tape()) {
            (Err(HttpError::Denied(reason)), _) => self.denied(budget, "credential", reason),
            (Ok(signature), Some(tape)) => tape.signed(signature),
            _ => {}
        }
        signed
    }
}

/// Whether a `Content-Encoding` value means compression. `utf-8` does not: some servers put their character set there.
fn is_compression(encoding: &[u8]) -> bool {
    !matches!(&*encoding.to_ascii_lowercase(), b"" | b"identity" | b"none" | b"utf-8")
}
