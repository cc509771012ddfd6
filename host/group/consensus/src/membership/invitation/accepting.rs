//! The group's side of invitations: it creates them, and accepts each once.

use std::net::IpAddr;
use std::time::Duration;

use portolan_store::{Consistency, MemberId, Revision};
use portolan_types::now_ms;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{Admission, Application, Invitation, Invitations, Secret};
use crate::certificates::authorities::Authorities;
use crate::certificates::error::TrustError;
use crate::documents::{Document, DocumentError, Stored, guarded_put, until_settled};
use crate::member::Member;
use crate::peers::Join;

const PREFIX: &str = "tls/invitations/";
/// How many digits of the hash of an invitation's secret form its key in the store.
const KEY_DIGITS: usize = 16;
/// In a new group, creating an invitation must wait until the group's certificate authority is stored. `FOUNDED_WITHIN`
/// is the timeout for that wait, and `FOUNDED_POLL` the polling interval.
const FOUNDED_WITHIN: Duration = Duration::from_secs(5);
const FOUNDED_POLL: Duration = Duration::from_millis(50);

/// An invitation, as the store has it.
#[derive(Debug, Serialize, Deserialize)]
struct StoredInvitation {
    /// The hash of the invitation's secret.
    hash: String,
    learner: bool,
    expires_ms: u64,
    used: Option<Redemption>,
}

impl Document for StoredInvitation {}

/// The daemon that has used an invitation, and when.
#[derive(Debug, Serialize, Deserialize)]
struct Redemption {
    /// The hash of a secret that only the joining daemon has. It lets that daemon, and no other, retry with the used
    /// invitation.
    joiner: String,
    id: MemberId,
    address: String,
    at_ms: u64,
}

impl Invitations<'_> {
    /// Invites one daemon to join the group, as a voter or as a learner that never votes.
    ///
    /// # Errors
    /// [`TrustError::NoAuthority`] before the group has a certificate authority.
    pub async fn invite(self, learner: bool, lifetime: Duration) -> Result<Invitation, TrustError> {
        let authorities = self.first_authorities().await?;
        let secret = Secret::random();
        let lifetime_ms = u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX);
        let invited = StoredInvitation {
            hash: secret.hash(),
            learner,
            expires_ms: now_ms().saturating_add(lifetime_ms),
            used: None,
        };
        let key = key(&secret);
        let txn = guarded_put(&key, Revision::ZERO, &invited);
        self.member.commit_own(txn).await?;
        let membership = self.core.applied_membership();
        let voters = membership.voter_ids();
        Ok(Invitation {
            addresses: voters
                .filter_map(|id| Some(membership.get_node(&id)?.addr.clone()))
                .collect(),
            // The invitation names the certificate authority that currently signs, not the newest one. During a
            // rotation of authorities, members still present certificates from the signing one.
            authority: authorities.document.signing,
            secret,
        })
    }

    /// Reads the group's certificate authorities. A new group has none yet, so this waits briefly for its leader to
    /// create the first one.
    async fn first_authorities(self) -> Result<Stored<Authorities>, TrustError> {
        let (certificates, began) = (self.member.certificates(), Instant::now());
        loop {
            let found = certificates.own_authorities(Consistency::Linearizable);
            match found.await {
                Err(TrustError::NoAuthority) if began.elapsed() < FOUNDED_WITHIN => {
                    sleep(FOUNDED_POLL).await;
                }
                found => return found,
            }
        }
    }

    /// Accepts a daemon that was invited. The same daemon may repeat its request until the invitation expires.
    ///
    /// # Errors
    /// [`TrustError::NotInvited`], [`TrustError::Expired`] and [`TrustError::Used`];
    /// and the group's own errors, such as an id that is taken.
    pub async fn accept(
        self,
        application: &Application,
        remote: IpAddr,
    ) -> Result<Admission, TrustError> {
        let accepted = until_settled(|| async { self.try_accept(application).await }).await;
        if let Err(
            error @ (TrustError::NotInvited | TrustError::Expired { .. } | TrustError::Used { .. }),
        ) = &accepted
        {
            self.core.refusals.refused(remote, error);
        }
        accepted
    }

    async fn try_accept(self, application: &Application) -> Result<Admission, TrustError> {
        let key = key(&application.secret);
        let documents = self.member.system_documents();
        let stored = documents.load::<StoredInvitation>(&key, Consistency::Linearizable);
        let stored = stored.await?;
        let stored = stored.filter(|it| application.secret.is(&it.document.hash));
        let stored = stored.ok_or(TrustError::NotInvited)?;
        let (mut invited, revision) = (stored.document, stored.modified);
        if invited.expires_ms <= now_ms() {
            return Err(TrustError::Expired { id: self.core.id(), at_ms: invited.expires_ms });
        }
        if let Some(used) = &invited.used
            && !application.joiner.is(&used.joiner)
        {
            return Err(TrustError::Used {
                id: used.id,
                address: used.address.clone(),
                at_ms: used.at_ms,
            });
        }
        // Two daemons may use one invitation at the same time. The loser of that race may still be assigned a member
        // id, which then stays unused.
        let admitted = self.member.membership().admit(Join {
            // If the same daemon repeats its request, give it the id that it got before: an invitation is for one
            // member.
            id: invited.used.as_ref().map(|used| used.id).or(application.id),
            addr: application.address.clone(),
            incarnation: application.incarnation,
        });
        let id = admitted.await?.id;
        let admission = self.admission(id, invited.learner).await?;
        if invited.used.is_none() {
            invited.used = Some(Redemption {
                joiner: application.joiner.hash(),
                id,
                address: application.address.clone(),
                at_ms: now_ms(),
            });
            let txn = guarded_put(&key, revision, &invited);
            self.member.commit_own(txn).await?;
        }
        Ok(admission)
    }

    /// Builds the admission of the new member `id`: the group's id, cluster key and certificate authorities.
    pub(super) async fn admission(
        self,
        id: MemberId,
        learner: bool,
    ) -> Result<Admission, TrustError> {
        let certificates = self.member.certificates();
        let authorities = certificates.own_authorities(Consistency::Linearizable);
        let authorities = authorities.await?.document;
        let key = self.core.group.key().ok_or(TrustError::NoAuthority)?;
        Ok(Admission {
            id,
            cluster: authorities.cluster,
            key: key.to_text(),
            authorities,
            learner,
            clock_ms: Some(now_ms()),
        })
    }
}

fn key(secret: &Secret) -> String {
    format!("{PREFIX}{}", &secret.hash()[..KEY_DIGITS])
}

/// The ids of the members that have used an invitation. They may not be in the membership yet.
pub(crate) async fn invited_members(member: &Member) -> Result<Vec<MemberId>, DocumentError> {
    let used = invitations(member).await?.into_iter();
    Ok(used.filter_map(|(_, it)| Some(it.used?.id)).collect())
}

/// The keys of the invitations that expire by this time.
pub(crate) async fn ending_by(member: &Member, at_ms: u64) -> Result<Vec<String>, DocumentError> {
    let invitations = invitations(member).await?.into_iter();
    let ending = invitations.filter(|(_, it)| it.expires_ms <= at_ms);
    Ok(ending.map(|(key, _)| format!("{PREFIX}{key}")).collect())
}

async fn invitations(member: &Member) -> Result<Vec<(String, StoredInvitation)>, DocumentError> {
    let documents = member.system_documents();
    let stored = documents.list::<StoredInvitation>(PREFIX, Consistency::Stale).await?;
    let readable = stored.into_iter();
    Ok(readable.filter_map(|(key, it)| Some((key, it.ok()?.document))).collect())
}

#[cfg(test)]
mod tests {
    use portolan_store::Incarnation;

    use super::*;
    use crate::testing::start_ready;

    /// Creates an invitation that lasts for `seconds`, waiting until the group has an authority.
    async fn invite(member: &Member, seconds: u64) -> Invitation {
        loop {
            match member.invitations().invite(false, Duration::from_secs(seconds)).await {
                Ok(invitation) => return invitation,
                Err(TrustError::NoAuthority) => {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                Err(error) => panic!("{error}"),
            }
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_the_daemon_that_used_an_invitation_may_use_it_again() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        let invitation = invite(&member, 60).await;
        let application = |secret: &Secret| Application {
            secret: secret.clone(),
            joiner: Secret::random(),
            id: None,
            address: "10.0.0.2:8420".to_owned(),
            incarnation: Incarnation::random(),
        };
        let here = IpAddr::from([127, 0, 0, 1]);
        let first = application(&invitation.secret);
        for _ in 0..2 {
            let admission = member.invitations().accept(&first, here).await.ok().unwrap();
            assert_eq!(admission.id, 2);
        }
        let second = member.invitations().accept(&application(&invitation.secret), here).await;
        let is_used = matches!(second.err(), Some(TrustError::Used { id: 2, .. }));
        assert!(is_used);

        let expired = invite(&member, 0).await;
        for secret in [Secret::random(), expired.secret] {
            let refused = member.invitations().accept(&application(&secret), here).await.err();
            let said = refused.unwrap().to_string();
            assert!(said.contains("not valid") && said.contains("clocks"), "{said}");
        }
        member.lifecycle().shutdown().await.unwrap();
    }
}
