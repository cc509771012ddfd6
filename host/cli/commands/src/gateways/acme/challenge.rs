//! The TXT value that answers an ACME challenge. Validating it keeps clients from writing any other record.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use portolan_dns::{DomainName, LineCode, RecordKey, RecordType, SetId};
use portolan_rdata::quote;
use sha2::{Digest as _, Sha256};

use crate::gateways::error::GatewayError;

const PREFIX: &str = "_acme-challenge.";

/// An ACME DNS-01 challenge: a SHA-256 digest to publish as a TXT record at a name that begins with `_acme-challenge`.
#[derive(Debug)]
pub(super) struct Challenge {
    pub(super) name: DomainName,
    /// The TXT value in canonical form, with quotation marks.
    pub(super) content: String,
}

impl Challenge {
    pub(super) fn new(name: &str, value: &str) -> Result<Self, GatewayError> {
        let name = DomainName::parse(name).map_err(|it| GatewayError::Invalid(it.0.to_string()))?;
        if !name.as_str().starts_with(PREFIX) {
            return Err(GatewayError::Invalid(format!(
                "{name} is not the name of a challenge, which begins with `{PREFIX}`"
            )));
        }
        let digest = URL_SAFE_NO_PAD.decode(value);
        if !digest.is_ok_and(|digest| digest.len() == Sha256::output_size()) {
            return Err(GatewayError::Invalid(
                "the value of a DNS-01 challenge is a SHA-256 digest in 43 characters of base64url"
                    .to_owned(),
            ));
        }
        let content = quote(value.as_bytes());
        Ok(Self { name, content })
    }

    /// The challenge for a domain. A wildcard domain uses the same record name as its parent.
    pub(super) fn for_domain(domain: &str, value: &str) -> Result<Self, GatewayError> {
        let domain = domain.strip_prefix("*.").unwrap_or(domain);
        Self::new(&format!("{PREFIX}{domain}"), value)
    }

    pub(super) fn from_key_auth(domain: &str, key_auth: &str) -> Result<Self, GatewayError> {
        Self::for_domain(domain, &URL_SAFE_NO_PAD.encode(Sha256::digest(key_auth)))
    }

    /// The key of the ACME challenge's TXT record set on the ISP line `line`.
    pub(super) fn key(&self, line: &LineCode) -> RecordKey {
        RecordKey {
            name: self.name.clone(),
            rtype: RecordType::txt(),
            line: line.clone(),
            set_id: SetId::none(),
        }
    }
}
