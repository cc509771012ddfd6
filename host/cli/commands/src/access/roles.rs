//! `portolan role`.

use clap::Subcommand;
use portolan_access::{Role, RoleView, Rule};
use portolan_api_types::access;
use serde_json::json;

use super::rules_text;
use crate::table::table;
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan role`.
#[derive(Debug, Subcommand)]
pub enum RoleCommand {
    /// Show all roles, and what they allow
    List,
    /// Show what a role allows, in the syntax of `role set --allow`
    Show {
        /// The role
        name: String,
    },
    /// Create a custom role, or replace its permissions; the change applies to its tokens at once
    Set {
        /// The role
        name: String,
        /// A permission of the role; may be given several times. The scopes are status, keys, members, dns, shards,
        /// sites, plugins, metrics, access, audit and backup; the verbs are read and write. NAME limits the permission
        /// to one key, zone or cluster (NAMESPACE/NAME), and a trailing * makes NAME a prefix
        #[arg(
            long,
            required = true,
            value_name = "SCOPE:VERB,...[:NAME]",
            value_parser = str::parse::<Rule>
        )]
        allow: Vec<Rule>,
        /// What the role is for [default: unchanged]
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
    },
    /// Delete a role that no token has
    Delete {
        /// The role
        name: String,
    },
}

impl Run for RoleCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => {
                let reply = session.api.call(access::roles()).await?;
                session.print(&reply, |all| roles_table(&all.roles, session.width()))
            }
            Self::Show { name } => {
                let unknown = format!("there is no role {name}; `portolan role list` shows all");
                let role = find(session, &name).await?;
                let role = role.ok_or(ClientError::refused(404, unknown))?;
                match session.json() {
                    true => session.show_json(&json!(role)),
                    false => session.line(&rules_text(&role.rules, "\n")),
                }
            }
            Self::Set { name, allow, description } => {
                let description = match description {
                    Some(description) => description,
                    None => {
                        let before = find(session, &name).await?;
                        before.map(|role| role.description).unwrap_or_default()
                    }
                };
                let role = Role { description, rules: allow };
                let done = format!("role {name} is set");
                session.change(access::set_role(&name, &role), &done).await
            }
            Self::Delete { name } => {
                let done = format!("role {name} is deleted");
                session.change(access::delete_role(&name), &done).await
            }
        }
    }
}

async fn find(session: &Session, name: &str) -> Result<Option<RoleView>, ClientError> {
    let roles = session.fetch(access::roles()).await?.roles;
    Ok(roles.into_iter().find(|role| role.name == name))
}

fn roles_table(roles: &[RoleView], width: Option<u16>) -> String {
    let rows = roles
        .iter()
        .map(|role| [role.name.clone(), rules_text(&role.rules, " "), role.description.clone()]);
    table(["NAME", "ALLOWS", "DESCRIPTION"], rows, width)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_is_shown_as_it_is_set() {
        let role = json!({"name": "shop", "description": "the shop's DNS", "built_in": false,
                          "rules": [{"scope": "dns", "verbs": ["read", "write"],
                                     "only": ["a.example", "b.*"]}]});
        let role: RoleView = serde_json::from_value(role).unwrap();
        let expected = "\
NAME  ALLOWS                                         DESCRIPTION
shop  dns:read,write:a.example dns:read,write:b.*  the shop's DNS";
        let shown = roles_table(&[role], None);
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(words(&shown), words(expected));
    }
}
