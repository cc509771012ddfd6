//! Checks a change against the group's tokens and roles, not against one member's copy of them.
//!
//! The copy of a member that the leader cannot reach is old, while the member can still forward. So each transaction
//! of a request gets guards on the documents of its token and of its role, at the revisions that the copy shows. They
//! are evaluated where the transaction is applied, in the order of the log: nothing is written after the revocation,
//! and a write needs no further message.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::{Committer, Error as StoreError, Guard, Revision, Space, Txn};
use portolan_types::{ToMessage, now_ms};
use tokio::time::{Instant, sleep, timeout};

use crate::access::Access;
use crate::cache::{ROLES, TOKENS};
use crate::decide::Target;
use crate::error::LoginError;
use crate::identity::{Identity, IdentityKind, Refusal};
use crate::scope::{Scope, Verb};

/// How long after the leader's last message a member trusts its copy for changes, unless its election timeout is
/// longer.
const TRUSTED_FOR: Duration = Duration::from_secs(5);
/// How long a change then waits for a leader, and how often it looks.
const LEADER_WAIT: Duration = Duration::from_secs(5);
const LEADER_POLL: Duration = Duration::from_millis(25);
/// How long a change waits for this member's copy of a role that was just replaced.
const COPIED_WITHIN: Duration = Duration::from_secs(1);

/// Why a request that was let in has changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum ClearanceError {
    /// The token is not valid any more.
    #[error(transparent)]
    Login(#[from] LoginError),
    /// The role does not allow it any more.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The role is another than the one that the request was checked against.
    #[error(
        "the role {0} has changed since this member checked the request; nothing was changed: send it again, \
         or to another member"
    )]
    #[message("access-role-changed-since-member-checked", name)]
    RoleChanged(String),
    /// This member's copy of the tokens may be old.
    #[error(
        "this member has heard no leader for more than {0} s, so it cannot tell whether the token is still \
         valid; nothing was changed: try another member"
    )]
    #[message("access-member-heard-no-leader-more", number)]
    NoLeader(u64),
}

/// The right of one request, as this member's copy has granted it.
pub struct Clearance {
    access: Arc<Access>,
    scope: Scope,
    verb: Verb,
    status: Mutex<Status>,
}

enum Status {
    /// Nothing is written yet.
    Granted(Identity),
    /// The request has begun to take effect while its right held. It is not left half done.
    Used,
    Lost(ClearanceError),
}

impl Clearance {
    /// None for a client whose right is in this member's configuration, and not in the store.
    pub fn new(access: &Arc<Access>, who: &Identity, scope: Scope, verb: Verb) -> Option<Self> {
        matches!(who.kind(), IdentityKind::Token | IdentityKind::Certificate).then(|| Self {
            access: Arc::clone(access),
            scope,
            verb,
            status: Mutex::new(Status::Granted(who.clone())),
        })
    }

    /// Returns when this member leads, or has heard a leader lately.
    ///
    /// # Errors
    /// [`ClearanceError::NoLeader`], after waiting as long as any write waits for an election.
    pub async fn wait_for_leader(&self) -> Result<(), ClearanceError> {
        let member = &self.access.member;
        let (_, (_, election_ms)) = member.timing();
        let trusted = TRUSTED_FOR.max(Duration::from_millis(election_ms));
        let began = Instant::now();
        while !member.leadership().borrow().is_self && !member.hears_leader(trusted) {
            if began.elapsed() > LEADER_WAIT {
                return Err(ClearanceError::NoLeader(trusted.as_secs()));
            }
            sleep(LEADER_POLL).await;
        }
        Ok(())
    }

    /// Why the group has refused the request's transaction, if it has.
    pub fn lost(&self) -> Option<ClearanceError> {
        match &*self.status.lock() {
            Status::Lost(error) => Some(error.clone()),
            _ => None,
        }
    }

    /// Commits a transaction if the token and the role are still the same. One without changes only checks that.
    ///
    /// # Errors
    /// The store's. After a guard has failed, [`Clearance::lost`] tells whether it was one of these.
    pub async fn commit(&self, mut txn: Txn, next: Committer<'_>) -> Result<Revision, StoreError> {
        let who = match &*self.status.lock() {
            Status::Granted(who) => Some(who.clone()),
            Status::Used => None,
            // The request has its answer; this is work that it has left behind.
            Status::Lost(_) => return Err(StoreError::ShuttingDown),
        };
        let Some(mut who) = who else {
            return next.commit(Arc::new(txn)).await;
        };
        // First, because only the first guard that fails is reported.
        let own = txn.guards.len();
        txn.guards.splice(..0, guards(&who));
        let added = txn.guards.len() - own;
        let mut txn = Arc::new(txn);
        loop {
            let committed = next.commit(Arc::clone(&txn)).await;
            let Err(StoreError::GuardFailed { space, key, expected, actual }) = &committed else {
                if committed.is_ok() && !txn.ops.is_empty() {
                    *self.status.lock() = Status::Used;
                }
                return committed;
            };
            let has_failed =
                |it: &Guard| (it.space, &it.key, it.expected) == (*space, key, *expected);
            let renewed = match txn.guards[..added].iter().position(has_failed) {
                None => return committed,
                Some(0) => Err(LoginError::Unknown.into()),
                Some(_) => self.renew(&who, *actual).await,
            };
            match renewed {
                Ok(now) => who = now,
                Err(error) => {
                    *self.status.lock() = Status::Lost(error);
                    return committed;
                }
            }
            *self.status.lock() = Status::Granted(who.clone());
            Arc::make_mut(&mut txn).guards.splice(..added, guards(&who));
        }
    }

    /// The client with its role as of `revision`, if that still allows all that it did.
    async fn renew(&self, who: &Identity, revision: Revision) -> Result<Identity, ClearanceError> {
        let changed = || ClearanceError::RoleChanged(who.role_name().to_owned());
        let mut caches = self.access.cache.subscribe();
        let copied = caches.wait_for(|cache| cache.revision >= revision);
        let cache = match timeout(COPIED_WITHIN, copied).await {
            Ok(Ok(cache)) => Arc::clone(&cache),
            _ => return Err(changed()),
        };
        let known = cache.by_name(who.name());
        let known = known.filter(|known| known.modified == who.since);
        let now = cache.admit(known.ok_or(LoginError::Unknown)?, now_ms())?;
        now.may(self.scope, self.verb, Target::Unread)?;
        // Only the handler knows which keys or zones the request is about.
        let mut rules = who.role().rules.iter();
        let has_them_all = rules.all(|rule| now.role().rules.contains(rule));
        match has_them_all && now.role_since > who.role_since {
            true => Ok(now),
            false => Err(changed()),
        }
    }
}

/// The guard of the token and, unless every group has its role, that of the role.
fn guards(who: &Identity) -> impl Iterator<Item = Guard> {
    let guard = |prefix: &str, name: &str, expected| Guard {
        space: Space::System,
        key: [prefix, name].concat().into(),
        expected,
    };
    let role = who.role_since.map(|it| guard(ROLES, who.role_name(), it));
    std::iter::once(guard(TOKENS, who.name(), who.since)).chain(role)
}
