//! `portolan tls`.

use clap::Subcommand;
use portolan_api_types::group::{self, Rotating};
use portolan_consensus::TlsView;

use crate::dns::joined;
use crate::table::{or_empty, table, time};
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan tls`.
#[derive(Debug, Subcommand)]
pub enum TlsCommand {
    /// Show the group's certificate authority, and the certificates of its members
    Show {
        /// Print the authority's certificate (PEM) instead, for clients
        #[arg(long)]
        pem: bool,
    },
    /// Replace the certificate authority; the members follow without an interruption
    Rotate,
}

impl Run for TlsCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::Show { pem: false } => {
                session.query(group::certificates(), |view| text(&view, session.width())).await
            }
            Self::Show { pem: true } => {
                // Print the CA certificate with `session.confirm`, which keeps line feeds. `print` would escape them
                // and break the PEM text.
                let reply = session.api.call(group::certificates()).await?;
                session.confirm(&reply, &reply.read()?.ca)
            }
            Self::Rotate => {
                let text = |Rotating { authority }| {
                    format!(
                        "the new authority is {authority}; `portolan tls show` shows how far the members are. \
                         Clients that trust the old one need the new one: `portolan tls show --pem`"
                    )
                };
                session.query(group::rotate_authority(), text).await
            }
        }
    }
}

/// Formats the certificate authorities and the members' certificates as tables, followed by the members that a rotation
/// waits for.
fn text(certificates: &TlsView, width: Option<u16>) -> String {
    let authorities = certificates.authorities.iter().map(|it| {
        let issues = if it.issues { "issues certificates" } else { "" };
        [it.fingerprint.to_string(), time(it.expires_ms), issues.to_owned()]
    });
    let members = certificates.members.iter().map(|it| {
        [it.id.to_string(), or_empty(it.authority.as_ref()), or_empty(it.expires_ms.map(time))]
    });
    let name = &certificates.name;
    let mut parts = vec![
        table(["AUTHORITY", "EXPIRES", ""], authorities, width),
        table(["MEMBER", "CERTIFIED BY", "EXPIRES"], members, width),
        format!("Names in a member's certificate: {name}, member-ID.{name}"),
    ];
    if !certificates.waits_for.is_empty() {
        let ids = joined(&certificates.waits_for);
        parts.push(format!("The rotation waits for members: {ids}"));
    }
    parts.join("\n\n")
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_rotation_shows_whom_it_waits_for() {
        let [aa, bb] = ["a", "b"].map(|digit| format!("sha256:{}", digit.repeat(64)));
        let certificates: TlsView = from_value(json!({
            "ca": "",
            "name": "00ff.portolan.internal",
            "authorities": [
                {"fingerprint": aa, "expires_ms": 0, "issues": true},
                {"fingerprint": bb, "expires_ms": 0, "issues": false}
            ],
            "members": [
                {"id": 1, "authority": aa, "expires_ms": 0},
                {"id": 2, "authority": null, "expires_ms": null}
            ],
            "waits_for": [2]
        }))
        .unwrap();
        let (pad, wide) = (" ".repeat(64), " ".repeat(61));
        let expected = format!(
            "\
AUTHORITY{pad}EXPIRES
{aa}  1970-01-01T00:00:00.000Z  issues certificates
{bb}  1970-01-01T00:00:00.000Z

MEMBER  CERTIFIED BY{wide}EXPIRES
1       {aa}  1970-01-01T00:00:00.000Z
2

Names in a member's certificate: 00ff.portolan.internal, member-ID.00ff.portolan.internal

The rotation waits for members: 2"
        );
        assert_eq!(text(&certificates, None), expected);
    }
}
