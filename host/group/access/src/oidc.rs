//! Sign-in through OpenID Connect. A sign-in yields a session token, so later requests do not need the identity
//! provider.

mod attempt;
mod claims;
mod id_token;
mod issuer;
mod options;

use std::collections::BTreeMap;

use portolan_types::text::SecretText;
use portolan_types::{Message, ToMessage, message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::Url;
use zeroize::Zeroizing;

pub use self::attempt::SignInAttempt;
use self::issuer::Issuer;
pub use self::options::OidcOptions;
use crate::{AccessError, OptionError};

/// The proof of identity with which a person or a CI job signs in.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SignIn {
    /// The authorization code that the identity provider has given to a person's browser.
    AuthorizationCode(AuthorizationCode),
    /// The JSON Web Token that a CI system has given to a job.
    IdentityToken(#[schemars(with = "String")] Zeroizing<String>),
}

/// The result of the authorization code flow with PKCE.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AuthorizationCode {
    /// The parameter `code` of the redirect.
    code: String,
    /// The PKCE code verifier. The authorization request carried its `S256` hash as `code_challenge` and also as
    /// `nonce`, which ties the ID token to this sign-in.
    code_verifier: String,
    /// The `redirect_uri` of the authorization request.
    redirect_uri: String,
}

/// Why a sign-in failed. No variant quotes a code or a token.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum SignInError {
    /// The proof of identity is invalid, or no rule gives its subject a role.
    #[error("{0}")]
    Refused(Message),
    /// The identity provider gives no usable answer.
    #[error("{0}")]
    Provider(Message),
    /// Wraps a general `AccessError` that stopped the sign-in, such as a failed store or no configured identity
    /// provider.
    #[error(transparent)]
    Access(#[from] AccessError),
}

/// A person or a job whose identity is proven.
pub(crate) struct Principal {
    /// A stable id made of the issuer and the subject. Unlike a name, it is never reassigned to somebody else.
    pub(crate) id: String,
    pub(crate) name: String,
    /// The role that a rule gives, or else what has arrived for the claims that the rules name.
    pub(crate) role: Result<String, Message>,
}

/// Portolan's OpenID Connect client (relying party) for the configured issuers.
pub(crate) struct RelyingParty {
    options: OidcOptions,
    client_secret: Option<SecretText>,
    issuers: BTreeMap<String, Issuer>,
}

impl RelyingParty {
    pub(crate) fn new(options: OidcOptions) -> Result<Self, OptionError> {
        options.check()?;
        let client_secret = options.client_secret_file.as_deref().map(SecretText::read).transpose();
        let client_secret =
            client_secret.map_err(|it| OptionError::oidc("client_secret_file", it))?;
        let mut issuers = BTreeMap::new();
        for name in options.issuer.iter().chain(options.jobs.iter().map(|it| &it.issuer)) {
            if !issuers.contains_key(name) {
                issuers.insert(name.clone(), Issuer::new(name, options.extra_ca_file.as_deref())?);
            }
        }
        Ok(Self { options, client_secret, issuers })
    }

    /// The issuer at which people sign in, and Portolan's client id at that issuer.
    fn registration(&self) -> Result<(&Issuer, &str), AccessError> {
        let issuer = self.options.issuer.as_ref().and_then(|it| self.issuers.get(it));
        issuer.zip(self.options.client_id.as_deref()).ok_or_else(|| {
            AccessError::NotFound(message!(
                "sign-in-not-configured",
                "this member has no identity provider; set access.oidc.issuer, or use a token"
            ))
        })
    }

    pub(crate) async fn authorization_url(&self) -> Result<Url, SignInError> {
        let (issuer, client_id) = self.registration()?;
        let mut url = issuer.authorization_endpoint().await?;
        let scopes = self.options.scopes.iter().map(String::as_str).filter(|it| *it != "openid");
        let scope = Vec::from_iter(["openid"].into_iter().chain(scopes)).join(" ");
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", client_id),
            ("scope", &scope),
        ]);
        Ok(url)
    }

    pub(crate) async fn authenticate(&self, proof: &SignIn) -> Result<Principal, SignInError> {
        match proof {
            SignIn::AuthorizationCode(code) => self.person(code).await,
            SignIn::IdentityToken(token) => self.job(token.trim()).await,
        }
    }

    async fn person(&self, code: &AuthorizationCode) -> Result<Principal, SignInError> {
        let (issuer, client_id) = self.registration()?;
        let metadata = issuer.metadata().await?;
        let secret = self.client_secret.as_ref().map(|it| it.expose().trim());
        let tokens = issuer.redeem(&metadata, code, client_id, secret).await?;
        let mut claims = id_token::verify(
            &tokens.id_token,
            &metadata.keys,
            &issuer.name,
            &[client_id],
            now_ms(),
        )?;
        id_token::check_attempt(&claims, client_id, &attempt::challenge(&code.code_verifier))?;
        claims.complete(issuer.user_info(&metadata, &tokens.access_token).await?);
        let rule = self.options.people.iter().find(|it| claims.has(&it.claim, &it.value));
        let arrived = || claims.arrived(self.options.people.iter().map(|it| it.claim.as_str()));
        Ok(claims.principal(claims.person(), rule.map(|it| it.role.clone()).ok_or_else(arrived)))
    }

    async fn job(&self, token: &str) -> Result<Principal, SignInError> {
        let named = id_token::unverified_issuer(token)?;
        let rules = Vec::from_iter(self.options.jobs.iter().filter(|it| it.issuer == named));
        let issuer = self.issuers.get(&named).filter(|_| !rules.is_empty());
        let issuer = issuer.ok_or_else(|| id_token::wrong_claim("iss"))?;
        let audiences = Vec::from_iter(rules.iter().map(|it| it.audience.as_str()));
        let claims =
            id_token::verify(token, &issuer.metadata().await?.keys, &named, &audiences, now_ms())?;
        let rule = rules
            .iter()
            .find(|it| claims.has("aud", &it.audience) && it.subject.matches(claims.subject()));
        let role = rule.map(|it| it.role.clone()).ok_or_else(|| claims.arrived(["aud", "sub"]));
        let mut job = claims.principal(claims.subject(), role);
        // Include the ID token's audience in the CI job's id, because the same subject can have a different role for
        // each audience.
        job.id = format!("{} for {}", job.id, rule.map_or("", |it| &it.audience));
        Ok(job)
    }
}
