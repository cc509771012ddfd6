//! The directory `tls` of a data directory: `member.pem`, `member.key`, and `ca.pem` with the authorities
//! that the member trusts.
//!
//! The files in this directory can be replaced: a missing or damaged certificate is issued again. The exception is
//! `founded.json`, the only copy of a new group's authority until the group has a leader.

use std::fmt::Display;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use portolan_tls::{Identity, read_certificates, write_certificates};
use rustls::pki_types::CertificateDer;

use super::authorities::Authorities;
use crate::documents::envelope::{decode, encode};
use crate::error::StartError;
use crate::files::write_atomically;

const AUTHORITIES: &str = "ca.pem";
const CHAIN: &str = "member.pem";
const KEY: &str = "member.key";
/// The file that holds a new group's certificate authority, with its private key encrypted.
const FOUNDED: &str = "founded.json";

/// The directory `tls` in the member's data directory, which holds its certificate files.
pub(crate) struct TlsDir(PathBuf);

impl TlsDir {
    /// Opens the `tls` directory, and creates it if it does not exist.
    pub(crate) fn open(path: PathBuf) -> Result<Self, StartError> {
        use std::os::unix::fs::DirBuilderExt;
        // Do not create the parent: a data directory that was removed must not come back empty.
        match std::fs::DirBuilder::new().mode(0o700).create(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => created.map_err(StartError::io("create", &path))?,
        }
        Ok(Self(path))
    }

    /// The path of the file with the code that an operator needs in order to add this waiting daemon (a standby) to a
    /// group.
    pub(crate) fn standby_path(&self) -> PathBuf {
        self.0.join("standby.code")
    }

    /// This member's certificate and key; none if they are missing or damaged.
    pub(crate) fn identity(&self) -> Result<Option<Identity>, StartError> {
        let (chain, key) = (read(&self.0.join(CHAIN))?, read(&self.0.join(KEY))?);
        let (Some(chain), Some(key)) = (chain, key) else {
            return Ok(None);
        };
        let identity = Identity::from_pem(&chain, &key);
        Ok(identity.inspect_err(|error| damaged(&self.0, error)).ok())
    }

    /// The certificates of the group's authorities; none if they are missing or damaged.
    pub(crate) fn authorities(&self) -> Result<Vec<CertificateDer<'static>>, StartError> {
        let Some(text) = read(&self.0.join(AUTHORITIES))? else {
            return Ok(Vec::new());
        };
        let authorities = read_certificates(&text);
        Ok(authorities.inspect_err(|error| damaged(&self.0, error)).unwrap_or_default())
    }

    /// Writes this member's key and certificate. After a crash between the two writes, the files do not match and count
    /// as damaged.
    pub(crate) fn write_identity(&self, identity: &Identity) -> Result<(), StartError> {
        write(&self.0.join(KEY), identity.key_pem().as_bytes(), 0o600)?;
        write(&self.0.join(CHAIN), identity.chain_pem().as_bytes(), 0o644)
    }

    pub(crate) fn write_authorities(
        &self,
        authorities: &[CertificateDer<'_>],
    ) -> Result<(), StartError> {
        let text = write_certificates(authorities);
        write(&self.0.join(AUTHORITIES), text.as_bytes(), 0o644)
    }

    /// Reads the file with a new group's certificate authority, which is kept there until it is in the store. `None` if
    /// the file is missing or damaged.
    pub(crate) fn founded(&self) -> Result<Option<Authorities>, StartError> {
        let path = self.0.join(FOUNDED);
        let Some(text) = read(&path)? else {
            return Ok(None);
        };
        let founded = decode(&path.display().to_string(), &text);
        Ok(founded.inspect_err(|error| damaged(&self.0, error)).ok())
    }

    pub(crate) fn write_founded(&self, founded: &Authorities) -> Result<(), StartError> {
        write(&self.0.join(FOUNDED), &encode(founded), 0o600)
    }

    /// Removes the file that holds a new group's certificate authority, once that authority is in the store.
    pub(crate) fn forget_founded(&self) -> Result<(), StartError> {
        let path = self.0.join(FOUNDED);
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(StartError::io("remove", path)),
        }
    }
}

fn damaged(directory: &Path, error: &dyn Display) {
    tracing::warn!(
        directory = %directory.display(), %error,
        "a certificate is damaged and will be issued again"
    );
}

/// The content of a file; none if there is no such file.
pub(crate) fn read(path: &Path) -> Result<Option<Vec<u8>>, StartError> {
    match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(StartError::io("read", path)),
    }
}

pub(crate) fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), StartError> {
    write_atomically(path, content, mode).map_err(StartError::io("write", path))
}
