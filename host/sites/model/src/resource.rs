//! Something that a plugin moves with its site, as an operator sets it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_sandbox::{Access, BindingLimits, Grants, HostGrant, Proxy};
use portolan_types::message;
use portolan_types::mode::Mode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use crate::error::SitesError;
use crate::names::{check_line, check_name};
use crate::resource_state::ResourceState;

/// Stands for a secret. In a request, it keeps the stored one.
pub const SET: &str = "set";
/// The most credentials, hosts, placed instances, and resources to wait for.
const MAX_ITEMS: usize = 64;
/// The most bytes of the settings as JSON, of one secret, and of one text in PEM.
const MAX_BYTES: usize = 16 << 10;
const MAX_INSTANCE_BYTES: usize = 128;

/// A plugin with its settings, credentials and granted hosts, for something that is active at one site.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteResource {
    /// Its name.
    pub name: String,
    /// The name of a plugin of the world `site-resource`.
    pub plugin: String,
    /// The settings, as the plugin's manifest describes them, in at most 16 KiB.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub settings: Map<String, Value>,
    /// The credentials, by their names in the manifest. Answers have `set` for each, which keeps the stored one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, String>")]
    pub credentials: BTreeMap<String, Zeroizing<String>>,
    /// The hosts that the plugin may reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<HostGrant>,
    /// What happens after the unplanned loss of its active instance.
    #[serde(default)]
    pub on_loss: LossRule,
    /// Whether Portolan may move it, or only watches it. If a request leaves this out, it stays as it is. From feature level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    /// The resources that a plan moves before this one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub after: BTreeSet<String>,
    /// By the name of an instance: its site and address, in place of those that the plugin reports.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub placement: BTreeMap<String, InstancePlace>,
    /// The proxy for all of its requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Proxy>,
    /// `USER:PASSWORD` for the proxy. It is a secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub proxy_login: Option<Zeroizing<String>>,
    /// The only certificate authorities that it trusts for its hosts, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The certificate that it shows to its hosts, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<String>,
    /// The private key of that certificate, in PEM. It is a secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub client_key: Option<Zeroizing<String>>,
    /// Its own limits for each call of the plugin.
    #[serde(default, skip_serializing_if = "BindingLimits::is_empty")]
    pub limits: BindingLimits,
}

/// What happens after the unplanned loss of the active instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteResourceLossRule")]
pub enum LossRule {
    /// The resource's own manager replaces it, and Portolan follows.
    #[default]
    Follow,
    /// Portolan raises a trouble, and waits for a person to order a move.
    Ask,
    /// Portolan moves it, if the plugin can fence the lost instance.
    Automatic,
}

/// Where an instance stands.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SiteResourcePlace")]
pub struct InstancePlace {
    /// Its site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The address that records hold while it is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
}

/// A resource without its secrets, and what the leader has last observed.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceView")]
pub struct ResourceView {
    /// What an operator has set.
    pub resource: SiteResource,
    /// What is known of it.
    pub state: ResourceState,
}

impl std::fmt::Debug for ResourceView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ResourceView").field(&self.resource.name).field(&self.state).finish()
    }
}

/// An operator's order to make another instance active.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SiteResourceMoveRequest")]
pub struct MoveRequest {
    /// The name of an instance, or of a site, whose best instance is taken.
    pub to: String,
    /// Goes on although data may be lost, and although the former instance may not be fenced.
    #[serde(default)]
    pub force: bool,
}

impl MoveRequest {
    /// Checks the values.
    pub fn check(&self) -> Result<(), SitesError> {
        check_line("to", &self.to, MAX_INSTANCE_BYTES)
    }
}

impl SiteResource {
    /// An error if Portolan only watches the resource.
    pub fn check_managed(&self) -> Result<(), SitesError> {
        match self.mode.unwrap_or_default() {
            Mode::Manage => Ok(()),
            Mode::Watch => Err(SitesError::Conflict(message!(
                "site-resource-is-only-watched",
                "Portolan only watches the resource {name}; take it over with `portolan site resource set {name} --mode manage`",
                name = self.name
            ))),
        }
    }

    /// Checks what does not depend on the plugin's manifest.
    pub fn check(&self) -> Result<(), SitesError> {
        check_name("name", &self.name)?;
        check_name("plugin", &self.plugin)?;
        let counts = [
            ("credentials", self.credentials.len()),
            ("hosts", self.hosts.len()),
            ("after", self.after.len()),
            ("placement", self.placement.len()),
        ];
        if let Some((at, _)) = counts.into_iter().find(|it| it.1 > MAX_ITEMS) {
            return Err(SitesError::invalid(
                at,
                message!("webhook-more-than-entries", "has more than {MAX_ITEMS} entries"),
            ));
        }
        let mut sizes =
            vec![("settings".to_owned(), Value::from(self.settings.clone()).to_string().len())];
        for (at, pem) in [("ca", &self.ca), ("client_certificate", &self.client_certificate)] {
            sizes.extend(pem.as_ref().map(|it| (at.to_owned(), it.len())));
        }
        sizes.extend(self.clone().secrets().map(|(at, it)| (at, it.len())));
        for (at, size) in sizes {
            match size {
                0 => {
                    return Err(SitesError::invalid(
                        at,
                        message!("webhook-empty-give", "is empty; give its value"),
                    ));
                }
                1..=MAX_BYTES => {}
                _ => {
                    return Err(SitesError::invalid(
                        at,
                        message!("webhook-more-than-bytes", "has more than {MAX_BYTES} bytes"),
                    ));
                }
            }
        }
        self.credentials.keys().try_for_each(|name| check_name("credentials", name))?;
        self.after.iter().try_for_each(|name| check_name("after", name))?;
        self.placement.iter().try_for_each(|(instance, place)| {
            check_line("placement", instance, MAX_INSTANCE_BYTES)?;
            place
                .site
                .iter()
                .try_for_each(|site| check_name(&format!("placement.{instance}.site"), site))
        })
    }

    /// Its secrets, each with the path of its field.
    pub fn secrets(&mut self) -> impl Iterator<Item = (String, &mut Zeroizing<String>)> {
        let named =
            self.credentials.iter_mut().map(|(name, it)| (format!("credentials.{name}"), it));
        let others = [("proxy_login", &mut self.proxy_login), ("client_key", &mut self.client_key)];
        named.chain(others.into_iter().filter_map(|(at, it)| Some((at.to_owned(), it.as_mut()?))))
    }

    /// What the sandbox binds its plugin to.
    pub fn grants(&self) -> Grants {
        let secret = |it: &Zeroizing<String>| it.as_str().into();
        Grants {
            binding: self.name.clone(),
            hosts: self.hosts.clone(),
            credentials: self
                .credentials
                .iter()
                .map(|(name, it)| (name.clone(), secret(it)))
                .collect(),
            settings: self.settings.clone().into(),
            access: Access {
                proxy: self.proxy.clone(),
                ca: self.ca.clone(),
                client_certificate: self.client_certificate.clone(),
                limits: self.limits.clone(),
                rotating_credentials: None,
            },
            proxy_login: self.proxy_login.as_ref().map(secret),
            client_key: self.client_key.as_ref().map(secret),
            ..Grants::default()
        }
    }
}

/// The names of the resources in the order in which they move: each after those that it names, and otherwise by name.
///
/// # Errors
/// The names of those that wait for one another.
pub fn in_order<'a>(
    all: impl IntoIterator<Item = &'a SiteResource>,
) -> Result<Vec<&'a str>, Vec<&'a str>> {
    let mut waiting = BTreeMap::from_iter(all.into_iter().map(|it| (it.name.as_str(), &it.after)));
    let mut order = Vec::with_capacity(waiting.len());
    while let Some((&name, _)) =
        waiting.iter().find(|(_, after)| after.iter().all(|it| !waiting.contains_key(it.as_str())))
    {
        waiting.remove(name);
        order.push(name);
    }
    if waiting.is_empty() { Ok(order) } else { Err(waiting.into_keys().collect()) }
}
