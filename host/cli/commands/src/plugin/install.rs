//! `portolan plugin install`.

use std::path::PathBuf;

use clap::Args;
use portolan_api_types::client::CallError;
use portolan_api_types::plugins::{self, PluginView};
use portolan_plugins::VersionDiff;
use portolan_sandbox::{Inspected, PluginState};
use portolan_troubles::short_digest;
use serde_json::json;

use super::source::{Pin, read};
use super::{accepted_text, facts, version_text};
use crate::session::with_spinner;
use crate::{ClientError, Run, Session};

/// How many times to upload a component if the server times out (504). The server keeps compiling it meanwhile.
const ATTEMPTS: usize = 5;

/// The arguments of the command that installs a plugin.
#[derive(Debug, Args)]
pub struct Install {
    /// The component (.wasm) as a file, a URL or a registry reference; a .minisig file beside it is used as its
    /// signature
    #[arg(value_name = "FILE|URL|oci://REFERENCE")]
    file: PathBuf,
    #[command(flatten)]
    pin: Pin,
    /// Show the permissions that the plugin requests, or what an upgrade would change, and install nothing
    #[arg(long)]
    dry_run: bool,
    /// Install the version even if it would break some users of the plugin
    #[arg(long)]
    force: bool,
}

impl Run for Install {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (package, plugin) = read(&self.file, &self.pin).await?;
        let manifest = &plugin.manifest;
        let running = match running(session, &manifest.name).await {
            Ok(running) => running,
            // Install without showing what changes if the current version cannot be read: a role may be allowed to
            // install plugins but not to list them.
            Err(error) if !self.dry_run && is_only_unreadable(&error) => {
                session.note(&format!("cannot tell what this changes: {error}"));
                None
            }
            Err(error) => return Err(error.into()),
        };
        let upgrade = running.as_ref().and_then(|running| {
            let changes = VersionDiff::of_upgrade(&running.status, &plugin)?;
            Some((running, changes))
        });
        let changes = json!(upgrade.as_ref().map(|(_, changes)| changes));
        match &upgrade {
            _ if session.json() => {}
            // Print what the new plugin version changes before uploading it, so that the output also explains a refusal
            // by the server.
            Some((running, changes)) => session.line(&upgrade_text(running, &plugin, changes))?,
            None if self.dry_run => session.line(&first_text(&plugin))?,
            None => {}
        }
        if self.dry_run && session.json() {
            return session.show_json(&json!({
                "name": manifest.name, "version": manifest.version, "digest": plugin.digest,
                "manifest": manifest, "changes": changes,
            }));
        }
        if self.dry_run {
            return session.line("nothing was installed");
        }
        let mut attempts = 1;
        let upload = async {
            loop {
                let call = plugins::install(&manifest.name, self.force);
                let (component, signature) =
                    (package.component.clone(), package.signature.as_deref());
                match session.api.upload(call, component, signature).await {
                    Err(CallError::Refused { status: 504, .. }) if attempts < ATTEMPTS => {
                        attempts += 1
                    }
                    reply => break reply,
                }
            }
        };
        let reply = with_spinner("the group receives and compiles the plugin", upload).await?;
        let reply = reply.map(|accepted| {
            let fields = accepted.as_object().cloned().unwrap_or_default();
            let changes = ("changes".to_owned(), changes);
            fields.into_iter().chain([changes]).collect()
        });
        session.print(&reply, accepted_text)
    }
}

fn is_only_unreadable(error: &CallError) -> bool {
    error.status() == Some(403) || error.is_of_later_release()
}

/// The plugin version that an installation replaces: the one that an operator has accepted, or else the one that runs
/// or is loading.
async fn running(session: &Session, name: &str) -> Result<Option<PluginView>, CallError> {
    let versions = session.fetch(plugins::list()).await?.plugins.into_iter();
    let versions = versions.filter(|it| it.status.name == name && it.status.asks.is_some());
    let versions = versions.filter(|it| it.status.state != PluginState::Held);
    Ok(versions.min_by_key(|it| (it.accepted.is_none(), it.status.state == PluginState::Failed)))
}

fn upgrade_text(running: &PluginView, plugin: &Inspected, changes: &VersionDiff) -> String {
    let (old, new) = (&running.status, &plugin.manifest);
    let from = version_text(old.version.as_ref(), old.digest.as_ref());
    if old.digest.as_ref() == Some(&plugin.digest) {
        return facts::block(
            &format!("{} {from} is already installed with the same digest", new.name),
            [],
        );
    }
    let mut lines = facts::changes(changes);
    if lines.is_empty() {
        lines.push("no new hosts, credentials or imports, and the same settings".to_owned());
    }
    if let Some(kind) = old.kind.filter(|&kind| kind != plugin.kind()) {
        lines.push(format!("kind: {}, was {kind}", plugin.kind()));
    }
    // Compare the links and licences of the two plugin versions only if the member knows the old version's whole
    // manifest. The manifest is not known while the member is still waiting for that version's `.wasm` file.
    if old.world.is_some() {
        lines.extend(facts::moved(&old.provenance, &new.provenance()));
    }
    let to = short_digest(&plugin.digest);
    let head = format!("{} {from} -> {} ({to})", new.name, new.version);
    facts::block(&head, lines)
}

fn first_text(plugin: &Inspected) -> String {
    let manifest = &plugin.manifest;
    let (name, version) = (&manifest.name, &manifest.version);
    let (digest, kind) = (short_digest(&plugin.digest), plugin.kind());
    let head = format!("{name} {version} ({digest}) is a new {kind}");
    let lines = facts::about(&manifest.description, &manifest.provenance());
    facts::block(&head, [lines, facts::asks(&manifest.asks())].concat())
}
