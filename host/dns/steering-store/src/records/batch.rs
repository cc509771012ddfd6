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
    /// At most one for each set.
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

/// Which record set.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeySpec {
    /// Its name, relative to the zone or in full.
    pub name: String,
    /// The type of its records.
    #[serde(rename = "type")]
    pub rtype: RecordType,
    /// Its line.
    #[serde(default = "LineCode::default_line")]
    pub line: LineCode,
    /// Its set id.
    #[serde(default = "SetId::none")]
    pub set_id: SetId,
}

/// How many record sets a request has changed.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct EditCounts {
    /// New ones.
    pub created: usize,
    /// Changed ones.
    pub updated: usize,
    /// Deleted ones.
    pub deleted: usize,
}

impl EditsSpec {
    /// Checks each edit by itself.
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
    /// Counts these changes.
    pub fn of(changes: &[SetChange]) -> Self {
        let created = changes.iter().filter(|it| it.before.is_none()).count();
        let deleted = changes.iter().filter(|it| it.after.is_none()).count();
        Self { created, updated: changes.len() - created - deleted, deleted }
    }
}
