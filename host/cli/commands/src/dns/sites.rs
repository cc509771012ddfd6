//! The `portolan site` commands that use the DNS steering API.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};
use portolan_api_types::dns::{self, ForcedTo, SiteList, SiteResource};
use portolan_api_types::resource::{Force, NoOptions};
use portolan_dns::SiteCode;
use portolan_lines::{STANDARD_PRIORITY, SiteLine};

use super::check::{CheckFlags, seal_secrets};
use super::joined;
use super::site_changes::SiteChanges;
use crate::resource::{self, SetArguments};
use crate::table::{labelled_table, or_empty, time};
use crate::{ClientError, Run, Session};

/// The subcommands that change a site.
#[derive(Debug, Subcommand)]
pub enum SiteChange {
    /// Create or change a site, with its addresses, its lines and its check; what is not given stays the same
    Set {
        /// The site
        #[arg(value_name = "CODE", value_parser = SiteCode::parse)]
        code: SiteCode,
        #[command(flatten)]
        changes: Box<SiteChanges>,
        #[command(flatten)]
        check: CheckFlags,
        /// The whole site as JSON, from a file or, with -, from stdin; fields that are left out get their
        /// defaults
        #[arg(long, value_name = "FILE|-", conflicts_with_all = ["SiteChanges", "CheckFlags"])]
        file: Option<PathBuf>,
    },
    /// Delete a site; other sites take over its lines if they can serve them
    Delete {
        /// The site
        #[arg(value_name = "CODE", value_parser = SiteCode::parse)]
        code: SiteCode,
        /// Delete the site even if a service names it or runs only there; the records of that service stay as they are
        #[arg(long)]
        force: bool,
    },
    /// Move a site's lines to other sites, if any can serve them
    Drain {
        /// The site
        #[arg(value_name = "CODE", value_parser = SiteCode::parse)]
        code: SiteCode,
    },
    /// End a drain or a forced state: the site's health decides again
    Resume {
        /// The site
        #[arg(value_name = "CODE", value_parser = SiteCode::parse)]
        code: SiteCode,
    },
    /// Force a site up or down, whatever its checks say
    Force {
        /// The site
        #[arg(value_name = "CODE", value_parser = SiteCode::parse)]
        code: SiteCode,
        /// The state to force
        #[arg(value_name = "up|down", hide_possible_values = true)]
        to: ForcedState,
    },
}

/// The state that a site is forced to.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum ForcedState {
    /// The site serves its lines
    Up,
    /// The site serves no lines
    Down,
}

impl Run for SiteChange {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (call, code, sentence) = match self {
            Self::Set { code, changes, check, file } => {
                let mut changes = changes.fields(check);
                seal_secrets(session, code.as_str(), &mut changes).await?;
                let given = SetArguments { file, changes, flags: "--line, --ipv4" };
                let code = code.as_str();
                return resource::set::<SiteResource>(session, code, given, NoOptions {}).await;
            }
            Self::Delete { code, force } => {
                let code = code.as_str();
                return resource::delete::<SiteResource>(session, code, Force { force }).await;
            }
            Self::Drain { code } => (dns::drain_site(&code), code, "is drained"),
            Self::Resume { code } => {
                let sentence = "is resumed: its health decides again";
                (dns::resume_site(&code), code, sentence)
            }
            Self::Force { code, to } => {
                let (to, sentence) = match to {
                    ForcedState::Up => (ForcedTo::Up, "is forced up"),
                    ForcedState::Down => (ForcedTo::Down, "is forced down"),
                };
                (dns::force_site(&code, to), code, sentence)
            }
        };
        let done = format!("site {code} {sentence}");
        session.change(call, &done).await
    }
}

/// Formats an ISP line that a site serves as `CT`, or as `CT:10` if its priority is not the default.
fn line_text(SiteLine { line, priority }: &SiteLine) -> String {
    match *priority {
        STANDARD_PRIORITY => line.to_string(),
        priority => format!("{line}:{priority}"),
    }
}

pub(crate) fn sites_table(list: &SiteList, width: Option<u16>) -> String {
    let rows = list.sites.iter().map(|view| {
        let marked = |address: &IpAddr| match view.down_addresses.contains(address) {
            true => format!("{address} (down)"),
            false => address.to_string(),
        };
        let addresses = view.known_addresses.iter().map(marked);
        let host = view.site.host.iter().map(|host| host.name.to_string());
        [
            ("CODE", view.site.code.to_string()),
            ("NAME", view.site.name.clone()),
            ("STATE", view.state_word().to_owned()),
            ("SINCE", or_empty(view.since_ms.map(time))),
            ("LINES", joined(view.site.lines.iter().map(line_text))),
            ("ADDRESSES", joined(host.chain(addresses))),
            ("MEMBER", or_empty(view.site.member)),
            ("LAST PUSH", or_empty(view.pushed_ms.map(time))),
            ("REASON", view.reason.to_string()),
        ]
    });
    labelled_table(rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_site_is_a_row() {
        let sites = from_value(json!({"sites": [
            {"code": "sh", "name": "Shanghai", "state": "up", "reason": "", "member": 1,
             "since_ms": 1_795_292_134_123_u64,
             "lines": ["default", {"line": "CU", "priority": 100}, {"line": "CT", "priority": 10}],
             "known_addresses": ["192.0.2.1", "2001:db8::1"]},
            {"code": "bj", "state": "draining", "reason": "an operator drains it",
             "known_addresses": []}
        ]}))
        .unwrap();
        let rows = sites_table(&sites, None);
        let mut rows = rows.lines();
        let header = rows.next().unwrap().split_whitespace();
        let names = "CODE NAME STATE SINCE LINES ADDRESSES MEMBER REASON".split(' ');
        assert!(header.eq(names));
        let row = rows.next().unwrap().split_whitespace().collect::<Vec<_>>();
        let expected = "sh Shanghai up 2026-11-21T20:15:34.123Z default, CU, CT:10 192.0.2.1, \
                        2001:db8::1 1";
        assert_eq!(row.join(" "), expected);
        let row = rows.next().unwrap().split_whitespace().collect::<Vec<_>>();
        assert_eq!(row.join(" "), "bj draining an operator drains it");
    }
}
