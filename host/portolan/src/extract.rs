//! `portolan plugin extract`: the included plugins as files, to inspect, test or sign them.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use clap::Args;
use portolan_authoring::Output;
use portolan_commands::session::terminal::print;
use portolan_included::COMPONENTS;
use serde_json::json;

/// The flags of `portolan plugin extract`.
#[derive(Debug, Args)]
pub struct Extract {
    /// The directory to write NAME.wasm to; it is created
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The plugins [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Overwrite existing files whose content differs
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: Output,
}

impl Extract {
    /// Writes the plugin files, and prints their names. Writes nothing if any file would need `--force`.
    pub(crate) fn run(self) -> anyhow::Result<()> {
        let known = Vec::from_iter(COMPONENTS.iter().map(|it| it.name));
        if let Some(name) = self.names.iter().find(|it| !known.contains(&it.as_str())) {
            bail!("no plugin {name:?} is included, only {}", known.join(", "));
        }
        let is_wanted = |name| self.names.is_empty() || self.names.iter().any(|it| it == name);
        let mut files = Vec::new();
        for included in COMPONENTS.iter().filter(|it| is_wanted(it.name)) {
            let file = self.directory.join(format!("{}.wasm", included.name));
            let component = (included.read)()?;
            if !self.force && fs::read(&file).is_ok_and(|before| before != component) {
                bail!("{} has another content; --force replaces it", file.display());
            }
            files.push((file, component, included.digest));
        }

        let created = fs::create_dir_all(&self.directory);
        created.with_context(|| format!("cannot create {}", self.directory.display()))?;
        for (file, component, digest) in files {
            let name = file.display().to_string();
            fs::write(&file, component).with_context(|| format!("cannot write {name}"))?;
            let json = json!({"file": name, "digest": digest});
            print(self.output.choose(name, &json))?;
        }
        Ok(())
    }
}
