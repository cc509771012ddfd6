//! Checks a change against the group's tokens and roles, not against one member's copy of them.
//!
//! A member that the leader cannot reach has a stale copy of the tokens and roles, but can still forward writes. So
//! each transaction has a condition: the client's token and role must still be as in that copy. The condition is
//! evaluated in log order, when the transaction is applied. So nothing is written after a revocation, and a write needs
//! no extra round trip.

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

/// How long after the leader's last message a member still authorizes writes from its cached tokens. If the election
/// timeout is longer, that applies instead.
const TRUSTED_FOR: Duration = Duration::from_secs(5);
/// How long a write waits for a leader when none was heard recently, and the polling interval of that wait.
const LEADER_WAIT: Duration = Duration::from_secs(5);
const LEADER_POLL: Duration = Duration::from_millis(25);
/// If a client's role was just changed, its write waits this long for this member's cache to receive the new role.
const COPIED_WITHIN: Duration = Duration::from_secs(1);

/// Why a request that was admitted was stopped before it changed anything.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum ClearanceError {
    /// The token is not valid any more.
    #[error(transparent)]
    Login(#[from] LoginError),
    /// The client's role no longer allows the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The client's role has changed since the request was checked against it.
    #[error(
        "the role {0} has changed since this member checked the request; nothing was changed: send it again, \
         or to another member"
    )]
    #[message("access-role-changed-since-member-checked", name)]
    RoleChanged(String),
    /// This member has not heard from a leader recently, so its cached tokens may be stale.
    #[error(
        "this member has heard no leader for more than {0} s, so it cannot tell whether the token is still \
         valid; nothing was changed: try another member"
    )]
    #[message("access-member-heard-no-leader-more", number)]
    NoLeader(u64),
    /// This member has no leader, because the upgrade of its group is unfinished.
    #[error(transparent)]
    Store(StoreError),
}

/// The authorization of one request, based on this member's cached tokens and roles. The request's writes succeed only
/// if that authorization is still valid in the store.
pub struct Clearance {
    access: Arc<Access>,
    scope: Scope,
    verb: Verb,
    status: Mutex<Status>,
}

enum Status {
    /// The request is authorized for this identity, and has not written to the store yet.
    Granted(Identity),
    /// The request has used its authorization for a first write. Its further writes are not checked, so that a revoked
    /// token cannot leave it half done.
    Used,
    Lost(ClearanceError),
}

impl Clearance {
    /// Creates the check that makes a request's writes conditional on its client's token and role. Returns `None` if
    /// the client's rights come from this member's configuration and not from the store.
    pub fn new(access: &Arc<Access>, who: &Identity, scope: Scope, verb: Verb) -> Option<Self> {
        matches!(who.kind(), IdentityKind::Token | IdentityKind::Certificate).then(|| Self {
            access: Arc::clone(access),
            scope,
            verb,
            status: Mutex::new(Status::Granted(who.clone())),
        })
    }

    /// Waits until this member is the leader, or has heard from a leader recently.
    ///
    /// # Errors
    /// [`ClearanceError::NoLeader`], after waiting as long as any write waits for an election.
    /// [`ClearanceError::Store`] at once, if an unfinished upgrade is the reason.
    pub async fn wait_for_leader(&self) -> Result<(), ClearanceError> {
        let member = &self.access.member;
        let (_, (_, election_ms)) = member.timing();
        let trusted = TRUSTED_FOR.max(Duration::from_millis(election_ms));
        let began = Instant::now();
        while !member.leadership().borrow().is_self && !member.hears_leader(trusted) {
            if let Some(error) = member.unfinished_upgrade() {
                return Err(ClearanceError::Store(error));
            }
            if began.elapsed() > LEADER_WAIT {
                return Err(ClearanceError::NoLeader(trusted.as_secs()));
            }
            sleep(LEADER_POLL).await;
        }
        Ok(())
    }

    /// Why the client is no longer authorized, if a transaction of the request was refused because its token or role
    /// had changed.
    pub fn lost(&self) -> Option<ClearanceError> {
        match &*self.status.lock() {
            Status::Lost(error) => Some(error.clone()),
            _ => None,
        }
    }

    /// Commits a transaction on the condition that the client's token and role are unchanged. An empty transaction only
    /// checks that condition.
    ///
    /// # Errors
    /// The store's error. If a condition of the transaction failed, [`Clearance::lost`] tells whether the cause is that
    /// the client has lost its right.
    pub async fn commit(&self, mut txn: Txn, next: Committer<'_>) -> Result<Revision, StoreError> {
        let who = match &*self.status.lock() {
            Status::Granted(who) => Some(who.clone()),
            Status::Used => None,
            // The request has already been refused as no longer authorized. This write comes from a task that outlived
            // the request, so refuse it too.
            Status::Lost(_) => return Err(StoreError::ShuttingDown),
        };
        let Some(mut who) = who else {
            return next.commit(Arc::new(txn)).await;
        };
        // A transaction reports only its first failed condition. Put the conditions on the client's token and role
        // first, so that the request's own conditions cannot hide a loss of authorization.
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

    /// Reloads the client's role as of `revision`, after the role has changed during a request. Fails unless the new
    /// role still has all rules of the old one.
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
        // The client's role was edited during the request. Continue only if the role still has every rule that it had
        // before, because only the handler knows which of those rules the request needs.
        let mut rules = who.role().rules.iter();
        let has_them_all = rules.all(|rule| now.role().rules.contains(rule));
        match has_them_all && now.role_since > who.role_since {
            true => Ok(now),
            false => Err(changed()),
        }
    }
}

/// The transaction conditions that require the client's token to be unchanged, and its role too unless that is built
/// in.
fn guards(who: &Identity) -> impl Iterator<Item = Guard> {
    let guard = |prefix: &str, name: &str, expected| Guard {
        space: Space::System,
        key: [prefix, name].concat().into(),
        expected,
    };
    let role = who.role_since.map(|it| guard(ROLES, who.role_name(), it));
    std::iter::once(guard(TOKENS, who.name(), who.since)).chain(role)
}
