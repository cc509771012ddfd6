//! The group's certificates for its operator, and the rotation of the authority.

use portolan_store::{Consistency, MemberId};
use portolan_tls::{CertificateInfo, Fingerprint, TlsError, group_name, write_certificates};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::error::TrustError;
use crate::certificates::CertificateManager;
use crate::certificates::authorities::Authorities;
use crate::documents::{Stored, until_settled};

/// The certificates of a group.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct TlsView {
    /// The DNS name in the certificates of all members. Each one also has `member-<id>.<name>`.
    pub name: String,
    /// The certificate authorities that members trust, oldest first. There are two during a rotation.
    pub authorities: Vec<AuthorityView>,
    /// The members' certificates.
    pub members: Vec<CertificateView>,
    /// The members that a rotation waits for; empty if there is no rotation.
    pub waits_for: Vec<MemberId>,
    /// The authorities as PEM, for clients.
    pub ca: String,
}

/// A certificate authority.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AuthorityView {
    /// The fingerprint of the authority's certificate.
    pub fingerprint: Fingerprint,
    /// When the authority's certificate expires, in milliseconds since 1970.
    pub expires_ms: u64,
    /// Whether this authority is the one that issues new certificates.
    pub issues: bool,
}

/// A member's certificate.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct CertificateView {
    /// The id of the member.
    pub id: MemberId,
    /// The authority that has issued the certificate; null if the member has not reported yet.
    pub authority: Option<Fingerprint>,
    /// When the certificate expires, in milliseconds since 1970.
    pub expires_ms: Option<u64>,
}

impl CertificateManager<'_> {
    /// The certificate that this member presents to the others; none until the group has certified it.
    pub fn presented(self) -> Option<CertificateInfo> {
        self.core.group.tls.credentials().presented()
    }

    /// Checks the operator's certificate of this member, if it has one.
    ///
    /// # Errors
    /// The reason why other members would refuse the certificate.
    pub fn check(self) -> Result<(), TlsError> {
        self.core.group.tls.credentials().check()
    }

    /// The certificates of the group.
    ///
    /// # Errors
    /// [`TrustError::NoAuthority`] before the group has a certificate authority.
    pub async fn view(self) -> Result<TlsView, TrustError> {
        let authorities = self.own_authorities(Consistency::Stale).await?.document;
        let reports = self.reports().await?;
        let certificates = authorities.certificates();
        let views = certificates.iter().map(|certificate| {
            let fingerprint = Fingerprint::of(certificate);
            AuthorityView {
                fingerprint,
                expires_ms: CertificateInfo::of(certificate).map_or(0, |info| info.expires_ms),
                issues: fingerprint == authorities.signing,
            }
        });
        Ok(TlsView {
            name: group_name(&authorities.cluster.to_string()),
            authorities: views.collect(),
            waits_for: match authorities.is_rotating() {
                true => authorities.waits_for(&reports),
                false => Vec::new(),
            },
            members: reports
                .into_iter()
                .map(|(id, report)| CertificateView {
                    id,
                    authority: report.as_ref().map(|it| it.issuer),
                    expires_ms: report.map(|it| it.expires_ms),
                })
                .collect(),
            ca: write_certificates(&certificates),
        })
    }

    /// Begins to rotate the group's authority, and returns the new authority's fingerprint. The leader completes the
    /// rotation as the members renew their certificates.
    ///
    /// # Errors
    /// [`TrustError::Rotating`] when a rotation is in progress.
    pub async fn rotate_authority(self) -> Result<Fingerprint, TrustError> {
        until_settled(|| async {
            let stored = self.own_authorities(Consistency::Linearizable).await?;
            if stored.document.is_rotating() {
                let waits_for = stored.document.waits_for(&self.reports().await?);
                return Err(TrustError::Rotating { waits_for });
            }
            let key = self.core.group.key().ok_or(TrustError::NoAuthority)?;
            let next = stored.document.with_successor(&key)?;
            self.replace_authorities(stored.modified, &next).await?;
            tracing::info!(authority = %next.newest(), "rotating the certificate authority");
            Ok(next.newest())
        })
        .await
    }

    /// The certificate authorities in the store. Fails if they belong to the earlier Raft group from which this group
    /// was recovered.
    pub(crate) async fn own_authorities(
        self,
        consistency: Consistency,
    ) -> Result<Stored<Authorities>, TrustError> {
        let stored = self.authorities(consistency).await?;
        stored
            .filter(|it| Some(it.document.cluster) == self.core.group.cluster())
            .ok_or(TrustError::NoAuthority)
    }
}
