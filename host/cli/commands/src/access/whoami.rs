//! `portolan whoami`.

use clap::Args;
use portolan_access::IdentityKind;
use portolan_api_types::access::{self, Me};

use super::rules_text;
use crate::table::word;
use crate::{ClientError, Run, Session};

/// The flags of `portolan whoami`, which shows the client's identity and permissions.
#[derive(Debug, Args)]
pub struct Whoami {}

impl Run for Whoami {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        session.query(access::me(), |me| text(&me)).await
    }
}

fn text(me: &Me) -> String {
    let name = match me.kind {
        IdentityKind::Anonymous => "You need no credentials here.".to_owned(),
        IdentityKind::File => "You have the token of this member's configuration.".to_owned(),
        kind => format!("You are {}, by your {}.", me.name, word(&kind)),
    };
    format!("{name}\nRole {}: {}\n\n{}", me.role, me.description, rules_text(&me.rules, "\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn whoami_shows_the_name_role_and_permissions() {
        let me = json!({"name": "ops", "kind": "token", "role": "metrics",
                        "description": "reads metrics",
                        "rules": [{"scope": "metrics", "verbs": ["read"]}]});
        let me: Me = serde_json::from_value(me).unwrap();
        let expected = "\
You are ops, by your token.
Role metrics: reads metrics

metrics:read";
        assert_eq!(text(&me), expected);
    }
}
