//! `portolan plugin pack` and `inspect`.

use std::fs;
use std::path::PathBuf;

use clap::Args;
use portolan_sandbox::{LoadError, MANIFEST_SECTION, Manifest, Package, Setting, inspect};
use portolan_types::text::Kind;
use serde_json::json;
use wasm_encoder::{CustomSection, Section as _};

use crate::error::AuthorError;
use crate::module;
use crate::output::Output;

/// The WASI interfaces that standard libraries import whether a plugin uses them or not. In the sandbox they give
/// access only to the log.
const INERT: [&str; 4] = ["wasi:cli/", "wasi:filesystem/", "wasi:io/", "wasi:sockets/"];

/// The flags of `portolan plugin pack`.
#[derive(Debug, Args)]
pub struct Pack {
    /// The component or the core module (.wasm), as the tools of its language have built it
    file: PathBuf,
    /// The manifest (JSON)
    #[arg(long, value_name = "FILE", default_value = "manifest.json")]
    manifest: PathBuf,
    /// The folder of WIT interfaces, for a core module that does not embed their types
    #[arg(long, value_name = "DIR", default_value = "wit")]
    wit: PathBuf,
    /// Where the plugin goes [default: NAME.wasm, with the name in the manifest]
    #[arg(long = "output", short = 'o', value_name = "FILE")]
    target: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

impl Pack {
    /// Adds the manifest to the component. Writes no file unless the result passes the daemon's checks.
    pub(crate) fn run(self) -> Result<String, AuthorError> {
        let manifest = || {
            let text = portolan_types::text::read(&self.manifest, Kind::Json);
            text.map_err(AuthorError::file("read", &self.manifest))
        };
        let mut component = portolan_types::text::read_component(&self.file)
            .map_err(AuthorError::file("read", &self.file))?;
        if wasmparser::Parser::is_core_wasm(&component) {
            let manifest = Manifest::parse(manifest()?.as_bytes());
            let manifest = manifest.and_then(|it| it.check_world().map(|()| it));
            let world = manifest.map_err(AuthorError::component(&self.file))?.world;
            component = module::to_component(component, &world, &self.wit).map_err(|reason| {
                AuthorError::Argument(format!(
                    "cannot make a component of {}: {reason}",
                    self.file.display()
                ))
            })?;
        }
        match inspect(&component) {
            Err(LoadError::NoManifest) => {}
            Err(error) => return Err(AuthorError::component(&self.file)(error)),
            Ok(_) => {
                let file = self.file.display();
                let reason =
                    format!("{file} has a manifest already; build it again to give it another one");
                return Err(AuthorError::Argument(reason));
            }
        }
        let section =
            CustomSection { name: MANIFEST_SECTION.into(), data: manifest()?.into_bytes().into() };
        section.append_to(&mut component);
        let plugin = inspect(&component).map_err(AuthorError::component(&self.file))?;
        let name = &plugin.manifest.name;
        let target = self.target.unwrap_or_else(|| format!("{name}.wasm").into());
        fs::write(&target, component).map_err(AuthorError::file("write", &target))?;
        Ok(self.output.plugin(&target, &plugin))
    }
}

/// The flags of `portolan plugin inspect`.
#[derive(Debug, Args)]
pub struct Inspect {
    /// The plugin (.wasm)
    file: PathBuf,
    #[command(flatten)]
    output: Output,
}

impl Inspect {
    pub(crate) fn run(self) -> Result<String, AuthorError> {
        let package = Package::read(&self.file).map_err(AuthorError::file("read", &self.file))?;
        let plugin = inspect(&package.component).map_err(AuthorError::component(&self.file))?;
        let is_inert = |import: &&String| INERT.iter().any(|it| import.starts_with(it));
        let (inert, imports): (Vec<_>, Vec<_>) = plugin.imports.iter().partition(is_inert);
        let manifest = &plugin.manifest;
        let stated = |field: &Option<String>| field.as_deref().unwrap_or("not stated").to_owned();
        let signature = match package.signature {
            Some(_) => "beside it; `portolan plugin verify` checks it",
            None => "none",
        };
        let rows = [
            ("plugin", format!("{} {}", manifest.name, manifest.version)),
            ("description", manifest.description.clone()),
            ("homepage", stated(&manifest.homepage)),
            ("source", stated(&manifest.source)),
            ("license", stated(&manifest.license)),
            ("world", format!("{} ({})", manifest.world, plugin.kind())),
            ("hosts", list(&manifest.hosts)),
            ("credentials", list(&manifest.credentials)),
            ("settings", list(Setting::all(&manifest.settings))),
            ("exports", plugin.export()),
            ("imports", list(&imports)),
            ("inert imports", inert.len().to_string()),
            ("size", format!("{} bytes", plugin.size)),
            ("digest", plugin.digest.clone()),
            ("signature", signature.to_owned()),
        ];
        // Replace control characters, so that an untrusted manifest cannot add rows or send escape sequences to the
        // terminal.
        let rows =
            rows.map(|(name, value)| format!("{name:15}{}", value.replace(char::is_control, " ")));
        let json = json!({
            "manifest": manifest, "kind": plugin.kind(), "imports": imports, "inert_imports": inert,
            "exports": [plugin.export()], "size": plugin.size, "digest": plugin.digest, "has_signature": package.signature.is_some(),
        });
        Ok(self.output.choose(rows.join("\n"), &json))
    }
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items: Vec<String> = items.into_iter().map(|it| it.to_string()).collect();
    match items.is_empty() {
        true => "none".to_owned(),
        false => items.join(", "),
    }
}
