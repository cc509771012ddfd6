//! The clients that may speak in clear on a port that otherwise requires TLS.

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use ipnet::IpNet;
use portolan_access::Identity;
use portolan_types::text::SecretText;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::options::SentinelOptions;

/// Their networks, and the digest of their password. That is no token: whoever overhears it learns only addresses.
pub struct ClearText {
    networks: Vec<IpNet>,
    password: Option<[u8; 32]>,
    /// Who these clients are without the password; none if they need it.
    guest: Option<Identity>,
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
        let sets = &options.public_sets;
        let clear_text = Self {
            networks: options.clear_text_networks.clone(),
            password: options.password_file.as_deref().map(digest).transpose()?,
            guest: (!sets.is_empty()).then(|| Identity::reader_of_clusters(sets)),
        };
        Ok(Some(clear_text).filter(|it| !it.networks.is_empty()))
    }

    pub(crate) fn guest(&self, remote: IpAddr) -> Option<Identity> {
        self.guest.clone().filter(|_| self.covers(remote))
    }

    pub(crate) fn covers(&self, remote: IpAddr) -> bool {
        self.networks.iter().any(|network| network.contains(&remote))
    }

    /// The time that the comparison takes reveals nothing.
    pub(crate) fn admits(&self, remote: IpAddr, password: &[u8]) -> bool {
        self.covers(remote)
            && self.password.is_some_and(|it| it.ct_eq(&Sha256::digest(password)).into())
    }
}

fn digest(path: &Path) -> Result<[u8; 32], PasswordFileError> {
    let failed = |source| PasswordFileError { path: path.to_owned(), source };
    let password = SecretText::read(path).map_err(failed)?;
    if password.expose().is_empty() {
        return Err(failed(io::Error::other("it is empty")));
    }
    Ok(Sha256::digest(password.expose()).into())
}
