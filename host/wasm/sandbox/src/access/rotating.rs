//! Which of a plugin's credentials come from a local file on each Raft member.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::AccessError;
use crate::{Grants, Manifest};

/// The maximum length of a file name or field name, in bytes.
const LONGEST_NAME: usize = 255;

/// Credentials that another program renews, such as those from a security token service. Each member reads all of them
/// together from a local JSON file before each call.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RotatingCredentials {
    /// The file, relative to the member's `sandbox.credentials_dir`.
    pub file: String,
    /// Maps each credential's name to its field in the file: a name such as `SessionToken`, or a JSON pointer such as
    /// `/Credentials/SessionToken`.
    pub fields: BTreeMap<String, String>,
}

impl RotatingCredentials {
    pub(super) fn check(&self, manifest: &Manifest, grants: &Grants) -> Result<(), AccessError> {
        let wrong = |at: &str, reason: &Message| {
            Err(AccessError::new(format!("rotating_credentials.{at}"), reason))
        };
        let is_below = |part| matches!(part, Component::Normal(_) | Component::CurDir);
        if !is_name(&self.file) || !Path::new(&self.file).components().all(is_below) {
            return wrong(
                "file",
                &message!(
                    "plugin-must-relative-members-sandbox-credentials",
                    "must be relative to the members' sandbox.credentials_dir, without `..`, and have at most 255 bytes"
                ),
            );
        }
        if self.fields.is_empty() {
            return wrong(
                "fields",
                &message!("plugin-empty-name", "is empty; name the field of each credential"),
            );
        }
        let declared = manifest.credentials.iter();
        let declared = declared.filter(|ask| ask.token.is_none());
        let declared: Vec<&str> = declared.map(|ask| ask.name.as_str()).collect();
        for (name, field) in &self.fields {
            let at = format!("fields.{name}");
            if !declared.contains(&name.as_str()) {
                let known = match declared.as_slice() {
                    [] => "none".to_owned(),
                    names => names.join(", "),
                };
                let plugin = &manifest.name;
                let reason = message!(
                    "plugin-uses-no-credential-name",
                    "the plugin {plugin} uses no credential of this name; it uses {known}"
                );
                return wrong(&at, &reason);
            }
            if grants.credentials.contains_key(name) {
                let reason = message!(
                    "plugin-among-stored-credentials-too",
                    "is among the stored credentials, too; delete it there (--forget-credential)"
                );
                return wrong(&at, &reason);
            }
            if !is_name(field) {
                return wrong(
                    &at,
                    &message!(
                        "plugin-must-name-field-most-bytes",
                        "must name a field, in at most 255 bytes"
                    ),
                );
            }
        }
        Ok(())
    }
}

fn is_name(text: &str) -> bool {
    (1..=LONGEST_NAME).contains(&text.len()) && !text.contains(char::is_control)
}
