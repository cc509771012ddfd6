//! Who may do what: tokens, roles and the audit.

mod audit;
mod roles;
mod tokens;
mod whoami;

pub(crate) use audit::Audit;
pub(crate) use roles::RoleCommand;
pub(crate) use tokens::TokenCommand;
pub(crate) use whoami::Whoami;

use portolan_access::Rule;

use crate::terminal::one_line;

/// Formats a role's permissions in the syntax of `--allow`.
fn rules_text(rules: &[Rule], separator: &str) -> String {
    let texts = rules.iter().flat_map(Rule::texts);
    let texts: Vec<String> = texts.map(|text| one_line(&text)).collect();
    texts.join(separator)
}
