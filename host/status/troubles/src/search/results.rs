//! The result types of a search.

use portolan_dns::RecordKey;
use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The results of a search.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SearchResults {
    /// One group for each kind that has hits or was not searched completely.
    pub groups: Vec<HitGroup>,
}

/// The hits of one kind.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct HitGroup {
    /// The kind of the hits in this group.
    pub kind: HitKind,
    /// The total number of hits of this kind.
    pub total: usize,
    /// The first hits, up to the limit. Hits whose name equals the search text come first.
    pub hits: Vec<Hit>,
    /// Set if this kind was not searched completely: the reason why there may be more hits than `total`.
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

/// One search result.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Hit {
    /// The name, code, id or address of the item that was found.
    pub name: String,
    /// The zone of a record set, or the `namespace/cluster` of a node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// Further text that identifies the item, such as addresses or values. Can be empty.
    pub detail: String,
    /// The key of the record set, if the hit is a record set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub set: Option<RecordKey>,
}

impl Hit {
    /// Creates a search hit whose detail text is the non-empty `details`, joined by spaces.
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
