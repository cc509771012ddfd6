//! Joining a group, and rebuilding a lost state from its members.

use std::time::Duration;

use portolan_seal::ClusterKey;
use portolan_store::raft::LogId;
use portolan_store::{Assembler, Image, Incarnation};

use crate::directory::{DataDir, Group, MemberFile};
use crate::error::{Error, StartError};
use crate::member::{Member, WeakMember};
use crate::options::Options;
use crate::peers::{Forward, Join, Link, LinkError, PullSnapshot};
use crate::upgrade::Versions;

type PullError = Box<dyn std::error::Error + Send + Sync>;

/// The timeout of one request to one address.
const ASK_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before this member repeats its request to join the group.
const RETRY: Duration = Duration::from_secs(1);
/// While the group does not answer, a warning is logged once in this many attempts.
const REMIND_EVERY: u32 = 10;
/// The timeout of a request to become a voter. It is long because a new voter must catch up first.
const VOTER_TIMEOUT: Duration = Duration::from_secs(65);

/// Asks the group at one of `addresses` to accept this member, until one answers. Founding and joining
/// members may be started in any order.
///
/// The group's key is sent in plaintext, so this way of joining is only for loopback and for `insecure` members. All
/// others need an invitation ([`crate::membership::invitation`]).
pub(crate) async fn ask_to_join(
    dir: DataDir,
    options: &Options,
    versions: &Versions,
    addresses: &[String],
) -> Result<Group, StartError> {
    // A member that is reached over TLS needs a certificate, which only an invitation provides.
    let is_certified = !options.tls.is_clear(&options.advertise);
    let needs_invitation = |addr: &&String| is_certified || !options.tls.is_clear(addr);
    if let Some(addr) = addresses.iter().find(needs_invitation) {
        return Err(StartError::InvitationNeeded { addr: addr.clone() });
    }
    let join = Join {
        id: options.id,
        addr: options.advertise.clone(),
        incarnation: Incarnation::random(),
    };
    for attempt in 0u32.. {
        for addr in addresses {
            let link = Link::to(addr).running(versions);
            let answer = link.call(&join, ASK_TIMEOUT).await;
            if let Some(reason) = link.refusal() {
                return Err(StartError::NotInvited { addr: addr.clone(), reason });
            }
            match answer {
                Ok(reply) => {
                    let key = ClusterKey::from_bytes(&reply.key).ok_or_else(|| {
                        StartError::Raft(format!("{addr} handed out a key of a wrong length"))
                    })?;
                    let mut file = MemberFile::new(reply.id, join.incarnation, Some(reply.cluster));
                    file.joining = addresses.to_vec();
                    let group = Group::new(dir, options, file, Some(key));
                    group.persist()?;
                    tracing::info!(id = reply.id, cluster = %reply.cluster, %addr, "accepted by the group");
                    return Ok(group);
                }
                // The group is still being founded, or has no majority at the moment, so try again.
                Err(LinkError::Remote(
                    Error::NotInitialised { .. }
                    | Error::NoLeader { .. }
                    | Error::UnknownOutcome { .. }
                    | Error::ShuttingDown,
                )) => {}
                Err(LinkError::Remote(reason)) => {
                    return Err(StartError::Refused { addr: addr.clone(), reason });
                }
                Err(error) if attempt % REMIND_EVERY == 0 => {
                    tracing::warn!(%error, "waiting for the group to answer");
                }
                Err(_) => {}
            }
        }
        tokio::time::sleep(RETRY).await;
    }
    Err(StartError::Options("--join needs at least one address".into()))
}

/// Keeps asking the leader to make this member a voter until that has happened. A member that was invited as a learner
/// asks to become a learner instead.
pub(crate) async fn take_role(member: WeakMember) {
    for attempt in 0u32.. {
        let Some(member) = member.upgrade() else {
            return;
        };
        let group = member.core().group.clone();
        let (id, addr) = (group.id, group.advertise.clone());
        let (role, has_role, request) = match group.file().learner {
            true => {
                ("learner", member.core().store.has_member(id), Forward::AddLearner { id, addr })
            }
            false => ("voter", member.voters().contains(&id), Forward::AddVoter { id, addr }),
        };
        if has_role {
            tracing::info!(role, "this member has joined the group");
            if let Err(error) = group.update(|file| file.joining.clear()) {
                tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot record that this member has joined"
                );
            }
            return;
        }
        let result = tokio::select! {
            result = ask_for_role(&member, &group, request) => result,
            () = member.core().stop.cancelled() => return,
        };
        match result {
            // This daemon's release is too old for the group, so stop the member. After an upgrade, it continues
            // joining from this point.
            Err(LinkError::Remote(error @ Error::TooOld { .. })) => {
                return member.lifecycle().fail(error.to_string());
            }
            Err(reason) if attempt % REMIND_EVERY == 0 => {
                tracing::warn!(%reason, "not added to the group yet; asking again");
            }
            _ => {}
        }
        // Drop `group` and `member` before sleeping, because they keep the data directory locked.
        drop((group, member));
        tokio::time::sleep(RETRY).await;
    }
}

async fn ask_for_role(member: &Member, group: &Group, request: Forward) -> Result<(), LinkError> {
    if member.core().leadership.borrow().leader.is_some() {
        let submitted = member.submit(request).await;
        return submitted.map(drop).map_err(LinkError::Remote);
    }
    // No leader has contacted this member yet, so send the request through one of the addresses that it was started
    // with.
    let mut reason =
        LinkError::NotSent { addr: "the group".into(), reason: "no address to ask".into() };
    for addr in group.file().joining {
        let link = Link::to(addr).from(group);
        match link.call(&request, VOTER_TIMEOUT).await {
            Ok(_) => return Ok(()),
            Err(error) => reason = error,
        }
    }
    Err(reason)
}

/// Fetches a copy of the store from any member that has applied the Raft log up to `purged`. This is for a member that
/// has lost its checkpoint and whose log no longer has the first entries. The copy contains only committed entries, so
/// installing it does not take back anything that this member has acknowledged in Raft.
pub(crate) async fn pull_state(group: &Group, purged: LogId) -> Result<Image, String> {
    let mut reason = String::from("no other member is known");
    for (id, addr) in &group.peers() {
        let link = Link::to(addr).from(group).expecting(*id, None);
        match pull_from(&link, purged).await {
            Ok(image) => {
                tracing::info!(
                    from = id,
                    rows = image.0.rows(),
                    "rebuilt the state from another member"
                );
                return Ok(image);
            }
            Err(error) => reason = format!("member {id}: {error}"),
        }
    }
    Err(reason)
}

async fn pull_from(link: &Link, purged: LogId) -> Result<Image, PullError> {
    let mut assembler = Assembler::default();
    let mut restart = true;
    loop {
        let pulled = link.call(&PullSnapshot { restart }, ASK_TIMEOUT).await?;
        restart = false;
        let applied = pulled.meta.last_log_id;
        if applied < Some(purged) {
            return Err("it is behind this member's log".into());
        }
        match pulled.chunk {
            Some(chunk) => assembler.push(chunk)?,
            None => return Ok(assembler.finish(&pulled.meta)?),
        }
    }
}
