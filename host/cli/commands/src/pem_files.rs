//! Files with certificates and keys.

use std::path::Path;

use portolan_tls::{read_certificates, write_certificates};
use portolan_types::text::{Kind, decode, read_bytes};

use crate::{ClientError, input};

/// Reads only the certificates from a PEM file. A private key in the same file must not end up in a field that the API
/// shows.
pub(crate) fn certificates(file: &Path) -> Result<String, ClientError> {
    let found = read_certificates(text(file)?.as_bytes());
    let found =
        found.map_err(|error| ClientError::Usage(format!("{}: {error}", file.display())))?;
    Ok(write_certificates(&found))
}

pub(crate) fn private_key(file: &Path) -> Result<String, ClientError> {
    let text = text(file)?;
    match text.contains("PRIVATE KEY-----") {
        true => Ok(text),
        false => Err(ClientError::Usage(format!(
            "{} has no private key in PEM; name its file with --client-key-file",
            file.display()
        ))),
    }
}

fn text(file: &Path) -> Result<String, ClientError> {
    let bytes = read_bytes(input::open(file)?, Kind::Key).map_err(input::unreadable(file))?;
    // Detect DER, as in the .cer and .pfx files of Windows: it begins with an ASN.1 SEQUENCE with a long-form length.
    if matches!(bytes[..], [0x30, 0x80..=0x83, ..]) {
        return Err(ClientError::Usage(format!(
            "{} is in DER or PKCS #12: convert it to PEM with `openssl x509`, `openssl pkey` or `openssl pkcs12`",
            file.display()
        )));
    }
    decode(bytes, Kind::Key).map_err(input::unreadable(file))
}
