//! Reports problems with this member's automatic backups.

use std::convert::Infallible;

use portolan_backup::Backups;
use portolan_types::{MemberId, Trouble, TroubleKind, message};

use crate::conditions::{ConditionSource, Conditions};

/// Reports failed automatic backups. The `View` is the time of the newest backup, in milliseconds since 1970.
impl ConditionSource for Backups {
    const SUBJECT: &'static str = "backups";
    type View = Option<u64>;
    type Error = Infallible;

    async fn conditions(&self, member: MemberId) -> Result<(Self::View, Conditions), Self::Error> {
        let failure = self.failure().map(|failure| {
            let reason = failure.reason;
            let text = message!(
                "status-member-cannot-write-automatic-backup",
                "member {member} cannot write its automatic backup: {reason}"
            );
            Trouble::new(TroubleKind::BackupFailed, member, text).since(failure.since_ms)
        });
        Ok((self.last_ms(), failure.into_iter().collect()))
    }
}
