//! `portolan plugin new`.

use std::fs;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use portolan_sandbox::Manifest;
use serde_json::json;

use crate::error::AuthorError;
use crate::output::Output;

/// Files of a folder of the repository: where each one goes in the new folder, and its text.
macro_rules! files {
    ($from:literal => $to:literal: $($file:literal),+) => {
        &[$((concat!($to, $file), include_str!(concat!("../../../", $from, $file)))),+]
    };
}

type Files = &'static [(&'static str, &'static str)];

/// What a plugin has in every language.
const COMMON: [Files; 4] = [
    files!("examples/plugins/" => "": "Makefile", "service.py", ".gitignore"),
    files!("wit/" => "wit/": "README.md"),
    files!("wit/records-0.1.0/" => "wit/": "records.wit"),
    files!("wit/plugin-0.1.0/" => "wit/deps/plugin-0.1.0/":
        "clock.wit", "credentials.wit", "http.wit", "log.wit", "settings.wit"),
];

const MANIFEST: &str = include_str!("../../../examples/plugins/manifest.json");
/// The name in it, as JSON.
const NAME: &str = "\"example\"";

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Language {
    Rust,
    Python,
    Js,
}

impl Language {
    /// The provider's source first.
    fn files(self) -> Files {
        match self {
            Self::Rust => {
                files!("examples/plugins/rust/" => "": "src/lib.rs", "build.mk", "Cargo.toml")
            }
            Self::Python => files!("examples/plugins/python/" => "": "provider.py", "build.mk"),
            Self::Js => {
                files!("examples/plugins/js/" => "": "provider.js", "build.mk", "package.json")
            }
        }
    }
}

/// The flags of `portolan plugin new`.
#[derive(Debug, Args)]
pub struct New {
    /// The folder to create; its name is the plugin's
    #[arg(value_name = "NAME")]
    folder: PathBuf,
    /// The language to write it in
    #[arg(long, default_value = "rust")]
    lang: Language,
    #[command(flatten)]
    output: Output,
}

impl New {
    pub(crate) fn run(self) -> Result<String, AuthorError> {
        let name = self
            .folder
            .file_name()
            .unwrap_or_default()
            .to_string_lossy();
        let manifest = MANIFEST.replacen(NAME, &json!(name).to_string(), 1);
        Manifest::parse(manifest.as_bytes()).map_err(AuthorError::component(&self.folder))?;
        // It fails if the folder exists, so nobody's work is overwritten.
        fs::create_dir(&self.folder).map_err(AuthorError::file("create", &self.folder))?;
        let own = self.lang.files();
        let files = [own, &[("manifest.json", &manifest)], &COMMON.concat()].concat();
        for (file, text) in &files {
            let path = self.folder.join(file);
            let made = path.parent().map_or(Ok(()), fs::create_dir_all);
            made.and_then(|()| fs::write(&path, text))
                .map_err(AuthorError::file("write", &path))?;
        }
        let folder = self.folder.display().to_string();
        let files: Vec<&str> = files.iter().map(|(file, _)| *file).collect();
        let text = format!(
            "{folder} has a provider for a made-up service. Run `make test` there, then change {} and \
             manifest.json. wit/README.md explains both.",
            files[0]
        );
        Ok(self
            .output
            .choose(text, &json!({"folder": folder, "files": files})))
    }
}
