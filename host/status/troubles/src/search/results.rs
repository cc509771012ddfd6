//! What a search has found.

use portolan_dns::RecordKey;
use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a search has found.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SearchResults {
    /// One for each kind that has hits, or was not searched to its end.
    pub groups: Vec<HitGroup>,
}

/// The hits of one kind.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct HitGroup {
    /// What they are.
    pub kind: HitKind,
    /// How many there are.
    pub total: usize,
    /// The first of them. Those whose name is the text itself come before the others.
    pub hits: Vec<Hit>,
    /// Why there may be more than `total`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<Message>,
}

/// A kind of thing that can be found.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum HitKind {
    Zone,
    Service,
    Record,
    Site,
    Provider,
    LineSource,
    Webhook,
    Cluster,
    Node,
    Key,
    Member,
    Plugin,
    Token,
    Role,
}

/// One thing that was found.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Hit {
    /// Its name, code, id or address.
    pub name: String,
    /// The zone of a record set, or the `namespace/cluster` of a node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// What else identifies it, such as addresses or values; can be empty.
    pub detail: String,
    /// Which record set it is, if it is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub set: Option<RecordKey>,
}

impl Hit {
    /// `details` are joined by spaces.
    pub(crate) fn new(name: impl ToString, details: impl IntoIterator<Item = String>) -> Self {
        let details: Vec<String> = details.into_iter().filter(|it| !it.is_empty()).collect();
        Self { name: name.to_string(), parent: None, set: None, detail: details.join(" ") }
    }

    pub(crate) fn within(self, parent: impl ToString) -> Self {
        let parent = Some(parent.to_string());
        Self { parent, ..self }
    }
}

impl HitGroup {
    pub(crate) fn empty(kind: HitKind) -> Self {
        Self { kind, total: 0, hits: Vec::new(), incomplete: None }
    }
}
