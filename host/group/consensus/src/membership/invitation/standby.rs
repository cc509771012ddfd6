//! Standbys: daemons that are not members yet. Each waits for a group to contact it and invite it to join.

use std::net::IpAddr;

use portolan_seal::ClusterKey;
use portolan_store::MemberId;
use portolan_tls::Fingerprint;
use portolan_types::{Message, ToMessage as _};
use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::https::post;
use super::{Admission, Invitations, Secret, StandbyCode, WELCOME_PATH};
use crate::certificates::error::TrustError;
use crate::certificates::files::{read, write};
use crate::directory::Group;
use crate::error::{Error, StartError};
use crate::membership::change::MembershipChange;
use crate::membership::is_member_at;

/// The request that a group sends to a waiting daemon (one started with `--standby`) to add it as a member.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Welcoming {
    /// The secret that proves that the group may add this waiting daemon. It is part of the code that the operator
    /// copies from the daemon to the group.
    secret: Secret,
    admission: Admission,
}

/// If this daemon is still waiting to be added to a group, writes its secret code to a file and logs the file's path.
/// An operator needs that code to add the daemon.
pub(crate) fn offer(group: &Group) -> Result<(), StartError> {
    let path = group.dir.tls()?.standby_path();
    if group.cluster().is_some() {
        // This daemon is in a group, so it no longer needs the file with its join code. Remove the file once the group
        // has issued a certificate. Ignore a failure, because most members never had the file.
        if group.tls.members().is_some() {
            let _ = std::fs::remove_file(path);
        }
        return Ok(());
    }
    let credentials = &group.tls.credentials().group;
    let Some(identity) = &credentials.identity else {
        return Ok(());
    };
    let certificate = Fingerprint::of(identity.certificate());
    let known = code(group)?.filter(|code| code.certificate == certificate);
    if known.is_none() {
        let code =
            StandbyCode { certificate, secret: Secret::random(), incarnation: group.incarnation() };
        write(&path, format!("{code}\n").as_bytes(), 0o600)?;
    }
    if !group.tls.is_clear(&group.advertise) {
        tracing::info!(
            %certificate, code = %path.display(),
            "the group adds this standby with `portolan member add {} {} --code CODE`, with the text in the file as \
             the code",
            group.id, group.advertise
        );
    }
    Ok(())
}

/// Reads from the data directory the secret code that an operator needs to add this waiting daemon to a group.
fn code(group: &Group) -> Result<Option<StandbyCode>, StartError> {
    let text = read(&group.dir.tls()?.standby_path())?;
    Ok(text.and_then(|text| std::str::from_utf8(&text).ok()?.parse().ok()))
}

impl Invitations<'_> {
    /// Adds a standby (a daemon that waits to be added to a group) as a Raft learner, reaching it over TLS. `code` is
    /// the code that the standby shows for this purpose.
    ///
    /// # Errors
    /// As [`crate::MembershipManager::add_learner`]; [`Error::CannotAdd`] when the daemon there has another code.
    pub async fn add_standby(
        self,
        id: MemberId,
        addr: String,
        code: &StandbyCode,
    ) -> Result<MembershipChange, Error> {
        let (membership, registry) = (self.core.effective_membership(), self.member.registry());
        if !is_member_at(&membership, id, &addr, Some(code.incarnation))? {
            registry.register(Some(id), code.incarnation).await?;
            let cannot = |reason: Message| Error::cannot_add(id, &addr, reason);
            let admission = self.admission(id, false).await;
            let welcoming = Welcoming {
                secret: code.secret.clone(),
                admission: admission.map_err(|error| cannot(error.to_message()))?,
            };
            post::<_, IgnoredAny>(&addr, code.certificate, WELCOME_PATH, &welcoming)
                .await
                .map_err(|error| cannot(error.to_message()))?;
        }
        self.member.membership().add_learner(id, addr).await
    }

    /// Joins the Raft group that has sent this invitation. Runs on a standby: a daemon that waits to be added to a
    /// group.
    ///
    /// # Errors
    /// [`TrustError::NotStandingBy`] if the invitation lacks this daemon's join code, or if the daemon belongs to
    /// another group.
    pub fn join_by_call(self, call: Welcoming, remote: IpAddr) -> Result<(), TrustError> {
        let group = &self.core.group;
        let failed = |error: StartError| TrustError::from(self.core.fatal(&error));
        let Welcoming { secret, admission } = call;
        let code = code(group).map_err(failed)?;
        let is_ours = code.is_some_and(|code| code.secret.is(&secret.hash()));
        // Accept a second request to join from the same group, because a group repeats its request if the answer was
        // lost.
        let is_free = group.cluster().is_none_or(|cluster| cluster == admission.cluster);
        let key = ClusterKey::from_text(&admission.key);
        let Some(key) = key.filter(|_| is_ours && is_free && admission.id == group.id) else {
            let error = TrustError::NotStandingBy;
            self.core.refusals.refused(remote, &error);
            return Err(error);
        };
        if group.tls.members().is_some() {
            // The member already has a certificate of its group, so it trusts only the certificate authorities in the
            // store. Ignore those in this request.
            return Ok(());
        }
        admission.check_clock().map_err(TrustError::Clocks)?;
        if group.cluster().is_none() {
            group.enter(admission.cluster, key).map_err(failed)?;
            tracing::info!(cluster = %admission.cluster, "added to a group");
        }
        group.trust(&admission.authorities).map_err(failed)
    }
}
