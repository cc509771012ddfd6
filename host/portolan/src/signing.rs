//! `portolan plugin keygen`, `sign` and `verify`: signatures of plugins, in the format of minisign.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use clap::Args;
use portolan_authoring::Output;
use portolan_commands::session::terminal::print;
use portolan_sandbox::{Package, PublicKey, SecretKey, inspect};
use portolan_types::text::Kind;
use serde_json::json;
use zeroize::Zeroizing;

use crate::options::Options;

/// The flags of `portolan plugin keygen`.
#[derive(Debug, Args)]
pub struct Keygen {
    /// The file to write the secret key to; it must not exist
    #[arg(value_name = "KEYFILE")]
    file: PathBuf,
    #[command(flatten)]
    output: Output,
}

/// The flags of `portolan plugin sign`.
#[derive(Debug, Args)]
pub struct Sign {
    /// The component (.wasm)
    file: PathBuf,
    /// The secret key, from `portolan plugin keygen` or from minisign without a password
    #[arg(long, value_name = "KEYFILE")]
    key: PathBuf,
    #[command(flatten)]
    output: Output,
}

/// The flags of `portolan plugin verify`.
#[derive(Debug, Args)]
pub struct Verify {
    /// The component (.wasm), with its signature beside it
    file: PathBuf,
    /// The public key that must have signed the component [default: one of the configuration's `plugins_keys`]
    #[arg(long, value_name = "KEY")]
    public_key: Option<PublicKey>,
    /// The daemon's configuration file (TOML) [env: PORTOLAN_CONFIG]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

impl Keygen {
    /// Writes a new secret key, and prints the public one.
    pub(crate) fn run(self) -> anyhow::Result<()> {
        let text = SecretKey::generate()?;
        let mut options = OpenOptions::new();
        let created = options.write(true).create_new(true).mode(0o600);
        let written = created.open(&self.file).and_then(|mut file| file.write_all(text.as_bytes()));
        let file = self.file.display();
        written.with_context(|| format!("cannot write {file}"))?;
        let public = SecretKey::parse(&text)?.public().to_string();
        let json = json!({"public_key": public});
        print(self.output.choose(public, &json))?;
        eprintln!(
            "This is the public key, for `plugins_keys` in the configuration of every member. The secret key is in \
             {file}, without a password: keep it where only you can read it."
        );
        Ok(())
    }
}

impl Sign {
    /// Writes the signature file, and prints its name.
    pub(crate) fn run(self) -> anyhow::Result<()> {
        let (file, key) = (self.file.display(), self.key.display());
        let component = portolan_types::text::read_component(&self.file)
            .with_context(|| format!("cannot read {file}"))?;
        let manifest =
            inspect(&component).with_context(|| format!("{file} is no plugin"))?.manifest;
        let text = portolan_types::text::read(&self.key, Kind::Key).map(Zeroizing::new);
        let text = text.with_context(|| format!("cannot read {key}"))?;
        let secret = SecretKey::parse(&text).with_context(|| format!("cannot use {key}"))?;
        let comment = format!("{} {}", manifest.name, manifest.version);
        let path = Package::signature_file(&self.file);
        let written = fs::write(&path, secret.sign(&component, &comment));
        written.with_context(|| format!("cannot write {}", path.display()))?;
        let path = path.display().to_string();
        let json = json!({"signature_file": path});
        Ok(print(self.output.choose(path, &json))?)
    }
}

impl Verify {
    /// Prints which key has signed the component.
    pub(crate) fn run(self) -> anyhow::Result<()> {
        let keys = match self.public_key {
            Some(key) => vec![key],
            None => {
                let options = Options { config: self.config, ..Options::default() };
                options.load()?.config.plugins_keys
            }
        };
        ensure!(
            !keys.is_empty(),
            "there is no key to verify with: name one with --public-key, or a configuration with `plugins_keys`"
        );
        let file = self.file.display();
        let package = Package::read(&self.file).with_context(|| format!("cannot read {file}"))?;
        let signer = package.signer(&keys).with_context(|| file.to_string())?;
        let text = format!("{file}: signed with the key {signer}");
        let json = json!({"signed_by": signer.to_string()});
        Ok(print(self.output.choose(text, &json))?)
    }
}
