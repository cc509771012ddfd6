//! The background work on certificates: each member renews its own, and the leader creates and rotates the authority.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_store::{ClusterId, Consistency, MemberId, Revision, Space, State, Txn};
use portolan_tls::{CertificateInfo, Fingerprint};
use portolan_types::now_ms;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::authorities::{Authorities, CertificateReport, CertificateReports};
use crate::certificates::CertificateManager;
use crate::directory::Group;
use crate::documents::{DocumentError, Stored, decode, guarded_put};
use crate::error::StartError;
use crate::member::{Member, WeakMember};
use crate::membership::invitation;
use crate::offline::refounding::AHEAD;
use crate::upgrade::features::{FOUNDED, FeatureLevel};

/// The key prefix under which members report their certificates, by member id.
const REPORTS: &str = "tls/members/";
/// How often a member checks its certificates when neither the stored documents nor the leader have changed.
const INTERVAL: Duration = Duration::from_secs(2);
/// The delay before the next attempt after a failed round of certificate work.
const RETRY: Duration = Duration::from_secs(1);
/// How often the leader removes expired invitations and the reports of removed members.
const PURGE_INTERVAL: Duration = Duration::from_secs(60);

/// Renews a starting member's certificate before it calls the others, because the certificate may have expired while
/// the member was down. The founder of a group gets its first certificate here.
pub(crate) fn renew(group: &Group, state: &State) {
    let stored = state
        .get(Space::System, Authorities::KEY)
        .and_then(|record| decode::<Authorities>(Authorities::KEY, &record.value).ok())
        .filter(|it| Some(it.cluster) == group.cluster());
    let authorities = match stored {
        Some(stored) => Ok(Some(stored)),
        None => group.founded(),
    };
    let renewed = authorities.and_then(|it| it.map_or(Ok(()), |it| group.trust(&it)));
    if let Err(error) = renewed {
        tracing::warn!(%error, "cannot renew this member's certificate");
    }
}

/// Refuses to start a member that needs TLS to call the other members but has no usable certificate. An operator's
/// certificate is unusable if the others would refuse it. Such a member would wait forever. It could reach no one to
/// elect a leader, and only a leader creates a certificate authority.
pub(crate) fn check(group: &Group) -> Result<(), StartError> {
    group.tls.credentials().check()?;
    let can_call = group.tls.members().is_some() || group.tls.is_clear(&group.advertise);
    match can_call || group.peers().is_empty() {
        true => Ok(()),
        false => Err(StartError::Uncertified { id: group.id }),
    }
}

/// The background task that renews certificates; empty once it has ended.
#[derive(Default)]
pub(crate) struct RenewalTask(Mutex<Option<JoinHandle<()>>>);

impl RenewalTask {
    pub(crate) fn start(&self, member: WeakMember, stop: CancellationToken) {
        *self.0.lock() = Some(tokio::spawn(run(member, stop)));
    }

    /// Waits for the end of the task, once the member was told to stop.
    pub(crate) async fn join(&self) {
        let task = self.0.lock().take();
        if let Some(task) = task {
            let _ = task.await;
        }
    }
}

/// Runs the certificate work in a loop until the member stops or is dropped.
async fn run(member: WeakMember, stop: CancellationToken) {
    let mut renewal = Renewal::default();
    while let Some(member) = member.upgrade() {
        let mut documents = member.watch(Space::System, "tls/", Revision::LATEST);
        let mut leadership = member.leadership();
        leadership.mark_unchanged();
        let done = tokio::select! {
            done = renewal.round(&member) => done,
            () = stop.cancelled() => return,
        };
        drop(member);
        let pause = match done {
            Ok(()) => INTERVAL,
            Err(error) => {
                tracing::debug!(%error, "certificates: trying again");
                RETRY
            }
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = documents.changed() => {}
            Ok(()) = leadership.changed() => {}
            () = stop.cancelled() => return,
        }
    }
}

/// The state that the certificate renewal task keeps from one pass of its loop to the next.
#[derive(Default)]
struct Renewal {
    /// The store revision of the group's certificate authorities that this member last applied.
    followed: Option<Revision>,
    /// The last problem that was logged.
    logged: String,
    purged: Option<Instant>,
}

impl Renewal {
    async fn round(&mut self, member: &Member) -> Result<(), DocumentError> {
        let Some(cluster) = member.core().group.cluster() else {
            return Ok(());
        };
        let certificates = member.certificates();
        let stored = certificates.authorities(Consistency::Stale).await?;
        let own = stored.as_ref().filter(|it| it.document.cluster == cluster);
        if let Some(own) = own {
            self.follow(&member.core().group, own);
            report(member).await?;
        }
        let leads = member.core().leadership.borrow().is_self;
        match leads {
            true => self.lead(member, cluster, stored).await,
            false => Ok(()),
        }
    }

    fn follow(&mut self, group: &Group, stored: &Stored<Authorities>) {
        // Check the certificate's validity in every pass of the renewal loop, because the system clock may have been
        // changed.
        if self.followed == Some(stored.modified) && group.has_current_certificate() {
            return;
        }
        let followed = group.trust(&stored.document);
        // The store has the group's certificate authority, so the file in which the founding member kept it can be
        // removed.
        match followed.and_then(|()| group.dir.tls()?.forget_founded()) {
            Ok(()) => self.followed = Some(stored.modified),
            Err(error) => self.log(error.to_string()),
        }
    }

    /// The leader's work on certificates: creates the group's certificate authority, continues its rotation, and
    /// removes expired invitations.
    async fn lead(
        &mut self,
        member: &Member,
        cluster: ClusterId,
        stored: Option<Stored<Authorities>>,
    ) -> Result<(), DocumentError> {
        let expected = stored.as_ref().map_or(Revision::ZERO, |it| it.modified);
        let next = match stored.map(|it| it.document) {
            Some(own) if own.cluster == cluster => match own.is_rotating() {
                true => own.next_step(&member.certificates().reports().await?),
                false => None,
            },
            // Create a certificate authority: the group has none yet, or the stored one belongs to the old group that
            // `portolan recover` replaced.
            _ => self.found(member, cluster),
        };
        if let Some(next) = next {
            if expected == Revision::ZERO {
                note_founding(member).await?;
            }
            member.certificates().replace_authorities(expected, &next).await?;
            tracing::info!(
                authority = %next.signing,
                "the group's certificates are issued by this authority"
            );
            if !next.is_rotating() {
                // Delete all invitations to join the group once the certificate authority is rotated: they name the old
                // authority, and the reason for the rotation may be a leaked invitation.
                delete(member, invitation::ending_by(member, u64::MAX).await?).await?;
            }
        }
        if self.purged.is_none_or(|at| at.elapsed() >= PURGE_INTERVAL) {
            self.purged = Some(Instant::now());
            purge_expired(member).await?;
        }
        Ok(())
    }

    /// Returns the certificate authority to store as the group's first. It reuses the one saved on disk when the group
    /// was created, because clients may know its fingerprint. If none was saved, it generates one.
    fn found(&mut self, member: &Member, cluster: ClusterId) -> Option<Authorities> {
        let group = &member.core().group;
        let key = group.key()?;
        let founded = match group.founded() {
            Ok(None) => Authorities::found(cluster, &key).map_err(StartError::from),
            Ok(Some(founded)) => Ok(founded),
            Err(error) => Err(error),
        };
        founded.inspect_err(|error| self.log(error.to_string())).ok()
    }

    fn log(&mut self, problem: String) {
        if self.logged != problem {
            tracing::warn!("certificates: {problem}");
            self.logged = problem;
        }
    }
}

/// If the Raft group is new, stores its initial feature level (which data formats it may write). Call this before
/// storing the first certificate authority. The group counts as new if two conditions hold. First, this member has the
/// certificate authority file from the group's founding, which the first release did not write. Second, the store's
/// revision is below `AHEAD`. A group that is restored from a backup starts above that revision.
async fn note_founding(member: &Member) -> Result<(), DocumentError> {
    let is_new = member.core().group.founded().is_ok_and(|it| it.is_some())
        && member.state(Consistency::Stale).await?.revision().0 < AHEAD;
    if is_new && member.peek(Space::System, FOUNDED).is_none() {
        let level = FeatureLevel::new(member.versions().features, member.versions());
        member.commit_own(guarded_put(FOUNDED, Revision::ZERO, &level)).await?;
    }
    Ok(())
}

impl CertificateManager<'_> {
    /// Loads the certificate authorities from the store. If this Raft group was recovered from an earlier group, they
    /// may still be those of the earlier group.
    pub(crate) async fn authorities(
        self,
        consistency: Consistency,
    ) -> Result<Option<Stored<Authorities>>, DocumentError> {
        let documents = self.member.system_documents();
        documents.load(Authorities::KEY, consistency).await
    }

    pub(crate) async fn replace_authorities(
        self,
        expected: Revision,
        next: &Authorities,
    ) -> Result<(), DocumentError> {
        let txn = guarded_put(Authorities::KEY, expected, next);
        Ok(self.member.commit_own(txn).await?)
    }

    /// The certificate reports of the group's members, including daemons that were just invited.
    pub(crate) async fn reports(self) -> Result<CertificateReports, DocumentError> {
        let invited = invitation::invited_members(self.member).await?;
        let expected = invited.into_iter().filter(|id| !self.member.registry().has_removed(*id));
        let ids = self.member.addresses().into_keys().chain(expected);
        let mut reports: CertificateReports = ids.map(|id| (id, None)).collect();
        for (id, report) in all_reports(self.member).await? {
            if let Some(known) = reports.get_mut(&id) {
                *known = report;
            }
        }
        Ok(reports)
    }
}

async fn all_reports(
    member: &Member,
) -> Result<BTreeMap<MemberId, Option<CertificateReport>>, DocumentError> {
    let documents = member.system_documents();
    let stored = documents.list::<CertificateReport>(REPORTS, Consistency::Stale).await?;
    let reports = stored.into_iter().filter_map(|(id, report)| {
        let report = report.ok().map(|it| it.document);
        Some((id.parse().ok()?, report))
    });
    Ok(reports.collect())
}

/// Reports this member's certificate, if it has changed.
async fn report(member: &Member) -> Result<(), DocumentError> {
    let credentials = &member.core().group.tls.credentials().group;
    let Some(identity) = &credentials.identity else {
        return Ok(());
    };
    let (Some(issuer), Ok(info)) = (identity.issuer(), CertificateInfo::of(identity.certificate()))
    else {
        return Ok(());
    };
    let authorities = credentials.authorities.iter();
    let report = CertificateReport {
        issuer,
        expires_ms: info.expires_ms,
        trusts: authorities.map(|it| Fingerprint::of(it)).collect(),
    };
    let key = format!("{REPORTS}{}", member.id());
    let documents = member.system_documents();
    let known = documents.load::<CertificateReport>(&key, Consistency::Stale).await?;
    if known.as_ref().is_some_and(|it| it.document == report) {
        return Ok(());
    }
    let expected = known.map_or(Revision::ZERO, |it| it.modified);
    let txn = guarded_put(&key, expected, &report);
    Ok(member.commit_own(txn).await?)
}

/// Removes expired invitations, and the certificate reports of removed members.
async fn purge_expired(member: &Member) -> Result<(), DocumentError> {
    let mut stale = invitation::ending_by(member, now_ms()).await?;
    let reports = all_reports(member).await?.into_keys();
    let removed = reports.filter(|id| member.registry().has_removed(*id));
    stale.extend(removed.map(|id| format!("{REPORTS}{id}")));
    delete(member, stale).await
}

async fn delete(member: &Member, keys: Vec<String>) -> Result<(), DocumentError> {
    if keys.is_empty() {
        return Ok(());
    }
    let txn = keys.into_iter().fold(Txn::new(), |txn, key| txn.delete(Space::System, key));
    Ok(member.commit_own(txn).await?)
}

#[cfg(test)]
mod tests {
    use portolan_store::Incarnation;

    use super::*;
    use crate::ClusterKey;
    use crate::directory::{DataDir, MemberFile};
    use crate::options::Options;
    use crate::testing::options;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_member_from_before_tls_says_how_to_get_certificates() {
        let data = tempfile::tempdir().unwrap();
        let dir = DataDir::open(data.path()).unwrap();
        let mut file = MemberFile::new(1, Incarnation::random(), Some(ClusterId::random()));
        file.peers.insert(2, "10.0.0.2:8420".to_owned());
        dir.write_key(&ClusterKey::random()).unwrap();
        dir.write_member(&file).unwrap();
        drop(dir);
        let started = Member::start(Options {
            advertise: "10.0.0.1:8420".to_owned(),
            ..options(data.path())
        });
        let error = started.await.err().unwrap().to_string();
        assert!(error.contains("insecure = true"), "{error}");
    }
}
