//! `portolan key rotate` and `portolan key status`.

use clap::Args;
use portolan_api_types::group::{self, NewRotation};
use portolan_keyring::{KeyStatus, RotationStatus};

use crate::table::{count, or_empty, time};
use crate::{ClientError, Run, Session};

/// The flags of `portolan key rotate`.
#[derive(Debug, Args)]
pub struct Rotate {
    /// Do not wait for this member, which is down and gets the new key when it returns; may be given several times
    #[arg(long, value_name = "ID")]
    without: Vec<u64>,
}

/// The flags of `portolan key status`.
#[derive(Debug, Args)]
pub struct KeyState {}

impl Run for Rotate {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let without = self.without.into_iter().collect();
        let sentence =
            "the rotation of the cluster key has begun; `portolan key status` shows its progress";
        let rotate = group::rotate_key(&NewRotation { without });
        session.change(rotate, sentence).await
    }
}

impl Run for KeyState {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        session.query(group::key(), |key| status_text(&key)).await
    }
}

fn status_text(status: &KeyStatus) -> String {
    let key = or_empty(status.keys.first());
    let mut lines = vec![format!("key {key}, {}", count(status.secrets, "secret"))];
    match (&status.rotation, status.rotated_ms) {
        (Some(RotationStatus { step, awaited, .. }), _) => {
            let explained = match &**step {
                "requested" => "a new key is drawn",
                "spreading" => "the members get the new key",
                "renewing" => "secrets are sealed again with the new key",
                "dropping" => "the members drop the old key",
                other => other,
            };
            lines.push(format!("being rotated: {explained}"));
            if status.outdated > 0 {
                let left = count(status.outdated, "secret");
                lines.push(format!("still sealed with the old key: {left}"));
            }
            let awaited = awaited.iter();
            lines
                .extend(awaited.map(|it| format!("waits for member {}: {}", it.member, it.reason)));
        }
        (None, Some(at)) => lines.push(format!("last rotated at {}", time(at))),
        (None, None) => lines.push("never rotated".to_owned()),
    }
    let locked = status.locked.iter();
    lines.extend(locked.map(|name| format!("no key opens {name}: set it again")));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_state_of_a_key_names_what_a_rotation_waits_for() {
        let quiet = json!({"keys": ["aa".repeat(8)], "secrets": 1, "outdated": 0, "locked": [], "rotation": null,
                           "rotated_ms": null});
        let text = status_text(&from_value(quiet).unwrap());
        assert_eq!(text, "key aaaaaaaaaaaaaaaa, 1 secret\nnever rotated");
        let busy = json!({"keys": ["bb".repeat(8), "aa".repeat(8)], "secrets": 3, "outdated": 2,
                          "locked": ["the webhook ops"], "rotated_ms": 0,
                          "rotation": {"step": "renewing", "began_ms": 1, "without": [],
                                       "awaited": [{"member": 3, "reason": "no answer"}]}});
        let expected = "key bbbbbbbbbbbbbbbb, 3 secrets\n\
                        being rotated: secrets are sealed again with the new key\n\
                        still sealed with the old key: 2 secrets\n\
                        waits for member 3: no answer\n\
                        no key opens the webhook ops: set it again";
        assert_eq!(status_text(&from_value(busy).unwrap()), expected);
    }
}
