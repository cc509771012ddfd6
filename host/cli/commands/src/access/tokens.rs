//! `portolan token`.

use std::time::Duration;

use clap::Subcommand;
use portolan_access::{NewToken, TokenView};
use portolan_api_types::access;

use crate::table::{labelled_table, or_empty, time};
use crate::{ClientError, Run, Session, resource};

/// The subcommands of `portolan token`.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Make a token, and print it: it is never shown again
    Create {
        /// The token's name, which appears in the audit log
        name: String,
        /// The token's role: admin, operator, reader, metrics, site:CODE for the router of a site, or a custom role
        #[arg(long)]
        role: String,
        /// How long until the token expires, such as 30d or 12h [default: never]
        #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
        expires: Option<Duration>,
        /// Create no secret; authenticate the client certificate with this common name instead
        #[arg(long, value_name = "COMMON-NAME")]
        certificate: Option<String>,
    },
    /// Show all tokens, without their secrets
    List,
    /// Show a token, without its secret
    Show {
        /// The token's name
        name: String,
    },
    /// Revoke a token: from now on, nobody can use it
    Delete {
        /// The token's name
        name: String,
    },
}

impl Run for TokenCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::Create { name, role, expires, certificate } => {
                let new = NewToken {
                    name,
                    role,
                    expires_s: expires.map(|time| time.as_secs()),
                    certificate,
                };
                let reply = session.api.call(access::create_token(&new)).await?;
                if session.json() {
                    return session.show_json(reply.json());
                }
                let NewToken { name, role, .. } = new;
                match reply.read()?.token {
                    Some(token) => {
                        session.note(&format!(
                            "this is the token {name}, with the role {role}; it is never shown again"
                        ));
                        session.line(&token)
                    }
                    None => session.line(&format!(
                        "the certificate is let in as {name}, with the role {role}"
                    )),
                }
            }
            Self::List => {
                let reply = session.api.call(access::tokens()).await?;
                session.print(&reply, |all| tokens_table(&all.tokens, session.width()))
            }
            Self::Show { name } => {
                let all = session.api.call(access::tokens()).await?;
                resource::show_listed(session, &all.json()["tokens"], "name", "token", &name)
            }
            Self::Delete { name } => {
                let done = format!("token {name} is revoked");
                session.change(access::revoke_token(&name), &done).await
            }
        }
    }
}

fn tokens_table(tokens: &[TokenView], width: Option<u16>) -> String {
    let rows = tokens.iter().map(|token| {
        let expires = match (token.has_expired, token.expires_ms) {
            (true, _) => "expired".to_owned(),
            (false, at) => at.map_or_else(|| "never".to_owned(), time),
        };
        [
            ("NAME", token.name.clone()),
            ("ROLE", token.role.clone()),
            ("EXPIRES", expires),
            ("LAST USED", token.used_ms.map_or("never".to_owned(), time)),
            ("CREATED BY", token.created_by.clone()),
            ("CERTIFICATE", or_empty(token.certificate.as_ref())),
        ]
    });
    labelled_table(rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_token_is_a_row_without_a_secret() {
        let tokens = json!([
            {"name": "admin", "role": "admin", "created_by": "portolan init", "created_ms": 0,
             "expires_ms": null, "has_expired": false, "used_ms": 1_795_292_134_123_u64},
            {"name": "ci", "role": "shop", "created_by": "admin", "created_ms": 0,
             "expires_ms": 5, "has_expired": true, "used_ms": null},
        ]);
        let tokens: Vec<TokenView> = serde_json::from_value(tokens).unwrap();
        let expected = "\
NAME   ROLE   EXPIRES  LAST USED                 CREATED BY
admin  admin  never    2026-11-21T20:15:34.123Z  portolan init
ci     shop   expired  never                     admin";
        assert_eq!(tokens_table(&tokens, None), expected);
    }
}
