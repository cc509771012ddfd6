//! Requests to one identity provider.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use portolan_outbound::why;
use portolan_types::{Message, message};
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until};
use url::{Host, Url};
use zeroize::Zeroizing;

use super::claims::Claims;
use super::{AuthorizationCode, SignInError, attempt};
use crate::OptionError;

const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_ANSWER_BYTES: usize = 1 << 20;
/// The minimum pause between two reads of the provider's metadata, and the maximum number of concurrent requests to it.
/// Anybody can begin a sign-in, so the load on the provider must be bounded.
const PAUSE: Duration = Duration::from_millis(250);
const MAX_REQUESTS: usize = 8;
/// The error codes of RFC 6749, 5.2. No other text from the token endpoint is passed on, because it may quote the
/// client secret.
const TOKEN_ERRORS: [&str; 6] = [
    "invalid_request",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_scope",
];

pub(super) struct Issuer {
    pub(super) name: String,
    client: Client,
    requests: Semaphore,
    last: Mutex<Reading>,
}

struct Reading {
    began: Instant,
    metadata: Option<Result<Arc<Metadata>, Message>>,
}

/// An issuer's discovery document and signing keys. The issuer of a CI system has no authorization or token endpoint.
#[derive(Deserialize)]
pub(super) struct Metadata {
    issuer: String,
    jwks_uri: String,
    #[serde(default)]
    authorization_endpoint: String,
    #[serde(default)]
    token_endpoint: String,
    userinfo_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
    #[serde(skip)]
    pub(super) keys: Vec<Jwk>,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

#[derive(Deserialize)]
pub(super) struct Tokens {
    pub(super) id_token: Zeroizing<String>,
    pub(super) access_token: Zeroizing<String>,
}

/// Parses a URL, and requires HTTPS unless its host is loopback.
pub(super) fn secure_url(text: &str) -> Result<Url, Message> {
    let is_loopback = |url: &Url| match url.host() {
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        host => host == Some(Host::Domain("localhost")),
    };
    let url = Url::parse(text)
        .ok()
        .filter(|it| it.scheme() == "https" || it.scheme() == "http" && is_loopback(it));
    url.ok_or_else(|| message!("sign-in-not-https", "`{text}` is not an https:// URL"))
}

impl Issuer {
    pub(super) fn new(name: &str, extra_ca_file: Option<&Path>) -> Result<Self, OptionError> {
        let tls = portolan_tls::public_https(extra_ca_file)
            .map_err(|it| OptionError::oidc("extra_ca_file", it))?;
        let client = Client::builder()
            .tls_backend_preconfigured(tls)
            .user_agent("portolan")
            .redirect(Policy::none())
            .pool_max_idle_per_host(0)
            .timeout(TIMEOUT);
        // Use no proxy for a plain HTTP issuer, which is allowed only on loopback: the proxy could read the traffic.
        let client = if name.starts_with("https:") { client } else { client.no_proxy() };
        Ok(Self {
            name: name.to_owned(),
            client: client.build().map_err(|it| OptionError::oidc("issuer", it))?,
            requests: Semaphore::new(MAX_REQUESTS),
            last: Mutex::new(Reading { began: Instant::now(), metadata: None }),
        })
    }

    /// Returns the identity provider's metadata, fetched after this call began. So a new signing key is accepted at
    /// once, and a withdrawn key is never accepted.
    pub(super) async fn metadata(&self) -> Result<Arc<Metadata>, SignInError> {
        let asked = Instant::now();
        let mut last = self.last.lock().await;
        let metadata = match &last.metadata {
            Some(metadata) if last.began >= asked => metadata.clone(),
            _ => {
                sleep_until(last.began + PAUSE).await;
                *last = Reading { began: Instant::now(), metadata: None };
                let metadata = self.discover().await;
                last.metadata.insert(metadata).clone()
            }
        };
        metadata.map_err(|it| self.unusable(it))
    }

    async fn discover(&self) -> Result<Arc<Metadata>, Message> {
        let url = format!("{}/.well-known/openid-configuration", self.name.trim_end_matches('/'));
        let mut metadata: Metadata = parse("discovery", self.send(self.client.get(url)).await?)?;
        if metadata.issuer != self.name {
            return Err(message!(
                "sign-in-other-issuer",
                "it calls itself {issuer}, and the configuration must say exactly that",
                issuer = metadata.issuer
            ));
        }
        let set: KeySet =
            parse("JWKS", self.send(self.client.get(secure_url(&metadata.jwks_uri)?)).await?)?;
        // Skip keys of an unknown type, so that they do not make the other keys unusable.
        let keys = set.keys.into_iter().flat_map(serde_json::from_value::<Jwk>);
        metadata.keys =
            keys.filter(|it| it.common.public_key_use != Some(PublicKeyUse::Encryption)).collect();
        Ok(Arc::new(metadata))
    }

    pub(super) async fn authorization_endpoint(&self) -> Result<Url, SignInError> {
        self.endpoint(&self.metadata().await?.authorization_endpoint)
    }

    pub(super) async fn redeem(
        &self,
        metadata: &Metadata,
        code: &AuthorizationCode,
        client_id: &str,
        secret: Option<&str>,
    ) -> Result<Tokens, SignInError> {
        let mut request = self.client.post(self.endpoint(&metadata.token_endpoint)?);
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", &code.code),
            ("code_verifier", &code.code_verifier),
            ("redirect_uri", &code.redirect_uri),
        ];
        let methods = metadata.token_endpoint_auth_methods_supported.as_ref();
        match secret {
            Some(secret)
                if methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic")) =>
            {
                let encode = |text: &str| {
                    String::from_iter(form_urlencoded::byte_serialize(text.as_bytes()))
                };
                request = request.basic_auth(encode(client_id), Some(encode(secret)));
            }
            Some(secret) => form.extend([("client_id", client_id), ("client_secret", secret)]),
            None => form.push(("client_id", client_id)),
        }
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        let answer = self.send(request).await.map_err(|it| self.unusable(it))?;
        match TOKEN_ERRORS.into_iter().find(|it| answer.1["error"] == *it) {
            Some(error) => Err(SignInError::Refused(attempt::refusal(error))),
            None => parse("token", answer).map_err(|it| self.unusable(it)),
        }
    }

    /// Fetches the claims from the UserInfo endpoint. They are empty if the provider has no such endpoint or refuses
    /// the token.
    pub(super) async fn user_info(
        &self,
        metadata: &Metadata,
        access_token: &str,
    ) -> Result<Claims, SignInError> {
        let Some(url) = &metadata.userinfo_endpoint else {
            return Ok(Claims::default());
        };
        match self.send(self.client.get(self.endpoint(url)?).bearer_auth(access_token)).await {
            Ok((StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, _)) => Ok(Claims::default()),
            answer => answer.and_then(|it| parse("UserInfo", it)).map_err(|it| self.unusable(it)),
        }
    }

    /// Sends a request, and returns its status and JSON body. The body is null if it is not JSON or exceeds the size
    /// limit.
    async fn send(&self, request: RequestBuilder) -> Result<(StatusCode, Value), Message> {
        let _turn = self.requests.acquire().await;
        let mut answer = request
            .header(ACCEPT, "application/json")
            .send()
            .await
            .map_err(|it| why(it, TIMEOUT))?;
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await.map_err(|it| why(it, TIMEOUT))? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_ANSWER_BYTES {
                return Ok((answer.status(), Value::Null));
            }
        }
        Ok((answer.status(), serde_json::from_slice(&body).unwrap_or_default()))
    }

    fn endpoint(&self, url: &str) -> Result<Url, SignInError> {
        secure_url(url).map_err(|it| self.unusable(it))
    }

    fn unusable(&self, reason: Message) -> SignInError {
        SignInError::Provider(message!(
            "sign-in-provider-unusable",
            "the identity provider {issuer} cannot be used: {reason}. Tokens and existing sessions still work",
            issuer = self.name
        ))
    }
}

fn parse<T: DeserializeOwned>(
    endpoint: &str,
    (status, body): (StatusCode, Value),
) -> Result<T, Message> {
    serde_json::from_value(body).ok().filter(|_| status.is_success()).ok_or_else(|| message!("sign-in-unexpected-answer", "its {endpoint} endpoint answers with the status {status}, and without the expected JSON of at most 1 MiB", status = status.as_u16()))
}
