//! Reads the names and the validity period of a certificate.

use std::net::IpAddr;

use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{ASN1Time, FromDer as _, X509Certificate};

use crate::TlsError;

/// The names and the validity period in a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The subject's common name.
    pub common_name: Option<String>,
    /// The DNS names and IP addresses that the certificate is valid for, in its order.
    pub names: Vec<String>,
    /// When the certificate becomes valid, in milliseconds since 1970.
    pub begins_ms: u64,
    /// When the certificate expires, in milliseconds since 1970.
    pub expires_ms: u64,
}

impl CertificateInfo {
    /// Reads a certificate in DER. This verifies nothing.
    ///
    /// # Errors
    /// When the bytes are not a certificate.
    pub fn of(certificate: &[u8]) -> Result<Self, TlsError> {
        let (_, parsed) = X509Certificate::from_der(certificate).map_err(TlsError::certificate)?;
        let common_name = parsed
            .subject()
            .iter_common_name()
            .next()
            .and_then(|name| name.as_str().ok())
            .map(str::to_owned);
        let alternatives = parsed.subject_alternative_name().map_err(TlsError::certificate)?;
        let names = match alternatives {
            Some(names) => names.value.general_names.iter().filter_map(text).collect(),
            None => Vec::new(),
        };
        let ms =
            |time: ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0).saturating_mul(1_000);
        Ok(Self {
            common_name,
            names,
            begins_ms: ms(parsed.validity().not_before),
            expires_ms: ms(parsed.validity().not_after),
        })
    }
}

fn text(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(octets) => Some(address(octets)?.to_string()),
        _ => None,
    }
}

fn address(octets: &[u8]) -> Option<IpAddr> {
    if let Ok(v4) = <[u8; 4]>::try_from(octets) {
        return Some(v4.into());
    }
    <[u8; 16]>::try_from(octets).ok().map(IpAddr::from)
}
