//! Records leader changes, members that join or leave, and members that stop answering.

use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_consensus::MemberId;
use portolan_steering_store::SteeringSnapshot;
use portolan_timeline::{Entry, EntryKind, Fault, Ledger, StepKind};
use portolan_types::TroubleKind::MemberSilent;
use portolan_types::{Trouble, message};

use super::QUORUM_MS;
use super::presence::Takeover;
use crate::domains::group::SILENT_AFTER_MS;
use crate::expected::evacuated_members;
use crate::monitor::Domains;

pub(super) struct Members {
    /// Since when this leader has been waiting for each member's first answer.
    awaited_ms: BTreeMap<MemberId, u64>,
    /// When the previous leader stopped monitoring the members. A member that does not answer at a new leader's first
    /// check counts as unreachable since this time.
    blind_ms: Option<u64>,
}

impl Members {
    pub(super) fn new(blind_ms: u64) -> Self {
        Self { awaited_ms: BTreeMap::new(), blind_ms: Some(blind_ms) }
    }

    pub(super) async fn take_over(
        &self,
        ledger: &mut Ledger,
        domains: &Domains,
        takeover: &Takeover,
    ) {
        let (id, term) = (domains.member.id(), domains.member.leadership().borrow().term);
        let (mut text, mut incident) =
            (message!("timeline-member-leads", "member {id} leads in term {term}"), None);
        if let Some((lost, heard_ms)) = takeover.lost
            && let Some(fault) = fault(domains, lost, heard_ms, takeover.at_ms).await
        {
            text = message!(
                "timeline-member-takes-over",
                "member {id} took over the leadership from member {lost}"
            );
            let number = *incident.insert(ledger.begin(fault));
            ledger.act(number, takeover.at_ms, StepKind::Action, text.clone());
        }
        ledger.add(Entry {
            incident,
            ..Entry::new(takeover.at_ms, (EntryKind::Member, "leader"), id, text)
        });
    }

    pub(super) async fn look(&mut self, ledger: &mut Ledger, domains: &Domains) {
        let (view, now_ms) = (domains.member.view(), ledger.now_ms());
        let present =
            BTreeMap::from_iter(view.members.iter().map(|it| (it.id, view.is_voter(it.id))));
        let before = ledger.replace_members(present.clone());
        for (id, votes) in present.iter().filter(|(id, votes)| before.get(id) != Some(votes)) {
            let (event, text) = match votes {
                true => (
                    "voter",
                    message!("timeline-member-votes", "member {id} is a voter of the group"),
                ),
                false => (
                    "learner",
                    message!("timeline-member-learns", "member {id} is a learner of the group"),
                ),
            };
            ledger.add(Entry::new(now_ms, (EntryKind::Member, event), id, text));
        }
        for id in before.keys().filter(|it| !present.contains_key(it)) {
            let text = message!("timeline-member-left", "member {id} has left the group");
            ledger.add(Entry::new(now_ms, (EntryKind::Member, "removed"), id, text));
            ledger.end(MemberSilent, &id.to_string(), now_ms);
            self.awaited_ms.remove(id);
        }

        let first_ms = self.blind_ms.take().unwrap_or(now_ms);
        for member in &view.members {
            let awaited_ms = *self.awaited_ms.entry(member.id).or_insert(first_ms);
            let heard_ms = member.heard_ms.map_or(awaited_ms, |ago| now_ms.saturating_sub(ago));
            let subject = member.id.to_string();
            if member.id == view.id || member.heard_ms.is_some_and(|ago| ago <= QUORUM_MS) {
                // End a member's "not responding" problem only if the member was heard from after that problem began.
                let is_later =
                    ledger.open(MemberSilent, &subject).is_some_and(|it| it.since_ms < heard_ms);
                if member.id == view.id || is_later {
                    ledger.end(MemberSilent, &subject, now_ms);
                }
            } else if now_ms.saturating_sub(heard_ms) > SILENT_AFTER_MS
                && ledger.open(MemberSilent, &subject).is_none()
                && let Some(fault) = fault(domains, member.id, heard_ms, now_ms).await
            {
                ledger.begin(fault);
            }
        }
    }
}

/// Describes a member that does not answer, as a failure to record in an incident. Returns `None` if the member has
/// left the group or is at an evacuated site.
async fn fault(domains: &Domains, id: MemberId, heard_ms: u64, detected_ms: u64) -> Option<Fault> {
    let address = domains.member.addresses().remove(&id)?;
    if domains.sites.status().await.is_ok_and(|it| evacuated_members(&it).contains(&id)) {
        return None;
    }
    let text = message!("timeline-member-silent", "member {id} at {address} does not answer");
    let place = place(&domains.steering.store.snapshot(), id, &address);
    Some(Fault {
        trouble: Trouble::new(MemberSilent, id, text).since(heard_ms),
        detected_ms,
        place,
        shard: None,
    })
}

/// The location of a member: the site that lists the member or has its address, or else the member's host.
fn place(snapshot: &SteeringSnapshot, id: MemberId, address: &str) -> String {
    let host = address.rsplit_once(':').map_or(address, |it| it.0).trim_matches(['[', ']']);
    let mut sites = snapshot.sites.values().map(|it| &it.document);
    let named = sites.find(|it| it.member == Some(id) || it.other_members.contains(&id));
    let by_address = || {
        let ip: IpAddr = host.parse().ok()?;
        let addresses = snapshot.addresses();
        addresses.iter().find(|(_, all)| all.contains(&ip)).map(|((code, _), _)| code.clone())
    };
    let site = named.map(|it| it.code.clone()).or_else(by_address);
    site.as_ref().map_or(host, |it| it.as_str()).to_ascii_lowercase()
}
