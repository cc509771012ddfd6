//! The definition of a site resource: something that a plugin moves along with its site.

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

/// The topic of a plugin's finding which says that writes would wait although the active instance stays.
pub const STALL: &str = "stall";

/// The placeholder that is shown instead of a secret's value. Sending it in a request keeps the stored secret
/// unchanged.
pub const SET: &str = "set";
/// The most entries in each of a site resource's `credentials`, `hosts`, `placement` and `after`.
const MAX_ITEMS: usize = 64;
/// The size limit, in bytes, of the settings as JSON, of each secret, and of each PEM text.
const MAX_BYTES: usize = 16 << 10;
const MAX_INSTANCE_BYTES: usize = 128;

/// Something that is active at one site and that a plugin can move, such as a database. It names the plugin, with its
/// settings, credentials and granted hosts.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteResource {
    /// The name of the site resource, such as a database.
    pub name: String,
    /// The name of a plugin that implements the WIT world `site-resource`.
    pub plugin: String,
    /// The settings, as the plugin's manifest describes them, in at most 16 KiB.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub settings: Map<String, Value>,
    /// The credentials, by their names in the plugin's manifest. Responses show `set` for each value, and `set` in a
    /// request keeps the stored value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, String>")]
    pub credentials: BTreeMap<String, Zeroizing<String>>,
    /// The hosts that the plugin may reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<HostGrant>,
    /// What happens after the unplanned loss of the site resource's active instance.
    #[serde(default)]
    pub on_loss: LossRule,
    /// Whether Portolan may move the resource, or only watches it. If a request leaves this out, the mode is unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    /// The site resources that an evacuation or a return moves before this one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub after: BTreeSet<String>,
    /// The site and the address of instances, by instance name. They override those that the plugin reports.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub placement: BTreeMap<String, InstancePlace>,
    /// The proxy for all requests of the plugin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Proxy>,
    /// `USER:PASSWORD` for the proxy. It is a secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub proxy_login: Option<Zeroizing<String>>,
    /// The only certificate authorities that are trusted for the resource's hosts, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The client certificate that is presented to the resource's hosts, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<String>,
    /// The private key of the client certificate, in PEM. It is a secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub client_key: Option<Zeroizing<String>>,
    /// The site resource's own limits for each call of the plugin.
    #[serde(default, skip_serializing_if = "BindingLimits::is_empty")]
    pub limits: BindingLimits,
}

/// What happens after the unplanned loss of a site resource's active instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteResourceLossRule")]
pub enum LossRule {
    /// The site resource's own failover manager replaces the lost instance, and Portolan follows its choice.
    #[default]
    Follow,
    /// Portolan reports the loss as a problem, and waits for a person to order a move to another instance.
    Ask,
    /// When the active server of a resource (such as a database) is lost, Portolan promotes a standby automatically,
    /// provided that the plugin can fence the lost server.
    Automatic,
}

/// The site and the address of an instance of a site resource.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SiteResourcePlace")]
pub struct InstancePlace {
    /// The site of the instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The IP address of this server, one of several that run a resource such as a database. While this server is the
    /// active one, DNS services that point to the resource publish this address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
}

/// A site resource (such as a database) without its secrets, and what the leader has last observed.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceView")]
pub struct ResourceView {
    /// The site resource as an operator has defined it, without its secrets.
    pub resource: SiteResource,
    /// The state of the site resource, as the leader has last observed it.
    pub state: ResourceState,
}

impl std::fmt::Debug for ResourceView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ResourceView").field(&self.resource.name).field(&self.state).finish()
    }
}

/// An operator's order to make another instance of a site resource active.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SiteResourceMoveRequest")]
pub struct MoveRequest {
    /// The name of the instance to make active, or of a site whose best instance is chosen.
    pub to: String,
    /// Goes on although data may be lost, and although the former instance may not be fenced.
    #[serde(default)]
    pub force: bool,
}

impl MoveRequest {
    /// Validates the request's field `to`, the name of the instance to make active.
    pub fn check(&self) -> Result<(), SitesError> {
        check_line("to", &self.to, MAX_INSTANCE_BYTES)
    }
}

impl SiteResource {
    /// The sites that the resource depends on besides those of its instances: the values of settings such as `store_sites`.
    pub fn other_sites(&self) -> impl Iterator<Item = &str> {
        let lists = self.settings.iter().filter(|it| it.0.ends_with("_sites"));
        lists.filter_map(|it| it.1.as_array()).flatten().filter_map(Value::as_str)
    }

    /// Fails if the site resource is set to watch-only, so that Portolan may not move it.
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

    /// Validates the fields that do not depend on the plugin's manifest.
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

    /// The resource's secrets, each with the path of its field.
    pub fn secrets(&mut self) -> impl Iterator<Item = (String, &mut Zeroizing<String>)> {
        let named =
            self.credentials.iter_mut().map(|(name, it)| (format!("credentials.{name}"), it));
        let others = [("proxy_login", &mut self.proxy_login), ("client_key", &mut self.client_key)];
        named.chain(others.into_iter().filter_map(|(at, it)| Some((at.to_owned(), it.as_mut()?))))
    }

    /// The hosts, credentials and settings with which the sandbox binds the resource's plugin.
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

/// The names of the site resources in the order in which they move: each comes after the resources in its `after`, and
/// otherwise they are ordered by name.
///
/// # Errors
/// If the `after` lists form a cycle. The error has the names of the resources that wait for one another.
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
