//! `portolan key`: the cluster key in a data directory and outside of it.

use std::io::{Write as _, stdout};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use portolan_commands::session::Connection;
use portolan_consensus::files::write_atomically;
use portolan_consensus::{ClusterKey, StartError, key_file};
use portolan_keyring::{ExportError, export, import, is_export};
use portolan_types::text::Kind;
use serde_json::json;
use zeroize::Zeroizing;

use crate::passphrase::PassphraseSource;

/// The subcommands of `portolan key`.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Show the ids of the keys in a data directory
    Show(Show),
    /// Write the key of a data directory, encrypted with a passphrase; needed to open a backup's secrets
    Export(Export),
    /// Put an exported key into the data directory of a stopped member that has lost its key
    Import(Import),
    #[command(flatten)]
    Client(portolan_commands::KeyCommand),
}

/// The flags of `portolan key show`.
#[derive(Debug, Args)]
pub struct Show {
    /// A member's data directory; its daemon may be running
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

/// The flags of `portolan key export`.
#[derive(Debug, Args)]
pub struct Export {
    /// A member's data directory; its daemon may be running
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// The file to write [default: stdout]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    passphrase: PassphraseSource,
}

/// The flags of `portolan key import`.
#[derive(Debug, Args)]
pub struct Import {
    /// The exported key
    file: PathBuf,
    /// The data directory
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    #[command(flatten)]
    passphrase: PassphraseSource,
}

impl KeyCommand {
    /// Runs the command.
    pub fn run(self, connection: &Connection) -> anyhow::Result<()> {
        match self {
            Self::Show(Show { data }) => show(&data, connection),
            Self::Export(command) => command.run(connection),
            Self::Import(command) => command.run(connection),
            Self::Client(command) => Ok(command.run(connection)?),
        }
    }
}

fn show(data: &Path, connection: &Connection) -> anyhow::Result<()> {
    let ids = Vec::from_iter(key_file::read(data)?.ids().into_iter().map(|id| id.to_string()));
    if connection.json() {
        return Ok(connection.print("", &json!({"keys": ids}))?);
    }
    for (place, id) in ids.iter().enumerate() {
        let role = match place {
            0 => "seals new secrets",
            _ => "opens secrets; a rotation is in progress",
        };
        writeln!(stdout(), "{id}  {role}")?;
    }
    Ok(())
}

impl Export {
    fn run(self, connection: &Connection) -> anyhow::Result<()> {
        let key = key_file::read(&self.data)?;
        let text = export(&key, &self.passphrase.choose()?)?;
        let Some(file) = self.output else {
            return Ok(connection.print(text.trim_end(), &json!({"key": text.as_str()}))?);
        };
        let written = write_atomically(&file, text.as_bytes(), 0o600);
        written.with_context(|| format!("cannot write {}", file.display()))?;
        eprintln!(
            "The key is in {}. Keep it and its passphrase apart from the backups.",
            file.display()
        );
        Ok(connection.print("", &json!({"file": file.display().to_string()}))?)
    }
}

impl Import {
    fn run(self, connection: &Connection) -> anyhow::Result<()> {
        let data = self.data.display();
        if !self.data.join("member.json").exists() {
            bail!("{data} holds no member: name the data directory of one that has lost its key");
        }
        match key_file::read(&self.data) {
            Ok(_) => bail!("{data} has its key; nothing was changed"),
            Err(StartError::BadKeyFile { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        key_file::write(&read_key(&self.file, &self.passphrase)?, &self.data)?;
        eprintln!("{data} has its key again. Start its member as before.");
        Ok(connection.print("", &json!({"data": data.to_string()}))?)
    }
}

/// Reads an exported key, or a copy of a `cluster.key`.
pub(crate) fn read_key(file: &Path, passphrase: &PassphraseSource) -> anyhow::Result<ClusterKey> {
    let text = portolan_types::text::read(file, Kind::Key).map(Zeroizing::new);
    let text = text.with_context(|| format!("cannot read the key in {}", file.display()))?;
    if !is_export(&text)
        && let Some(key) = ClusterKey::from_text(&text)
    {
        return Ok(key);
    }
    let passphrase = passphrase.read()?;
    let spellings = passphrase.spellings().into_iter();
    let mut attempts = spellings.map(|spelling| import(&text, spelling));
    let key = attempts.find(|key| !matches!(key, Err(ExportError::Passphrase)));
    let key = key.unwrap_or(Err(ExportError::Passphrase));
    key.with_context(|| format!("cannot use {}", file.display()))
}
