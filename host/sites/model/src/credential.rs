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

/// An HTTP header with a secret value, and the server that may receive it. Changing the server requires entering the
/// secret again, so nobody can redirect a stored secret to another server.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "HookCredential")]
pub struct Credential {
    /// The name by which hooks and health checks refer to the credential.
    pub name: String,
    /// The only server that may receive the credential, such as `https://db.example.com:8008`. The special value
    /// `checks` makes it a credential for health checks, which send it to whichever site they check.
    pub origin: String,
    /// The name of the HTTP header, `Authorization` by default. In a credential for health checks, a name that starts
    /// with `?`, such as `?token`, sends the secret as that query parameter instead.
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
    /// The only server that may receive the credential. The special value `checks` means that health checks send it to
    /// whichever site they check.
    pub origin: String,
    /// The name of the credential's header, in lower case.
    pub header: String,
}

impl Credential {
    /// The special value of `origin` that allows health checks to use a credential. They may use no other credentials,
    /// because an operator can point a health check at any address.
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
