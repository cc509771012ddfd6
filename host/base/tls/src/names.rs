//! The DNS names in the certificates of members.

use std::fmt;
use std::str::FromStr;

use rustls::pki_types::{CertificateDer, ServerName};

use crate::{CertificateInfo, TlsError};

/// The domain of all names in members' certificates. `.internal` is reserved for private use, so the public DNS cannot
/// have these names.
const DOMAIN: &str = "portolan.internal";

/// The TLS server name that makes any member present the group's own certificate. For other names, a member may present
/// the operator's certificate.
pub const ANY_MEMBER: &str = "any.portolan.internal";

/// The DNS name that all members of a group have in their certificates.
pub fn group_name(group: &str) -> String {
    format!("{group}.{DOMAIN}")
}

/// Whether a TLS server name is one of the internal names of members, rather than a host name of the operator's.
pub fn is_between_members(server_name: &str) -> bool {
    server_name.strip_suffix(DOMAIN).is_some_and(|rest| rest.ends_with('.'))
}

/// The name of one member: `member-3.<group>.portolan.internal`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberName {
    /// The member's id.
    pub id: u64,
    /// The id of the member's group. It must not contain dots.
    pub group: String,
}

impl MemberName {
    /// The member that a certificate was issued to.
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let info = CertificateInfo::of(certificate).ok()?;
        info.names.iter().find_map(|name| name.parse().ok())
    }

    /// The server name to expect from the member with this id, or from any member of the group if `id` is `None`.
    ///
    /// # Errors
    /// When the group's id cannot be part of a name.
    pub fn expected(id: Option<u64>, group: &str) -> Result<ServerName<'static>, TlsError> {
        let name = match id {
            Some(id) => Self { id, group: group.to_owned() }.to_string(),
            None => group_name(group),
        };
        ServerName::try_from(name).map_err(TlsError::setup)
    }
}

impl fmt::Display for MemberName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "member-{}.{}.{DOMAIN}", self.id, self.group)
    }
}

impl FromStr for MemberName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let rest = text.strip_suffix(DOMAIN)?.strip_suffix('.')?;
            let (member, group) = rest.split_once('.')?;
            let id = member.strip_prefix("member-")?.parse().ok()?;
            let is_id = !group.is_empty() && !group.contains('.');
            is_id.then(|| Self { id, group: group.to_owned() })
        };
        parse().ok_or("not the name of a member")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_members_name_reads_back_and_no_other_name_is_one() {
        let name = MemberName { id: 12, group: "00ff".to_owned() };
        assert_eq!(name.to_string(), "member-12.00ff.portolan.internal");
        assert_eq!(name.to_string().parse(), Ok(name));
        for other in [
            "member-12.portolan.internal",
            "member-x.00ff.portolan.internal",
            "member-12.a.b.portolan.internal",
            "member-12.00ff.portolan.internal.evil.example",
            "00ff.portolan.internal",
            "",
        ] {
            assert!(other.parse::<MemberName>().is_err(), "{other}");
        }
    }

    #[test]
    fn internal_member_names_are_distinguished_from_host_names() {
        assert!(is_between_members(ANY_MEMBER));
        assert!(is_between_members(&group_name("00ff")));
        for other in ["portolan.internal", "notportolan.internal", "a.example"] {
            assert!(!is_between_members(other), "{other}");
        }
    }
}
