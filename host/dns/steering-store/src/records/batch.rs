//! Edits of several record sets in one request.

use portolan_dns::{InvalidField, LineCode, RecordType, SetId, ZoneName};
use portolan_types::{Revision, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::records::address::SetAddress;
use crate::records::spec::RecordSpec;
use crate::{SetChange, SetEdit};

/// Edits of a zone's record sets. The other sets stay as they are.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EditsSpec {
    /// The edits, at most one for each record set.
    pub edits: Vec<EditSpec>,
}

/// The edit of one record set: either `put` or `delete`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EditSpec {
    /// The set to create or replace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub put: Option<RecordSpec>,
    /// The set to delete, if it exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete: Option<KeySpec>,
    /// The `etag` that the set must have; `"0"` if it must not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// Identifies a record set.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeySpec {
    /// The record name, relative to the zone or in full.
    pub name: String,
    /// The record type.
    #[serde(rename = "type")]
    pub rtype: RecordType,
    /// The record set's ISP line.
    #[serde(default = "LineCode::default_line")]
    pub line: LineCode,
    /// The set identifier, for providers that allow several record sets with one name, type and line.
    #[serde(default = "SetId::none")]
    pub set_id: SetId,
}

/// How many record sets a request has changed.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct EditCounts {
    /// How many record sets were created.
    pub created: usize,
    /// How many record sets were changed.
    pub updated: usize,
    /// How many record sets were deleted.
    pub deleted: usize,
}

impl EditsSpec {
    /// Validates each edit on its own, without comparing it with the other edits.
    pub fn check(self, zone: &ZoneName) -> Result<Vec<SetEdit>, InvalidField> {
        let edits = self.edits.into_iter().enumerate();
        let check = |(index, edit): (usize, EditSpec)| {
            let checked = edit.check(zone);
            checked.map_err(|error| error.within(&format!("edits[{index}]")))
        };
        edits.map(check).collect()
    }
}

impl EditSpec {
    fn check(self, zone: &ZoneName) -> Result<SetEdit, InvalidField> {
        let expected = self.etag.map(|tag| tag.trim_matches('"').parse::<u64>());
        let not_a_tag = |_| {
            InvalidField::new(
                ".etag",
                message!("dns-not-etag-earlier-answer", "is not the `etag` of an earlier answer"),
            )
        };
        let expected = expected.transpose().map_err(not_a_tag)?.map(Revision);
        let (key, after) = match (self.put, self.delete) {
            (Some(put), None) => {
                let set = put.check(zone).map_err(|error| error.within(".put."))?;
                (set.key.clone(), Some(set))
            }
            (None, Some(key)) => {
                let address = SetAddress {
                    zone: zone.to_string(),
                    name: key.name,
                    rtype: key.rtype.into(),
                    line: key.line.into(),
                    set_id: key.set_id.into(),
                };
                let (_, key) = address.parse().map_err(|it| it.within(".delete."))?;
                (key, None)
            }
            _ => {
                return Err(InvalidField::new(
                    "",
                    message!("dns-needs-either-put-delete", "needs either `put` or `delete`"),
                ));
            }
        };
        Ok(SetEdit { key, expected, after })
    }
}

impl EditCounts {
    /// Counts the created, updated and deleted record sets in `changes`.
    pub fn of(changes: &[SetChange]) -> Self {
        let created = changes.iter().filter(|it| it.before.is_none()).count();
        let deleted = changes.iter().filter(|it| it.after.is_none()).count();
        Self { created, updated: changes.len() - created - deleted, deleted }
    }
}
