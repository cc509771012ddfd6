//! Plugin packages, and the keys that must have signed them.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use crate::{KeyId, LoadError, PublicKey, SignatureError, minisign::signer};

/// The maximum number of bytes read from a signature file. A limit is needed because its comments can have any length.
const SIGNATURE_BYTES: u64 = 16 << 10;

/// A component with its signature, if it has one. Plugins are installed, stored and sent in this form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Package {
    pub component: Vec<u8>,
    /// The text of the component's signature file.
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

    /// Verifies the component's signature, and returns which of `keys` made it.
    pub fn signer(&self, keys: &[PublicKey]) -> Result<KeyId, SignatureError> {
        let signature = self.signature.as_ref().ok_or(SignatureError::Missing)?;
        signer(keys, &self.component, signature)
    }
}

/// The keys that are trusted to sign components.
#[derive(Clone, Debug, Default)]
pub struct Signers {
    /// The trusted public keys.
    pub keys: Vec<PublicKey>,
    /// Whether a component is refused unless one of the trusted keys has signed it.
    pub are_required: bool,
}

impl Signers {
    /// Returns the trusted key that signed a component. If there is none, fails if signatures are required, and returns
    /// `None` otherwise.
    pub(crate) fn check(&self, package: &Package) -> Result<Option<KeyId>, LoadError> {
        match package.signer(&self.keys) {
            Err(error) if self.are_required => Err(LoadError::Unsigned(error)),
            signer => Ok(signer.ok()),
        }
    }
}
