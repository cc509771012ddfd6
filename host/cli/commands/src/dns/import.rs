//! `portolan dns import`: takes over the configuration of CocoaSyncer, another DNS failover daemon whose `/v1` API
//! Portolan also serves.

mod cocoa_syncer;
mod steps;

use std::path::PathBuf;

use clap::Args;
use portolan_api_types::Call;
use portolan_api_types::client::{Server, check_secret};
use portolan_api_types::dns::{ProviderResource, ServiceResource, SiteResource};
use portolan_api_types::resource::Resource as _;
use portolan_cocoa::{ImportedResource, ResourceKind, import};
use portolan_dns::ZoneName;
use reqwest::Method;
use serde_json::{Value, json};

use self::cocoa_syncer::cluster_info;
use self::steps::ImportStep;
use super::secrets::from_file;
use crate::table::count;
use crate::{ClientError, Run, Session, resource, terminal};

/// The flags of `portolan dns import`. They select a deployment of CocoaSyncer (an earlier DNS failover tool), and the
/// zones to import from it.
#[derive(Debug, Args)]
pub struct Import {
    /// Any node of the CocoaSyncer deployment; the import only reads from it
    #[arg(long, value_name = "URL")]
    from: Server,
    /// The file with the secret of the --from node
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
    /// Take over only the services of this zone; may be given several times
    #[arg(long = "zone", value_name = "ZONE", value_delimiter = ',', value_parser = ZoneName::parse)]
    zones: Vec<ZoneName>,
    /// Adopt the existing records of the services: Portolan replaces them with the addresses of the sites
    #[arg(long)]
    adopt: bool,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
}

impl Run for Import {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let secret = from_file(&self.secret_file)?;
        let from = self.from.url(false);
        check_secret("the secret", &from, session.token_in_clear)?;
        let info = cluster_info(from, &secret).await?;
        let conversion = import(info, &self.zones, self.adopt);
        let mut steps = Vec::with_capacity(conversion.resources.len());
        for resource in conversion.resources {
            let get = call(Method::GET, &resource);
            let (existing, precondition) = resource::find(session, get).await?;
            steps.push(ImportStep::new(resource, existing, precondition));
        }
        let notes = steps.iter().filter_map(ImportStep::note);
        let notes: Vec<String> = conversion.notes.into_iter().chain(notes).collect();
        if session.json() {
            let shown: Vec<Value> = steps.iter().map(ImportStep::as_json).collect();
            session.show_json(&json!({"steps": shown, "notes": notes,
                                      "dry_run": self.dry_run}))?;
        } else {
            terminal::print(steps::steps_text(&steps, &notes, console::colors_enabled()))?;
        }
        if self.dry_run {
            return print_for_people(session, "nothing was changed");
        }
        let left: Vec<ImportStep> = steps.into_iter().filter(ImportStep::changes).collect();
        for step in &left {
            let put = call(Method::PUT, &step.resource).with(&step.document);
            let put = put.only_if(step.precondition.clone());
            session.api.call(put).await?;
        }
        let resources = count(left.len(), "resource");
        print_for_people(session, &format!("{resources} created or changed"))
    }
}

/// Builds an untyped API request for a provider, site or service, because the import compares them field by field as
/// JSON.
fn call(method: Method, resource: &ImportedResource) -> Call<Value> {
    let path = match resource.kind {
        ResourceKind::Provider => ProviderResource::path,
        ResourceKind::Site => SiteResource::path,
        ResourceKind::Service => ServiceResource::path,
    };
    Call::new(method, path(&resource.name))
}

fn print_for_people(session: &Session, sentence: &str) -> Result<(), ClientError> {
    match session.json() {
        true => Ok(()),
        false => session.line(sentence),
    }
}
