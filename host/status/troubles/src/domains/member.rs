//! Troubles of the local member: its identity, certificate, disk and workers.

use std::convert::Infallible;

use portolan_consensus::Member;
use portolan_types::{MemberId, Message, ToMessage as _, Trouble, TroubleKind, message, now_ms};

use super::{certificate, store, workers};
use crate::conditions::{ConditionSource, Conditions};

/// Reports the problems of the local member. Along with them, it returns why the member is not ready to serve requests,
/// or `None` if it is ready.
impl ConditionSource for Member {
    const SUBJECT: &'static str = "the disk and the workers of this member";
    type View = Option<Message>;
    type Error = Infallible;

    async fn conditions(&self, id: MemberId) -> Result<(Self::View, Conditions), Self::Error> {
        let not_ready = self.lifecycle().ready().await.err();
        let not_ready = not_ready.map(|reason| reason.to_message());
        let mix_ups = self.lifecycle().conflicts().into_iter();
        let mix_ups = mix_ups.map(|text| Trouble::new(TroubleKind::MemberMixUp, id, text));
        let disk = self.lifecycle().disk_trouble();
        let disk = disk.map(|it| {
            Trouble::new(
                TroubleKind::Disk,
                id,
                message!("status-member-id-it", "member {id}: {it}"),
            )
        });
        let disk = disk.or_else(|| store::disk(id, self.lifecycle().disk_room(), self.quota()));
        // While the member is not ready, its workers fail for that same reason, so do not report them separately.
        let failing = match &not_ready {
            None => workers::failing(id, &self.workers(), now_ms()),
            Some(_) => Vec::new(),
        };
        let skew = self.clock_skew().map(|text| Trouble::new(TroubleKind::ClockSkew, id, text));
        let troubles =
            mix_ups.chain(skew).chain(certificate::trouble(self)).chain(disk).chain(failing);
        Ok((not_ready, troubles.collect()))
    }
}
