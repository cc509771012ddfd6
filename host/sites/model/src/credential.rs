//! The secrets that hooks and health checks send.

use http::{HeaderName, HeaderValue};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::error::SitesError;
use crate::hook::parse_url;
use crate::names::{check_line, check_name};

const MAX_VALUE_BYTES: usize = 8_192;
const MAX_HEADER_BYTES: usize = 64;
/// The prefixes of header names that a credential cannot use: they frame the request, or a call sets them itself.
const RESERVED_HEADERS: [&str; 6] =
    ["host", "connection", "content-", "transfer-", "portolan-", "idempotency-key"];

/// An HTTP header with a secret value. A credential is always set as a whole, so a stored value cannot be redirected to
/// another server.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "HookCredential")]
pub struct Credential {
    /// The name by which hooks and health checks refer to the credential.
    pub name: String,
    /// The only server that gets the credential, such as `https://db.example.com:8008`. With the value `checks`, health
    /// checks may send it to any site instead.
    pub origin: String,
    /// The name of the header. If left out, `Authorization`. For checks, `?token` names a query parameter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// The whole value of the header, such as `Bearer …`, in at most 8,192 bytes.
    #[schemars(with = "String")]
    pub value: Zeroizing<String>,
}

/// A credential without its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "HookCredentialView")]
pub struct CredentialView {
    /// The name of the credential.
    pub name: String,
    /// The only server that gets the credential, or `checks` for a credential of health checks.
    pub origin: String,
    /// The name of the credential's header, in lower case.
    pub header: String,
}

impl Credential {
    /// The `origin` of a credential for health checks. Checks connect to addresses that operators can change, so they
    /// never get a hook's credential.
    pub const CHECKS: &str = "checks";

    /// The query parameter that carries the value, if no header does.
    pub fn parameter(&self) -> Option<&str> {
        self.header.as_deref().filter(|_| self.origin == Self::CHECKS)?.strip_prefix('?')
    }

    /// Validates and returns the name of the header or query parameter that carries a check credential's value.
    fn carrier(&self) -> Result<String, SitesError> {
        let Some(name) = self.parameter() else { return Ok(self.header()?.0.to_string()) };
        for (at, text, most) in
            [("header", name, MAX_HEADER_BYTES), ("value", self.value.as_str(), MAX_VALUE_BYTES)]
        {
            check_line(at, text, most)?;
            if !text.bytes().all(|it| it.is_ascii_graphic() && !b"\"#&<>".contains(&it)) {
                return Err(SitesError::invalid(
                    at,
                    message!("site-credential-not-encoded", "must be percent-encoded, as in a URL"),
                ));
            }
        }
        Ok(format!("?{name}"))
    }

    /// Validates the credential, and returns its normalised fields without the secret.
    pub fn check(&self) -> Result<CredentialView, SitesError> {
        check_name("name", &self.name)?;
        if self.origin == Self::CHECKS {
            return Ok(CredentialView {
                name: self.name.clone(),
                origin: self.origin.clone(),
                header: self.carrier()?,
            });
        }
        let url = parse_url("origin", &self.origin)?;
        if url.path() != "/" || url.query().is_some() {
            return Err(SitesError::invalid(
                "origin",
                message!(
                    "site-must-only-scheme-host-port",
                    "must have only a scheme, a host and a port"
                ),
            ));
        }
        let (header, _) = self.header()?;
        Ok(CredentialView {
            name: self.name.clone(),
            origin: url.origin().ascii_serialization(),
            header: header.to_string(),
        })
    }

    /// The header to send.
    pub fn header(&self) -> Result<(HeaderName, HeaderValue), SitesError> {
        let name = self.header.as_deref().unwrap_or("authorization");
        check_line("header", name, MAX_HEADER_BYTES)?;
        let is_free =
            |name: &HeaderName| !RESERVED_HEADERS.iter().any(|it| name.as_str().starts_with(it));
        let name = name.parse().ok().filter(is_free);
        let name = name.ok_or_else(|| {
            SitesError::invalid(
                "header",
                message!(
                    "site-not-header-can-carry-credential",
                    "is not a header that can carry a credential"
                ),
            )
        })?;
        check_line("value", &self.value, MAX_VALUE_BYTES)?;
        let mut value = HeaderValue::from_str(&self.value)
            .map_err(|error| SitesError::invalid("value", Message::verbatim(error)))?;
        value.set_sensitive(true);
        Ok((name, value))
    }
}
