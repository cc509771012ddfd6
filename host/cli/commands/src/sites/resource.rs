//! `portolan site resource`.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use portolan_api_types::resource::{NoOptions, Resource as _};
use portolan_api_types::sites::{self, MoveRequest, ResourceList, ResourceView, SiteResources};
use portolan_site_model::{Instance, LossRule};
use portolan_types::Message;
use portolan_types::mode::Mode;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::dns::provider_access::AccessFlags;
use crate::dns::provider_changes::host;
use crate::dns::secrets::CredentialFlags;
use crate::key_value;
use crate::resource::{self, Fields, given};
use crate::session::table::{labelled_table, or_empty};
use crate::session::{ClientError, Session};
use crate::settings::{schema_of, typed_settings};
use crate::sites::edit::{require, set, take};
use crate::sites::flags::word;
use crate::sites::layout::{Layout, joined, paragraphs};

const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The subcommands of `portolan site resource`.
#[derive(Debug, Subcommand)]
pub enum ResourceCommand {
    /// Show all resources, and where each is active
    List,
    /// Show a resource with its instances
    Show {
        /// The resource
        name: String,
    },
    /// Create or change a resource; what is not given stays the same
    Set {
        /// The resource
        name: String,
        #[command(flatten)]
        changes: Box<ResourceChanges>,
        #[command(flatten)]
        credentials: CredentialFlags,
        #[command(flatten)]
        access: Box<AccessFlags>,
        /// The whole resource as JSON, from a file or, with -, from stdin
        #[arg(long, value_name = "FILE|-", conflicts_with_all = ["ResourceChanges", "AccessFlags", "credential_file", "credential_env", "forget_credential"])]
        file: Option<PathBuf>,
    },
    /// Allow a resource's plugin to reach more hosts
    Grant {
        /// The resource
        name: String,
        /// The hosts that the resource's plugin may reach
        #[arg(value_name = "[https://]HOST[:PORT]|JSON", required_unless_present = "private", value_parser = host)]
        hosts: Vec<Value>,
        /// A host that may have private addresses; may be given several times
        #[arg(long, value_name = "[https://]HOST[:PORT]")]
        private: Vec<String>,
    },
    /// Make another instance active, and wait until it is
    Move {
        /// The resource
        name: String,
        /// The instance to make active, or its site
        #[arg(long, value_name = "INSTANCE|SITE")]
        to: String,
        /// Go on although data may be lost, and although the former instance may still be active
        #[arg(long)]
        force: bool,
    },
    /// Forget a resource; its instances stay as they are
    Delete {
        /// The resource
        name: String,
    },
}

/// The flags that set the fields of a site resource: a database or the like that a plugin moves between sites.
#[derive(Debug, Args)]
pub struct ResourceChanges {
    /// The plugin, such as patroni or http
    #[arg(long, value_name = "NAME")]
    plugin: Option<String>,
    /// One of the plugin's settings, KEY=null removes it; may be given several times
    #[arg(long = "setting", value_name = "KEY=VALUE", value_parser = key_value::label)]
    settings: Vec<(String, String)>,
    /// A host that the plugin may reach; the flags replace the whole list (`grant` adds to it)
    #[arg(long = "host", value_name = "[https://]HOST[:PORT]|JSON", value_parser = host)]
    hosts: Vec<Value>,
    /// What to do after the loss of the active instance: follow the resource's own manager, ask a person, or move the
    /// resource [default: follow]
    #[arg(long, value_name = "follow|ask|automatic", value_parser = word::<LossRule>)]
    on_loss: Option<LossRule>,
    /// Only watch the resource and never move it, or manage it [default: manage]
    #[arg(long, value_name = "watch|manage")]
    mode: Option<Mode>,
    /// The resources that a plan moves before this one
    #[arg(long, value_name = "NAME,...|none", value_delimiter = ',')]
    after: Vec<String>,
    /// The site of an instance, instead of the one that the plugin reports; may be given several times
    #[arg(long = "site", value_name = "INSTANCE=SITE|none", value_parser = key_value::label)]
    sites: Vec<(String, String)>,
    /// The address to publish in DNS records for an instance; may be given several times
    #[arg(long = "address", value_name = "INSTANCE=ADDRESS|none", value_parser = address)]
    addresses: Vec<(String, String)>,
}

fn address(text: &str) -> Result<(String, String), String> {
    let (instance, address) = key_value::label(text)?;
    match address == "none" || address.parse::<IpAddr>().is_ok() {
        true => Ok((instance, address)),
        false => Err("write an IP address without a port, or none".to_owned()),
    }
}

impl ResourceChanges {
    /// Applies the flags to a stored site resource (a database or the like that a plugin moves between sites). If the
    /// plugin changes, the old plugin's settings, credentials and hosts are dropped.
    fn apply(self, mut changes: Fields, mut stored: Fields) -> Result<Fields, ClientError> {
        if self.plugin.as_ref().is_some_and(|it| stored.get("plugin") != Some(&json!(it))) {
            stored
                .retain(|field, _| !["settings", "credentials", "hosts"].contains(&field.as_str()));
        }
        let mut placement = take(&mut stored, "placement");
        for (field, all) in [("site", self.sites), ("address", self.addresses)] {
            for (instance, value) in all {
                let mut place = take(&mut placement, &instance);
                place.insert(field.to_owned(), value.into());
                place.retain(|_, it| it != "none");
                placement.extend((!place.is_empty()).then(|| (instance, place.into())));
            }
        }
        let after = (!self.after.is_empty())
            .then(|| self.after.into_iter().filter(|it| it != "none").collect());
        changes.extend(given([
            ("plugin", self.plugin.map(Value::from)),
            ("hosts", (!self.hosts.is_empty()).then(|| self.hosts.into())),
            ("on_loss", self.on_loss.map(|it| json!(it))),
            ("mode", self.mode.map(|it| json!(it))),
            ("after", after),
            ("placement", Some(placement.into())),
        ]));
        resource::apply(&mut stored, changes);
        require("resource", [("--plugin", stored.contains_key("plugin"))]).map(|()| stored)
    }
}

impl ResourceCommand {
    pub(crate) async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => resource::list::<SiteResources>(session, table).await,
            Self::Show { name } => {
                let layout = Layout::new(session, true);
                session.query(SiteResources::get(&name), |view| details(&view, layout)).await
            }
            Self::Set { name, changes, credentials, access, file } => {
                if changes.on_loss == Some(LossRule::Automatic) {
                    session.note("if the resource has its own manager, such as Patroni, `automatic` means `follow`");
                }
                let mut fields = access.fields()?;
                fields.insert("credentials".to_owned(), credentials.read()?.into());
                if !changes.settings.is_empty() {
                    let stored = json!(resource::find(session, SiteResources::get(&name)).await?.0);
                    let plugin =
                        changes.plugin.as_deref().or(stored["resource"]["plugin"].as_str());
                    let schema =
                        schema_of(session, plugin.unwrap_or_default(), &changes.settings).await?;
                    fields.insert(
                        "settings".to_owned(),
                        typed_settings(&schema, &changes.settings).into(),
                    );
                }
                let change = |mut view| changes.apply(fields, take(&mut view, "resource"));
                set::<SiteResources>(session, &name, file.as_deref(), change).await
            }
            Self::Grant { name, mut hosts, private } => {
                hosts.extend(private.iter().map(|url| json!({"url": url, "private": true})));
                session.api.call(SiteResources::get(&name)).await?;
                let change = |mut view| {
                    let mut stored = take(&mut view, "resource");
                    let mut granted =
                        stored.get("hosts").and_then(Value::as_array).cloned().unwrap_or_default();
                    hosts.retain(|it| !granted.contains(it));
                    granted.extend(hosts);
                    stored.insert("hosts".to_owned(), granted.into());
                    Ok(stored)
                };
                set::<SiteResources>(session, &name, None, change).await
            }
            Self::Move { name, to, force } => {
                move_to(session, &name, MoveRequest { to, force }).await
            }
            Self::Delete { name } => {
                resource::delete::<SiteResources>(session, &name, NoOptions {}).await
            }
        }
    }
}

async fn move_to(session: &Session, name: &str, request: MoveRequest) -> Result<(), ClientError> {
    let mut reply = session.api.call(sites::move_resource(name, &request)).await?;

    while !reply.json()["state"]["order"].is_null() {
        sleep(LOOK_EVERY).await;
        reply = session.api.call(SiteResources::get(name)).await?;
    }
    if let Some(failure) = reply.json()["state"]["failure"].as_str() {
        return Err(ClientError::Failed(format!("the resource {name} was not moved: {failure}")));
    }
    session.print(&reply, |view| {
        let loss =
            view.state.loss.as_ref().map(|lag| format!("\nthe move may have lost data: {lag}"));
        format!("the resource {name} is active at {}{}", active(&view), loss.unwrap_or_default())
    })
}

fn active(view: &ResourceView) -> String {
    match view.state.claimants().count() {
        0 if view.state.instances.is_empty() => "not observed yet".to_owned(),
        0 => "NONE".to_owned(),
        _ => joined(view.state.claimants().map(Instance::label)),
    }
}

fn row(view: &ResourceView) -> [(&'static str, String); 6] {
    let ResourceView { resource, state } = view;
    let healthy = state.instances.iter().filter(|it| it.is_healthy).count();
    [
        ("NAME", resource.name.clone()),
        ("PLUGIN", resource.plugin.clone()),
        ("ACTIVE", if state.error.is_some() { "UNKNOWN".to_owned() } else { active(view) }),
        ("HEALTHY", format!("{healthy} of {}", state.instances.len())),
        (
            "ON LOSS",
            resource.mode.unwrap_or_default().mark(Message::verbatim(resource.on_loss)).to_string(),
        ),
        ("AFTER", joined(&resource.after)),
    ]
}

fn table(list: &ResourceList, width: Option<u16>) -> String {
    labelled_table(list.resources.iter().map(row), width)
}

pub(super) fn instance_row(it: &Instance) -> [(&'static str, String); 6] {
    [
        ("INSTANCE", it.name.clone()),
        ("SITE", or_empty(it.site.as_ref())),
        ("ADDRESS", or_empty(it.address)),
        ("ROLE", it.role.to_string()),
        (
            "STATE",
            if it.is_healthy { "healthy".to_owned() } else { format!("not healthy: {}", it.note) },
        ),
        ("LAG (BYTES)", or_empty(it.lag)),
    ]
}

fn details(view: &ResourceView, layout: Layout) -> String {
    let ResourceView { resource, state } = view;
    let settings = resource
        .settings
        .iter()
        .map(|(name, value)| [("SETTING", name.clone()), ("VALUE", value.to_string())]);
    let list =
        |label, text: String| or_empty((!text.is_empty()).then(|| format!("{label}: {text}")));
    paragraphs([
        labelled_table([row(view)], layout.width),
        list("It cannot be observed", or_empty(state.error.as_ref())),
        list("Its last move has failed", or_empty(state.failure.as_ref())),
        layout.section("Instances:", state.instances.iter().map(instance_row)),
        layout.section("Settings:", settings),
        list("Granted hosts", joined(&resource.hosts)),
        list("Credentials", joined(resource.credentials.keys())),
    ])
}
