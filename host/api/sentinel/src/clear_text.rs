//! The clients that may speak in clear on a port that otherwise requires TLS.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;

use ipnet::IpNet;
use portolan_types::text::SecretText;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::options::SentinelOptions;

/// Their networks, and the digest of their password. That is no token: whoever overhears it learns only addresses.
pub struct ClearText {
    networks: Vec<IpNet>,
    password: [u8; 32],
}

/// Why `sentinel.password_file` is of no use.
#[derive(Debug, thiserror::Error)]
#[error("cannot read sentinel.password_file {}: {source}", path.display())]
pub struct PasswordFileError {
    path: PathBuf,
    source: io::Error,
}

impl ClearText {
    /// None unless the options allow clear text.
    ///
    /// # Errors
    /// If the file cannot be read, or is empty.
    pub fn read(options: &SentinelOptions) -> Result<Option<Self>, PasswordFileError> {
        let Some(path) = &options.password_file else {
            return Ok(None);
        };
        let failed = |source| PasswordFileError { path: path.clone(), source };
        let password = SecretText::read(path).map_err(failed)?;
        if password.expose().is_empty() {
            return Err(failed(io::Error::other("it is empty")));
        }
        Ok(Some(Self {
            networks: options.clear_text_networks.clone(),
            password: Sha256::digest(password.expose()).into(),
        }))
    }

    pub(crate) fn covers(&self, remote: IpAddr) -> bool {
        self.networks.iter().any(|network| network.contains(&remote))
    }

    /// The time that the comparison takes reveals nothing.
    pub(crate) fn admits(&self, remote: IpAddr, password: &[u8]) -> bool {
        self.covers(remote) && self.password.ct_eq(&Sha256::digest(password)).into()
    }
}
