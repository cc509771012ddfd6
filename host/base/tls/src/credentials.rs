//! The TLS certificates that a member currently uses: those issued by the group's own authority, and those that the
//! operator has configured.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::sign::CertifiedKey;

use crate::members::trust;
use crate::{
    CertificateInfo, CertificateSet, MemberName, MemberTls, TlsError, group_name, provider,
};

/// The certificates that are in force at one moment.
///
/// If the operator configures a member certificate, connections between members use it instead of the one from the
/// group's own authority. Only the operator's authorities are then trusted, because the private key of the group's
/// authority is in every data directory.
#[derive(Default)]
pub struct Credentials {
    /// The group's certificates. Until the group has certified this member, there is only a self-signed certificate and
    /// no authority.
    pub group: CertificateSet,
    /// The operator's certificates for members.
    pub operator: CertificateSet,
    /// This member's certificate from the group's own authority, as the listener presents it.
    pub certified: Option<Arc<CertifiedKey>>,
    /// The TLS configurations for connections between members. `None` until this member belongs to a group.
    pub members: Option<Arc<MemberTls>>,
}

impl Credentials {
    /// Combines the group's certificates and the operator's.
    ///
    /// # Errors
    /// When a certificate is damaged.
    pub fn new(group: CertificateSet, operator: CertificateSet) -> Result<Self, TlsError> {
        let own = group.identity.as_ref();
        let issued = own.filter(|_| !group.authorities.is_empty());
        let members = issued.map(|issued| match &operator.identity {
            Some(identity) => MemberTls::new(identity, &operator.authorities),
            None => {
                let both = [&group.authorities[..], &operator.authorities[..]].concat();
                MemberTls::new(issued, &both)
            }
        });
        Ok(Self {
            certified: own.map(|own| own.certified()).transpose()?,
            members: members.transpose()?.map(Arc::new),
            group,
            operator,
        })
    }

    /// The certificate that this member presents to other members. `None` until it belongs to a group.
    pub fn presented(&self) -> Option<CertificateInfo> {
        self.members.as_ref()?;
        let presented = self.operator.identity.as_ref();
        let presented = presented.or(self.group.identity.as_ref())?;
        CertificateInfo::of(presented.certificate()).ok()
    }

    /// Verifies the operator's member certificate as other members will. Does nothing until the group has assigned this
    /// member its name.
    ///
    /// # Errors
    /// [`TlsError::Unfit`], with the DNS names that the certificate needs.
    pub fn check(&self) -> Result<(), TlsError> {
        let issued = self.group.identity.as_ref();
        let member = issued.and_then(|issued| MemberName::of(issued.certificate()));
        let (Some(member), Some(identity), Some(tls)) =
            (member, &self.operator.identity, &self.members)
        else {
            return Ok(());
        };
        let unfit = |reason: String| TlsError::Unfit {
            member: member.to_string(),
            group: group_name(&member.group),
            reason,
        };
        let roots = Arc::new(trust(&self.operator.authorities)?);
        let as_server = WebPkiServerVerifier::builder_with_provider(roots, provider());
        let as_server = as_server.build().map_err(TlsError::setup)?;
        let (own, above) = (identity.certificate(), identity.above());
        for id in [Some(member.id), None] {
            let name = MemberName::expected(id, &member.group)?;
            as_server
                .verify_server_cert(own, above, &name, &[], crate::now())
                .map_err(|error| unfit(error.to_string()))?;
        }
        if MemberName::of(own).as_ref() != Some(&member) {
            return Err(unfit("it does not name this member alone".to_owned()));
        }
        tls.verify(own, above).map_err(|error| unfit(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Authority, Identity};

    const MEMBER: &str = "member-1.00ff.portolan.internal";
    const OTHER: &str = "member-2.00ff.portolan.internal";
    const GROUP: &str = "00ff.portolan.internal";

    fn issue(authority: &Authority, names: &[&str]) -> Identity {
        let names: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
        authority.issue("member", &names).unwrap()
    }

    fn set(identity: Option<Identity>, authority: &Authority) -> CertificateSet {
        CertificateSet {
            identity: identity.map(Arc::new),
            authorities: vec![authority.certificate().clone()],
        }
    }

    fn member(group: &Authority, operator: CertificateSet) -> Credentials {
        let issued = issue(group, &[MEMBER, GROUP]);
        Credentials::new(set(Some(issued), group), operator).unwrap()
    }

    #[test]
    fn the_groups_authority_is_trusted_only_while_its_certificate_is_used() {
        let [group, operator] = ["group", "operator"].map(|it| Authority::found(it).unwrap());
        let own = issue(&operator, &[MEMBER, GROUP]);
        for (files, accepted) in [
            (CertificateSet::default(), [true, false]),
            (set(None, &operator), [true, true]),
            (set(Some(own), &operator), [false, true]),
        ] {
            let credentials = member(&group, files);
            credentials.check().unwrap();
            let tls = credentials.members.unwrap();
            let callers = [&group, &operator].map(|it| issue(it, &[OTHER, GROUP]));
            let accepts = |caller: Identity| tls.accepts(&[caller.certificate().clone()]);
            assert_eq!(callers.map(accepts), accepted);
        }
    }

    #[test]
    fn an_unfit_member_certificate_is_refused_with_the_names_it_needs() {
        let [group, operator] = ["group", "operator"].map(|it| Authority::found(it).unwrap());
        let an_hour_ago = portolan_types::group_clock::now() - Duration::from_secs(3_600);
        let names = [MEMBER, GROUP].map(str::to_owned);
        let expired = operator.issue_until("member", &names, an_hour_ago).unwrap();
        for (identity, reason) in [
            (expired, "expired"),
            (issue(&group, &[MEMBER, GROUP]), "UnknownIssuer"),
            (issue(&operator, &[MEMBER]), "not valid for name"),
            (issue(&operator, &[OTHER, GROUP]), "not valid for name"),
            (issue(&operator, &[OTHER, MEMBER, GROUP]), "alone"),
            (issue(&operator, &["*.00ff.portolan.internal", GROUP]), "alone"),
        ] {
            let credentials = member(&group, set(Some(identity), &operator));
            let error = credentials.check().unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
            assert!(error.ends_with(&format!("{MEMBER} and {GROUP}")), "{error}");
        }
    }
}
