//! Certificates and keys as text (PEM).

use pem::{EncodeConfig, LineEnding, Pem};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::TlsError;

/// Encodes certificates as PEM, one after another.
pub fn write_certificates(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|certificate| write("CERTIFICATE", certificate)).collect()
}

/// Parses all certificates in a PEM text.
///
/// # Errors
/// When the text has no certificate, or a damaged one.
pub fn read_certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(text)
        .collect::<Result<_, _>>()
        .map_err(TlsError::certificate)?;
    match certificates.is_empty() {
        true => Err(TlsError::certificate("there is none in PEM")),
        false => Ok(certificates),
    }
}

pub(crate) fn write(tag: &str, der: &[u8]) -> String {
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    pem::encode_config(&Pem::new(tag, der), config)
}
