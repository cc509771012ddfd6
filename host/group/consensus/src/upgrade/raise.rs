//! Raises the group's feature level once every member supports a higher one.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_store::{MemberId, Revision, Space};
use portolan_types::{Message, message};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

use crate::directory::Group;
use crate::documents::guarded_put;
use crate::error::{Error, StartError};
use crate::member::{Member, SILENCE, WeakMember};
use crate::upgrade::features::{FeatureLevel, KEY};

/// How often a member checks whether the group's feature level can be raised. `INTERVAL` applies while this member
/// supports a higher level than the group uses, and `RARELY` otherwise.
const INTERVAL: Duration = Duration::from_secs(1);
const RARELY: Duration = Duration::from_secs(60);
/// How long another member may take to report its feature level.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);

type Check = Box<dyn Fn() -> AbortOnDropHandle<Option<Message>> + Send + Sync>;

/// The check with which another crate can keep the group at the previous release's level.
pub(super) struct LevelCheck {
    /// [`crate::Options::awaits_level_check`].
    is_awaited: bool,
    check: OnceLock<Check>,
    /// What kept the level from rising at the leader's last try.
    objection: Mutex<Option<Message>>,
}

impl LevelCheck {
    pub(super) fn new(is_awaited: bool) -> Self {
        Self { is_awaited, check: OnceLock::new(), objection: Mutex::default() }
    }

    pub(super) fn objection(&self) -> Option<Message> {
        self.objection.lock().clone()
    }

    fn exists(&self) -> bool {
        self.is_awaited || self.check.get().is_some()
    }

    /// Whether the level may rise. It may not if the check is still awaited, or has panicked.
    async fn agrees(&self) -> bool {
        let Some(check) = self.check.get() else { return !self.is_awaited };
        let Ok(objection) = check().await else { return false };
        let agrees = objection.is_none();
        let before = std::mem::replace(&mut *self.objection.lock(), objection.clone());
        if let Some(reason) = objection.filter(|it| before.as_ref() != Some(it)) {
            tracing::warn!(%reason, "the group stays at the previous release's feature level");
        }
        agrees
    }
}

impl Member {
    /// Registers a check that can keep the group at the previous release's feature level, so that the operator can go
    /// back to that release. It returns the reason, or `None` if it has no objection. Only the first call has an effect.
    ///
    /// The leader runs `check` right before it raises the level, with all committed entries applied, and again every
    /// second while the check objects. `check` runs on the runtime that registers it. It cannot keep an older group from
    /// reaching the previous release's level, and a new group does not ask it. Set
    /// [`Options::awaits_level_check`](crate::Options::awaits_level_check), or the level may rise before this call.
    pub fn check_before_raising_level<F>(&self, check: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = Option<Message>> + Send + 'static,
    {
        let runtime = Handle::current();
        let check: Check = Box::new(move || AbortOnDropHandle::new(runtime.spawn(check())));
        let _ = self.0.upgrade.check.check.set(check);
    }

    /// The feature level in the store, and the revision of its document.
    fn stored_level(&self) -> (u32, Revision) {
        self.raised_level().map_or((1, Revision::ZERO), |it| (it.document.level, it.modified))
    }
}

/// The highest feature level that every member supports, and the member that holds it there. The error lists the members
/// that do not answer or are refused. A member that is down counts, because it may come back with its old release.
async fn common_level(member: &Member) -> Result<(u32, MemberId), Vec<MemberId>> {
    let links = member.core().links();
    let replies = join_all(links.iter().map(|(_, link)| link.hello(ANSWERS_WITHIN))).await;
    let (mut level, mut absent) = ((member.versions().features, member.id()), Vec::new());
    for ((id, _), reply) in links.iter().zip(replies) {
        match reply {
            Ok(reply) => level = level.min((reply.versions.features, *id)),
            Err(_) => absent.push(*id),
        }
    }
    if absent.is_empty() { Ok(level) } else { Err(absent) }
}

/// Raises the level towards `common` as the leader. An older member that is added at the same moment stops when it
/// learns of the new level.
async fn raise(member: &Member, common: u32) -> Result<(), Error> {
    let (check, present) = (&member.0.upgrade.check, member.feature_level().level);
    let level = if common <= present || !check.exists() {
        common
    } else if !member.writes_group_level() {
        member.versions().oldest_level()
    } else {
        member.catch_up_at_any_level().await?;
        if !check.agrees().await {
            return Ok(());
        }
        // The check may have taken long enough for a member to go back to its old release.
        common_level(member).await.map_or(present, |(now, _)| now.min(common))
    };
    let (stored, revision) = member.stored_level();
    if level <= stored {
        return Ok(());
    }
    let raised = FeatureLevel::new(level, member.versions());
    member.write(Arc::new(guarded_put(KEY, revision, &raised))).await?;
    tracing::info!(
        level,
        release = raised.release,
        "every member has this feature level now; older releases cannot join any more"
    );
    Ok(())
}

/// Asks the other members for their levels, if this member leads or its gate is not open, and acts on the answers.
async fn round(member: &Member, leads: bool) -> Result<(), Error> {
    if !leads && member.writes_group_level() {
        return Ok(());
    }
    if !leads && member.hears_leader(SILENCE) {
        // A member that lags, such as a new one, may only not know yet that the level has risen.
        member.catch_up_at_any_level().await?;
    }
    let common = common_level(member).await;
    member.set_gate(common.as_ref().err().map_or(&[], Vec::as_slice));
    *member.0.upgrade.check.objection.lock() = match common {
        Ok((common, _)) if leads && common > member.stored_level().0 => {
            return raise(member, common).await;
        }
        Ok((common, id)) => (common < member.versions().features)
            .then(|| message!("group-member-is-not-upgraded", "member {id} is not upgraded yet")),
        Err(absent) => absent.first().map(|id| {
            message!(
                "group-member-may-be-old",
                "member {id} does not answer, and may not be upgraded yet"
            )
        }),
    };
    Ok(())
}

/// Keeps track of the group's feature level, and raises it while this member leads.
pub(crate) async fn follow(member: WeakMember) {
    while let Some(member) = member.running() {
        let mut level = member.watch(Space::System, KEY, Revision::LATEST);
        let group = &member.core().group;
        if let Some(raised) = member.raised_level() {
            if let Err(error) = raised.document.check(&group.versions, group.dir.path()) {
                member.lifecycle().fail(error.to_string());
                return;
            }
            if let Err(error) = remember(group, raised.document) {
                tracing::warn!(%error, "cannot record the group's feature level");
            }
        }
        if member.writes_group_level() {
            member.set_gate(&[]);
        }
        let is_ahead = member.versions().features > member.stored_level().0;
        let mut leadership = member.leadership();
        let leads = leadership.borrow_and_update().is_self;
        if !is_ahead || !leads {
            member.0.upgrade.check.objection.lock().take();
        }
        if is_ahead {
            tokio::select! {
                biased;
                () = member.core().stop.cancelled() => return,
                done = round(&member, leads) => if let Err(error) = done {
                    tracing::debug!(%error, "cannot raise the feature level yet");
                },
                _ = level.changed(), if !leads => continue,
                Ok(()) = leadership.changed() => continue,
            }
        }
        drop(member);
        let pause = if is_ahead { INTERVAL } else { RARELY };
        tokio::select! {
            _ = tokio::time::timeout(pause, level.changed()) => {}
            // Requests may be waiting for the raise, so a new leader begins at once.
            Ok(()) = leadership.changed(), if is_ahead => {}
        }
    }
}

/// Writes the group's feature level into `member.json`, where an older daemon finds it before any data that it cannot
/// read.
fn remember(group: &Group, level: FeatureLevel) -> Result<(), StartError> {
    let known = group.file().features.map_or(1, |known| known.level);
    match level.level > known {
        true => group.update(|file| file.features = Some(level)),
        false => Ok(()),
    }
}
