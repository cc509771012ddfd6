//! Decides whether this member's certificate is still valid, and renews it.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_store::ClusterId;
use portolan_tls::{
    CertificateInfo, Fingerprint, Identity, MEMBER_LIFETIME, MemberName, TlsError, group_name,
};
use portolan_types::{Message, now_ms};

use super::authorities::Authorities;
use super::credentials::Tls;
use super::files::TlsDir;
use crate::directory::Group;
use crate::error::StartError;
use crate::peers::addresses::{host, spelled};

/// The names under which clients on the member's own machine reach it.
const HERE: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

impl Tls {
    /// Installs the certificates from the `tls` directory. A daemon without a certificate gets a self-signed one.
    pub(crate) fn open(&self, directory: &TlsDir) -> Result<(), StartError> {
        let (identity, authorities) = match directory.identity()? {
            Some(identity) if identity.issuer().is_some() => (identity, directory.authorities()?),
            Some(identity) => (identity, Vec::new()),
            None => {
                let names = self.names().iter().map(|name| spelled(name));
                let names = distinct(names.chain(HERE.map(str::to_owned)));
                let own = Identity::self_signed("Portolan", &names)?;
                directory.write_identity(&own)?;
                (own, Vec::new())
            }
        };
        Ok(self.install(Arc::new(identity), authorities)?)
    }
}

impl Group {
    /// Trusts the group's authorities, and gets this member a new certificate if it needs one. Does nothing
    /// if everything is in order.
    pub(crate) fn trust(&self, authorities: &Authorities) -> Result<(), StartError> {
        let (Some(cluster), Some(key)) = (self.cluster(), self.key()) else {
            return Ok(());
        };
        let trusted = authorities.certificates();
        let names = self.names(cluster);
        let current = &self.tls.credentials().group;
        let good = current
            .identity
            .as_ref()
            .filter(|identity| is_good(identity, &names, authorities.signing, now_ms()));
        if good.is_some() && current.authorities == trusted {
            return Ok(());
        }
        let directory = self.dir.tls()?;
        directory.write_authorities(&trusted)?;
        let identity = match good {
            Some(identity) => Arc::clone(identity),
            None => {
                let authority = authorities.signer(&key)?;
                let issued = authority.issue(&format!("Portolan member {}", self.id), &names)?;
                directory.write_identity(&issued)?;
                tracing::info!(
                    authority = %authorities.signing,
                    "this member has a new certificate of its group"
                );
                Arc::new(issued)
            }
        };
        Ok(self.tls.install(identity, trusted)?)
    }

    /// Whether this member's certificate is already valid, and not yet due for renewal.
    pub(crate) fn has_current_certificate(&self) -> bool {
        let credentials = self.tls.credentials();
        let identity = credentials.group.identity.as_ref();
        let info = identity.and_then(|identity| CertificateInfo::of(identity.certificate()).ok());
        info.is_some_and(|info| is_current(&info, now_ms()))
    }

    /// Reads the certificate authority that this member created when it founded its group. A file holds the authority
    /// until it is saved in the store. Returns `None` if there is no such file for this group.
    pub(crate) fn founded(&self) -> Result<Option<Authorities>, StartError> {
        let founded = self.dir.tls()?.founded()?;
        Ok(founded.filter(|it| Some(it.cluster) == self.cluster()))
    }

    /// The names in this member's certificate: first those that members use, then those for clients.
    fn names(&self, cluster: ClusterId) -> Vec<String> {
        let group = cluster.to_string();
        let everybody = group_name(&group);
        let member = MemberName { id: self.id, group };
        let own = [member.to_string(), everybody, host(&self.advertise)];
        let configured = self.tls.names().iter().map(|name| spelled(name));
        distinct(own.into_iter().chain(HERE.map(str::to_owned)).chain(configured))
    }
}

/// Whether a certificate was issued by the authority `signing` for `names`, is already valid, and has more than a third
/// of its lifetime left.
fn is_good(identity: &Identity, names: &[String], signing: Fingerprint, now_ms: u64) -> bool {
    let lasts = |info: CertificateInfo| info.names == names && is_current(&info, now_ms);
    identity.issuer() == Some(signing)
        && CertificateInfo::of(identity.certificate()).is_ok_and(lasts)
}

/// Whether a certificate is already valid, and more than a third of its lifetime is left. A certificate that was issued
/// while the clock was ahead may not be valid yet.
fn is_current(info: &CertificateInfo, now_ms: u64) -> bool {
    let third_ms = MEMBER_LIFETIME.as_secs() * 1_000 / 3;
    info.begins_ms <= now_ms && info.expires_ms > now_ms + third_ms
}

fn distinct(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    names.filter(|name| seen.insert(name.clone())).collect()
}

impl From<TlsError> for StartError {
    fn from(error: TlsError) -> Self {
        Self::Certificates { reason: Message::verbatim(error) }
    }
}

#[cfg(test)]
mod tests {
    use portolan_tls::Authority;

    use super::*;

    #[test]
    fn a_certificate_is_renewed_in_time_and_when_its_names_or_its_authority_change() {
        let [one, other] = ["one", "other"].map(|name| Authority::found(name).unwrap());
        let [by_one, by_other] = [&one, &other].map(|it| Fingerprint::of(it.certificate()));
        let names = ["a".to_owned()];
        let identity = one.issue("member", &names).unwrap();
        let day_ms = 86_400_000;
        let now = now_ms();
        assert!(is_good(&identity, &names, by_one, now + 59 * day_ms));
        assert!(!is_good(&identity, &names, by_one, now + 61 * day_ms));
        assert!(!is_good(&identity, &names, by_one, now - 70 * day_ms));
        assert!(!is_good(&identity, &["b".to_owned()], by_one, now));
        assert!(!is_good(&identity, &names, by_other, now));
    }
}
