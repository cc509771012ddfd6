//! `portolan plugin pull`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Args;
use portolan_sandbox::Package;
use portolan_types::text::read_component;

use super::source::{Pin, read, told};
use crate::ClientError;

/// The arguments of `portolan plugin pull`, which downloads a plugin from a web server or a registry.
#[derive(Debug, Args)]
pub struct Pull {
    /// The plugin's location: on a web server, or in a registry with a tag or with @sha256:…
    #[arg(value_name = "URL|oci://REFERENCE")]
    reference: String,
    #[command(flatten)]
    pin: Pin,
    /// Where the plugin goes [default: NAME.wasm, with the name in its manifest]
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
}

impl Pull {
    /// Downloads the plugin, and returns the text to print, which names the written file.
    pub(crate) async fn run(self, json: bool) -> Result<String, ClientError> {
        if !self.reference.contains("://") {
            let forms = "write the place as https://HOST/PATH, or as oci://REGISTRY/NAME:TAG";
            return Err(ClientError::Usage(forms.to_owned()));
        }
        let (package, plugin) = read(Path::new(&self.reference), &self.pin).await?;
        let file = self.output.unwrap_or_else(|| format!("{}.wasm", plugin.manifest.name).into());
        let name = file.display().to_string();
        write(&file, &package)
            .map_err(|error| ClientError::Failed(format!("cannot write {name}: {error}")))?;
        Ok(told(json, "file", &name, &plugin))
    }
}

fn write(file: &Path, package: &Package) -> io::Result<()> {
    let beside = Package::signature_file(file);
    let is_changed = || !read_component(file).is_ok_and(|old| old[..] == package.component[..]);
    let has_stale_signature = beside.exists() && is_changed();
    fs::write(file, &package.component)?;
    match &package.signature {
        Some(text) => fs::write(beside, text),
        // The new plugin version is unsigned. Delete the earlier version's signature file, because the new version
        // would fail verification against it. Keep the signature if the plugin's content is unchanged, because the user
        // may have signed it.
        None if has_stale_signature => fs::remove_file(beside),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsigned_plugin_removes_a_signature_only_if_the_file_changes() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("acme.wasm");
        let signature_after = |byte, signature: Option<&str>| {
            let package = Package { component: vec![byte], signature: signature.map(Into::into) };
            write(&file, &package).unwrap();
            fs::read_to_string(Package::signature_file(&file)).ok()
        };
        assert_eq!(signature_after(1, None), None);
        assert_eq!(signature_after(1, Some("signed")).as_deref(), Some("signed"));
        assert_eq!(signature_after(1, None).as_deref(), Some("signed"));
        assert_eq!(signature_after(2, None), None);
    }
}
