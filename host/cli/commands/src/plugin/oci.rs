//! Plugins in OCI registries, in the CNCF's layout for Wasm artifacts: one layer, which is the component.
//!
//! Only the command line talks to registries. A daemon receives the bytes, as for any other plugin.

mod login;

use std::error::Error;
use std::io::Cursor;
use std::iter;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use oci_client::client::{ClientConfig, ClientProtocol, Config, ImageLayer};
use oci_client::errors::OciDistributionError;
use oci_client::manifest::{OCI_IMAGE_MEDIA_TYPE, OciImageManifest};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference};
use portolan_sandbox::Package;
use reqwest::Url;
use serde_json::json;

use self::login::Login;
use super::source::{MAX_BYTES, Pin, read, told};
use crate::ClientError;

const LAYER: &str = "application/wasm";
const CONFIG: &str = "application/vnd.wasm.config.v0+json";
/// The annotation of the OCI manifest that holds the signature file, in base64.
const SIGNATURE: &str = "portolan.minisig";

/// A plugin to push.
#[derive(Debug, Args)]
pub struct Push {
    /// The component (.wasm); its signature goes with it if FILE.minisig is there
    file: PathBuf,
    /// The destination; log in with `docker login`, or with OCI_LOGIN=USER:PASSWORD
    #[arg(value_name = "oci://REGISTRY/NAME:TAG")]
    reference: String,
}

impl Push {
    /// Pushes the plugin, and returns the text to print, with a reference that is pinned by digest.
    pub(crate) async fn run(self, json: bool) -> Result<String, ClientError> {
        let registry = Registry::of(&self.reference).await?;
        let (client, image, login) = (&registry.client, &registry.image, registry.auth());
        let (package, plugin) = read(&self.file, &Pin::default()).await?;
        let layers = [ImageLayer::new(package.component, LAYER.to_owned(), None)];
        let config = json!({
            "created": humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
            "architecture": "wasm",
            "os": "wasip2",
            "layerDigests": [format!("sha256:{}", plugin.digest)],
            "component": {"exports": [plugin.export()], "imports": plugin.imports, "target": plugin.manifest.world},
        });
        let config = Config::new(config.to_string(), CONFIG.to_owned(), None);
        let annotations =
            package.signature.map(|text| [(SIGNATURE.to_owned(), STANDARD.encode(text))].into());
        let mut manifest = OciImageManifest::build(&layers, &config, annotations);
        manifest.media_type = Some(OCI_IMAGE_MEDIA_TYPE.to_owned());
        let pushed = async {
            client.push(image, &layers, config, &login, Some(manifest)).await?;
            client.fetch_manifest_digest(image, &login).await
        };
        let digest = pushed.await.map_err(|error| registry.failed("push to", &error))?;
        let pinned = format!("oci://{}", image.clone_with_digest(digest));
        Ok(told(json, "reference", &pinned, &plugin))
    }
}

/// Downloads a plugin from an OCI registry. The OCI client verifies the digests of the manifest and the layer.
pub(super) async fn pull(reference: &str) -> Result<Package, ClientError> {
    let registry = Registry::of(reference).await?;
    let (client, image, login) = (&registry.client, &registry.image, registry.auth());
    let failed = |error| registry.failed("pull", &error);
    let (manifest, _) = client.pull_image_manifest(image, &login).await.map_err(failed)?;
    let layer = manifest.layers.iter().find(|layer| layer.media_type == LAYER);
    let size = layer.and_then(|layer| usize::try_from(layer.size).ok());
    let (Some(layer), Some(size @ ..=MAX_BYTES)) = (layer, size) else {
        let most = MAX_BYTES >> 20;
        return Err(ClientError::Usage(format!(
            "{reference} is no plugin: it has no layer {LAYER} of at most {most} MiB"
        )));
    };
    // Download into a fixed-size slice, so that the registry cannot send more than the manifest announced.
    let mut component = vec![0; size];
    client.pull_blob(image, layer, Cursor::new(&mut component[..])).await.map_err(failed)?;
    let signature = manifest
        .annotations
        .and_then(|mut all| all.remove(SIGNATURE))
        .and_then(|encoded| String::from_utf8(STANDARD.decode(encoded).ok()?).ok());
    Ok(Package { component, signature })
}

struct Registry {
    client: Client,
    image: Reference,
    login: Option<Login>,
}

impl Registry {
    async fn of(reference: &str) -> Result<Self, ClientError> {
        let image = image(reference)?;
        let login = Login::find(image.registry(), image.repository()).await?;
        portolan_tls::install_provider();
        let client = Client::try_from(ClientConfig {
            protocol: match is_loopback(image.registry()) {
                true => ClientProtocol::Http,
                false => ClientProtocol::Https,
            },
            connect_timeout: Some(Duration::from_secs(10)),
            read_timeout: Some(Duration::from_secs(60)),
            ..ClientConfig::default()
        });
        let client = client.map_err(|error| {
            ClientError::Failed(format!("cannot connect to {image}: {}", causes(&error)))
        })?;
        Ok(Self { client, image, login })
    }

    fn auth(&self) -> RegistryAuth {
        let login = self.login.as_ref();
        login.map_or(RegistryAuth::Anonymous, Login::auth)
    }

    fn failed(&self, action: &str, error: &OciDistributionError) -> ClientError {
        let (image, mut reason) = (&self.image, causes(error));
        if let Some(login) = &self.login {
            reason = login.mask(&reason);
        }
        if let OciDistributionError::UnauthorizedError { .. }
        | OciDistributionError::AuthenticationFailure { .. }
        | OciDistributionError::ServerError { code: 401, .. } = error
        {
            if let Some(Login { origin, .. }) = &self.login {
                reason += &format!("; the login in {origin} is not accepted for this");
            }
            let (variable, registry) = (login::VARIABLE, image.registry());
            reason += &format!(
                "; log in with {variable}=USER:PASSWORD, or with `docker login {registry}`"
            );
        }
        ClientError::Failed(format!("cannot {action} {image}: {reason}"))
    }
}

fn image(reference: &str) -> Result<Reference, ClientError> {
    let image = reference.strip_prefix("oci://").and_then(|rest| rest.parse().ok());
    // The error does not quote the OCI image reference, because it may contain a user name and password.
    let form = "write the reference as oci://REGISTRY/NAME:TAG, with a name in lower case and without a login";
    image.ok_or_else(|| ClientError::Usage(form.to_owned()))
}

/// Whether a registry is on this machine. Only such a registry is contacted without TLS.
fn is_loopback(registry: &str) -> bool {
    let url = Url::parse(&format!("http://{registry}")).ok();
    url.as_ref().is_some_and(portolan_api_types::client::is_loopback)
}

fn causes(error: &OciDistributionError) -> String {
    let causes = iter::successors(Some(error as &dyn Error), |&error| error.source());
    let causes: Vec<String> = causes.map(ToString::to_string).collect();
    causes.join(": ").trim().to_owned()
}
