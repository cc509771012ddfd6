//! Where a command gets a component: from a file, a web server or a registry.

use std::path::Path;

use clap::Args;
use portolan_plugins::Digest;
use portolan_sandbox::{Inspected, Package, inspect};
use serde_json::json;

use super::download::WebFile;
use crate::ClientError;

/// The largest component that is downloaded: four times what a daemon takes by default.
pub(super) const MAX_BYTES: usize = 256 << 20;

/// The `--digest` flag: the SHA-256 that a plugin's `.wasm` file must have.
#[derive(Debug, Default, Args)]
pub(super) struct Pin {
    /// The SHA-256 that the component must have; required for a URL
    #[arg(long, value_name = "sha256:HEX", value_parser = digest)]
    digest: Option<Digest>,
}

fn digest(text: &str) -> Result<Digest, String> {
    let digits = text.strip_prefix("sha256:").unwrap_or(text);
    digits.parse::<Digest>().map_err(String::from)
}

/// Fetches and inspects a plugin. A component whose digest differs from the pinned one is refused before it is parsed.
pub(super) async fn read(source: &Path, pin: &Pin) -> Result<(Package, Inspected), ClientError> {
    let (name, package) = fetch(source, pin).await?;
    let found = Digest::of(&package.component);
    if let Some(pinned) = pin.digest.filter(|&pinned| pinned != found) {
        return Err(ClientError::Failed(format!(
            "{name} has the digest sha256:{found}, not sha256:{pinned}; it is another version, damaged or forged, \
             and nothing was done with it"
        )));
    }
    let plugin = inspect(&package.component)
        .map_err(|error| ClientError::Usage(format!("{name} is no plugin: {error}")))?;
    Ok((package, plugin))
}

/// Fetches a plugin and its signature from a file, a URL or an OCI registry. Also returns the name of that location for
/// messages.
async fn fetch(source: &Path, pin: &Pin) -> Result<(String, Package), ClientError> {
    let name = source.to_string_lossy().into_owned();
    if name.starts_with("oci://") {
        #[cfg(feature = "oci")]
        return Ok((name.clone(), super::oci::pull(&name).await?));
        #[cfg(not(feature = "oci"))]
        return Err(ClientError::Usage(
            "this program was built without the feature `oci`".to_owned(),
        ));
    }
    let Some(file) = WebFile::parse(&name)? else {
        let package = Package::read(source)
            .map_err(|error| ClientError::Usage(format!("cannot read {name}: {error}")))?;
        return Ok((name, package));
    };
    if pin.digest.is_none() {
        return Err(ClientError::Usage(
            "a URL needs --digest sha256:HEX, because its server could send anything; the plugin's author has the \
             digest, and `portolan plugin search` prints it"
                .to_owned(),
        ));
    }
    let (component, signature) = file.download(MAX_BYTES).await?;
    let package = Package { component, signature };
    Ok((file.name(), package))
}

/// Formats a command's output that gives a plugin's name, version and location. `place` is the location, a file path or
/// a registry reference, and `field` is its key in JSON output.
pub(super) fn told(as_json: bool, field: &str, place: &str, plugin: &Inspected) -> String {
    let (name, version) = (&plugin.manifest.name, &plugin.manifest.version);
    match as_json {
        true => format!(
            "{:#}",
            json!({field: place, "name": name, "version": version, "digest": plugin.digest})
        ),
        false => format!("{place} is the plugin {name} {version}"),
    }
}
