//! Reads the passphrase of an exported key from places that other users of the machine cannot see.

use std::io::{self, Write as _, stderr};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use console::Term;
use portolan_commands::session::terminal::print_error;
use portolan_types::text::SecretText;
use zeroize::Zeroizing;

/// Where the passphrase comes from.
#[derive(Debug, Args)]
pub(crate) struct PassphraseSource {
    /// The file with the passphrase of the exported key [default: ask on the terminal]
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
}

impl PassphraseSource {
    /// The passphrase of an existing key.
    pub(crate) fn read(&self) -> anyhow::Result<SecretText> {
        if let Some(passphrase) = self.in_file(SecretText::read_existing)? {
            return Ok(passphrase);
        }
        let typed = ask("Passphrase of the exported key: ")?;
        Ok(SecretText::read_from(typed.as_bytes())?)
    }

    /// Gets a new passphrase from the passphrase file, or else asks the user to type it twice.
    pub(crate) fn choose(&self) -> anyhow::Result<Zeroizing<String>> {
        if let Some(passphrase) = self.in_file(SecretText::read)? {
            ensure!(!passphrase.expose().is_empty(), "the passphrase is empty");
            if passphrase.is_padded() {
                print_error(
                    "portolan: warning: the passphrase begins or ends with white space, which counts as part of it",
                );
            }
            return Ok(Zeroizing::new(passphrase.expose().to_owned()));
        }
        let passphrase = ask("New passphrase: ")?;
        ensure!(
            *ask("The same again: ")? == *passphrase,
            "the two passphrases differ; nothing was written"
        );
        Ok(passphrase)
    }

    fn in_file(
        &self,
        read: fn(&Path) -> io::Result<SecretText>,
    ) -> anyhow::Result<Option<SecretText>> {
        let Some(file) = &self.passphrase_file else {
            return Ok(None);
        };
        let passphrase = read(file)
            .with_context(|| format!("cannot read the passphrase in {}", file.display()))?;
        // Accept a passphrase file that contains only a byte order mark: an existing key export may have been encrypted
        // with that mark as its passphrase.
        let is_empty = passphrase.spellings() == [""];
        ensure!(!is_empty, "{} is empty", file.display());
        Ok(Some(passphrase))
    }
}

fn ask(question: &str) -> anyhow::Result<Zeroizing<String>> {
    let terminal = Term::stderr();
    if !terminal.is_term() {
        bail!("there is no terminal to ask for the passphrase: name a file with --passphrase-file");
    }
    write!(stderr(), "{question}")?;
    let answer = Zeroizing::new(terminal.read_secure_line()?);
    ensure!(!answer.is_empty(), "the passphrase is empty");
    Ok(answer)
}
