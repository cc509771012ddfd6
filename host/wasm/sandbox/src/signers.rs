//! Whose signatures a component needs.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use crate::{KeyId, LoadError, PublicKey, SignatureError, minisign::signer};

/// The largest signature file, in bytes. Comments have any length.
const SIGNATURE_BYTES: u64 = 16 << 10;

/// What is installed, kept and sent: a component, with its signature if it has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Package {
    pub component: Vec<u8>,
    /// The text of its signature file.
    pub signature: Option<String>,
}

impl Package {
    /// The signature file of a component: `alidns.wasm.minisig`.
    pub fn signature_file(component: &Path) -> PathBuf {
        let mut path = component.as_os_str().to_owned();
        path.push(".minisig");
        path.into()
    }

    /// Reads a component, and the signature file beside it if there is one.
    pub fn read(component: &Path) -> io::Result<Self> {
        let signature = match File::open(Self::signature_file(component)) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            file => {
                let mut text = Vec::new();
                file?.take(SIGNATURE_BYTES).read_to_end(&mut text)?;
                Some(String::from_utf8_lossy(&text).into_owned())
            }
        };
        Ok(Self { component: portolan_types::text::read_component(component)?, signature })
    }

    /// Which of these keys has signed the component.
    pub fn signer(&self, keys: &[PublicKey]) -> Result<KeyId, SignatureError> {
        let signature = self.signature.as_ref().ok_or(SignatureError::Missing)?;
        signer(keys, &self.component, signature)
    }
}

/// The keys that are trusted to sign components.
#[derive(Clone, Debug, Default)]
pub struct Signers {
    /// Their public keys.
    pub keys: Vec<PublicKey>,
    /// Whether a component without a signature by one of them is refused.
    pub are_required: bool,
}

impl Signers {
    /// Who has signed a component; none if nobody has, and nobody must.
    pub(crate) fn check(&self, package: &Package) -> Result<Option<KeyId>, LoadError> {
        match package.signer(&self.keys) {
            Err(error) if self.are_required => Err(LoadError::Unsigned(error)),
            signer => Ok(signer.ok()),
        }
    }
}
