//! Asks all members whether they can serve the signed zones with the currently stored keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Consistency;
use portolan_dns::ZoneName;
use portolan_dnssec::Signer;
use portolan_types::{MemberId, Message, message};
use serde::{Deserialize, Serialize};

use super::orders::{ZoneSigning, signed_zones};

const TOPIC: &str = "nameserver/signing";
/// How long to wait for a member's report: enough for two round trips to another city.
const WITHIN: Duration = Duration::from_secs(3);

/// A member's report on its ability to serve signed zones. It is made after the member has applied everything that was
/// committed before the request.
#[derive(Debug, Default, Serialize, Deserialize)]
struct MemberReport {
    /// Whether the member's configuration names secondary name servers.
    has_secondaries: bool,
    /// The zones whose keys the member cannot decrypt.
    locked: BTreeSet<ZoneName>,
}

/// The report of each member; `None` for a member that does not respond.
pub(super) struct MemberReports(Vec<(MemberId, Option<MemberReport>)>);

impl MemberReports {
    pub(super) fn silent(&self) -> Vec<MemberId> {
        let silent = self.0.iter().filter(|(_, report)| report.is_none());
        silent.map(|(id, _)| *id).collect()
    }

    /// The problems that keep members from serving a zone with signatures.
    pub(super) fn faults(&self, zone: &ZoneName) -> Vec<Message> {
        let mut faults = Vec::new();
        for (id, report) in &self.0 {
            let Some(report) = report else { continue };
            if report.has_secondaries {
                faults.push(message!("local-member-secondaries-cannot-serve-dnssec", "member {id} has secondaries, which cannot serve {zone} with DNSSEC and get no transfer of a \
                     signed zone: remove `dns.transfer` and `dns.notify` from its configuration"));
            }
            if report.locked.contains(zone) {
                faults.push(message!("local-cluster-key-member-not-open", "the cluster key of member {id} does not open the keys of {zone}, so validating resolvers get \
                     SERVFAIL there: see `portolan key`"));
            }
        }
        faults
    }
}

impl ZoneSigning {
    pub(super) fn answer_members(self: &Arc<Self>) {
        let this = Arc::downgrade(self);
        self.member.on_ask(TOPIC, move |_| {
            let this = this.upgrade();
            async move {
                let report = match this {
                    Some(this) => this.own_report().await,
                    None => None,
                };
                portolan_types::messages::json::answer(&report)
            }
        });
    }

    pub(super) async fn ask_members(&self) -> MemberReports {
        let ask = |id| async move {
            if id == self.member.id() {
                return self.own_report().await;
            }
            let answer = self.member.ask(id, TOPIC, Vec::new(), WITHIN).await.ok()?;
            serde_json::from_slice(&answer).ok()?
        };
        let ids = Vec::from_iter(self.member.addresses().into_keys());
        let reports = join_all(ids.iter().copied().map(ask)).await;
        MemberReports(ids.into_iter().zip(reports).collect())
    }

    async fn own_report(&self) -> Option<MemberReport> {
        if !self.answers_queries {
            return Some(MemberReport::default());
        }
        let zones = signed_zones(&self.member, Consistency::Linearizable).await.ok()?;
        let cluster = self.member.cluster_key()?;
        let locked = zones
            .into_iter()
            .filter(|(zone, keys)| Signer::open(&keys.document, zone, &cluster).is_none());
        Some(MemberReport {
            has_secondaries: self.has_secondaries,
            locked: locked.map(|(zone, _)| zone).collect(),
        })
    }
}
