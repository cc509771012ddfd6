//! The invited daemon's side of joining a group.

use std::time::Duration;

use portolan_seal::ClusterKey;
use portolan_store::Incarnation;
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use super::https::{PostError, post};
use super::{Admission, Application, Invitation, JOIN_PATH, Secret};
use crate::certificates::files::{read, write};
use crate::directory::{DataDir, Group, MemberFile};
use crate::error::StartError;
use crate::options::Options;

/// The pause before the group is asked again.
const RETRY: Duration = Duration::from_secs(1);
/// While the group does not answer, a warning is logged once in this many attempts.
const REMIND_EVERY: u32 = 10;
/// How many attempts to join may meet a certificate authority other than the invitation's. After that, the invitation
/// is assumed to be for another group. One attempt is not enough: during a rotation, members take a moment to present
/// the new authority.
const UNTRUSTED_ROUNDS: u32 = 5;

/// The state that a joining daemon saves, so that the group recognises it after a crash or a lost answer.
#[derive(Serialize, Deserialize)]
struct JoinAttempt {
    incarnation: Incarnation,
    joiner: Secret,
}

impl JoinAttempt {
    /// Loads the join attempt saved in this directory, or begins a new one.
    fn resume(dir: &DataDir) -> Result<Self, StartError> {
        let path = dir.joining();
        let known = read(&path)?.and_then(|text| serde_json::from_slice(&text).ok());
        if let Some(attempt) = known {
            return Ok(attempt);
        }
        let attempt = Self { incarnation: Incarnation::random(), joiner: Secret::random() };
        let json = serde_json::to_vec(&attempt)
            .map_err(|error| StartError::io("write", &path)(error.into()))?;
        write(&path, &json, 0o600)?;
        Ok(attempt)
    }
}

/// Asks the group that issued the invitation to accept this member, and retries until the group answers.
pub(crate) async fn join(
    dir: DataDir,
    options: &Options,
    invitation: &Invitation,
) -> Result<Group, StartError> {
    let attempt = JoinAttempt::resume(&dir)?;
    let application = Application {
        secret: invitation.secret.clone(),
        joiner: attempt.joiner.clone(),
        id: options.id,
        address: options.advertise.clone(),
        incarnation: attempt.incarnation,
    };
    let mut untrusted_rounds = 0;
    for round in 0u32.. {
        let mut untrusted = None;
        for addr in &invitation.addresses {
            let answer = post::<_, Admission>(addr, invitation.authority, JOIN_PATH, &application);
            let error = match answer.await {
                Ok(admission) => {
                    return enter(dir, options, attempt.incarnation, invitation, admission);
                }
                Err(error) => error,
            };
            match error {
                PostError::Refused { status, message } if is_final(status) => {
                    return Err(StartError::NotInvited {
                        addr: addr.clone(),
                        reason: Message::verbatim(message),
                    });
                }
                PostError::Untrusted(reason) => {
                    untrusted = Some(StartError::OtherAuthority {
                        addr: addr.clone(),
                        reason: Message::verbatim(reason),
                    });
                }
                PostError::Clocks(reason) => {
                    let reason = message!(
                        "group-member-not-trusted-because",
                        "the member at {addr} is not trusted, because {reason}"
                    );
                    untrusted = Some(StartError::Certificates { reason });
                }
                error if round % REMIND_EVERY == 0 => {
                    tracing::warn!(%addr, %error, "waiting for the group to answer");
                }
                _ => {}
            }
        }
        if let Some(error) = untrusted {
            untrusted_rounds += 1;
            if untrusted_rounds == UNTRUSTED_ROUNDS {
                return Err(error);
            }
        }
        tokio::time::sleep(RETRY).await;
    }
    Err(StartError::Options("the invitation has no address".into()))
}

/// Whether the same request would be refused again.
fn is_final(status: u16) -> bool {
    (400..500).contains(&status) && ![408, 429].contains(&status)
}

/// Saves the group's id, key and certificates in the data directory of a member that was just admitted. `member.json`
/// is written last, because it makes the directory that of a member.
fn enter(
    dir: DataDir,
    options: &Options,
    incarnation: Incarnation,
    invitation: &Invitation,
    admission: Admission,
) -> Result<Group, StartError> {
    // Refuse to join if this machine's clock differs too much from the group's. The data directory keeps the record of
    // this attempt, so the next start can retry with the same invitation.
    let clocks = admission.check_clock();
    clocks.map_err(|reason| StartError::Certificates { reason })?;
    let key = ClusterKey::from_text(&admission.key)
        .ok_or_else(|| StartError::Raft("the group handed out a key of a wrong length".into()))?;
    let mut file = MemberFile::new(admission.id, incarnation, Some(admission.cluster));
    file.joining = invitation.addresses.clone();
    file.learner = admission.learner;
    let group = Group::new(dir, options, file, Some(key));
    group.trust(&admission.authorities)?;
    group.persist()?;
    // Ignore a failure to remove the file of the join attempt: it does no harm, because the member has already joined.
    let _ = std::fs::remove_file(group.dir.joining());
    tracing::info!(
        id = admission.id, cluster = %admission.cluster,
        "accepted by the group with an invitation"
    );
    Ok(group)
}
