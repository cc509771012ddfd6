//! What a conformance test needs from the service behind a provider, beside its API.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde_json::{Value, json};

use crate::trouble::{AnyFront, Seen, Trouble, When};

/// How a provider is bound to a service.
#[derive(Clone, Debug, PartialEq)]
pub struct Binding {
    /// The plugin's name.
    pub plugin: &'static str,
    /// Its settings: a JSON object.
    pub settings: Value,
    /// Credentials by name.
    pub credentials: BTreeMap<String, String>,
    /// What has to be granted, as `PATCH …/providers/{name}` takes it: `http://127.0.0.1:4711`.
    pub hosts: Vec<String>,
}

impl Binding {
    /// An account of an API that listens at this URL.
    pub fn at(url: &str, plugin: &'static str, credentials: &[(&str, &str)]) -> Self {
        let owned = |&(name, value): &(&str, &str)| (name.to_owned(), value.to_owned());
        Self {
            plugin,
            settings: json!({ "endpoint": url }),
            credentials: credentials.iter().map(owned).collect(),
            hosts: vec![url.to_owned()],
        }
    }

    /// The same account with another value of one credential.
    #[must_use]
    pub fn with_credential(mut self, name: &str, value: &str) -> Self {
        self.credentials.insert(name.to_owned(), value.to_owned());
        self
    }
}

/// A service behind a provider: a stand-in, or a real server behind a front.
#[async_trait]
pub trait Vendor: Send + Sync {
    /// How a provider is bound to it, with the right credentials.
    fn binding(&self) -> Binding;

    /// The same with a credential that the service does not accept.
    fn wrong_binding(&self) -> Binding;

    /// The zone to be changed: everything in it may be.
    fn zone(&self) -> &str;

    /// Its front.
    fn front(&self) -> &dyn AnyFront;

    /// [`AnyFront::trouble`] of its front.
    fn trouble(&self, when: When, trouble: Trouble) -> bool {
        self.front().trouble(when, trouble)
    }

    /// [`AnyFront::clear_troubles`] of its front.
    fn clear_troubles(&self) -> usize {
        self.front().clear_troubles()
    }

    /// [`AnyFront::seen`] of its front.
    fn seen(&self) -> Vec<Seen> {
        self.front().seen()
    }

    /// Puts a set of one IPv4 address into the zone, without the provider. The set has properties that the
    /// daemon does not manage (a proxy switch, a remark). Returns false if this service has no such thing.
    async fn insert_with_extras(&self, name: &str, address: &str) -> bool;

    /// The properties that [`Self::insert_with_extras`] gave the records of this name, as the service
    /// stores them now; equal texts mean that none has changed.
    async fn extras(&self, name: &str) -> String;

    /// The addresses (of type A) that the service has under a name, on a line as the daemon calls it; read
    /// without the provider, in order.
    async fn addresses(&self, name: &str, line: &str) -> Vec<String>;

    /// A line other than `default` for its records, if the service has lines.
    fn line(&self) -> Option<&'static str> {
        None
    }

    /// Changes the content of the set of this name and type on the line `default`, without the provider, as
    /// somebody does in the vendor's console.
    async fn meddle(&self, name: &str, rtype: &str, content: &str);
}
