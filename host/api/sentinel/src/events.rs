//! Derives Sentinel events from the difference between two successive states of the replica sets. Clients match events
//! by master name, so each name of a replica set gets its own events.

use std::sync::Arc;

use bytes::Bytes;

use crate::index::NameIndex;
use crate::replica_set::{Instance, ReplicaSet};
use crate::reply::Reply;

/// A Sentinel pub/sub channel on which events are published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Channel {
    SwitchMaster,
    Slave,
    Sdown,
    SdownEnded,
    Odown,
    OdownEnded,
    Monitor,
    MonitorEnded,
}

impl Channel {
    pub(crate) const ALL: [Self; 8] = [
        Self::SwitchMaster,
        Self::Slave,
        Self::Sdown,
        Self::SdownEnded,
        Self::Odown,
        Self::OdownEnded,
        Self::Monitor,
        Self::MonitorEnded,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::SwitchMaster => "+switch-master",
            Self::Slave => "+slave",
            Self::Sdown => "+sdown",
            Self::SdownEnded => "-sdown",
            Self::Odown => "+odown",
            Self::OdownEnded => "-odown",
            Self::Monitor => "+monitor",
            Self::MonitorEnded => "-monitor",
        }
    }
}

/// One message for subscribers.
pub(crate) struct SentinelEvent {
    pub(crate) channel: Channel,
    /// The replica set that the event is about. Only clients that may read it get the event.
    pub(crate) set: Arc<ReplicaSet>,
    /// The channel and the text, as two bulk strings.
    pub(crate) encoded: Bytes,
}

pub(crate) fn between(old: &NameIndex, new: &NameIndex) -> Vec<SentinelEvent> {
    let mut events = Vec::new();
    let mut add = |set: &Arc<ReplicaSet>, channel: Channel, text: String| {
        let mut encoded = Reply::default();
        encoded.string(channel.name()).string(text);
        let (set, encoded) = (Arc::clone(set), encoded.into_bytes());
        events.push(SentinelEvent { channel, set, encoded });
    };
    let quorum = new.sentinels.quorum;
    for (name, set) in &old.names {
        if new.names.get(name).is_none_or(|now| now.path != set.path) {
            add(set, Channel::MonitorEnded, master_text(name, set));
        }
    }
    for (name, set) in &new.names {
        match old.names.get(name).filter(|before| before.path == set.path) {
            Some(before) if before == set => {}
            Some(before) => {
                for (channel, text) in changes(name, before, set, quorum) {
                    add(set, channel, text);
                }
            }
            None => {
                add(set, Channel::Monitor, format!("{} quorum {quorum}", master_text(name, set)))
            }
        }
    }
    events
}

fn changes(
    name: &str,
    old: &ReplicaSet,
    new: &ReplicaSet,
    quorum: usize,
) -> Vec<(Channel, String)> {
    let mut events = Vec::new();
    let has_switched = new.master_addr().is_some() && new.master_addr() != old.master_addr();
    if has_switched {
        let text = format!("{name} {} {}", address(&old.master), address(&new.master));
        events.push((Channel::SwitchMaster, text));
    }
    let master = master_text(name, new);
    let was_up = old.master.is_up() || old.master.addr != new.master.addr;
    if was_up && !new.master.is_up() {
        let agreed = format!("{master} #quorum {quorum}/{quorum}");
        events.extend([(Channel::Sdown, master), (Channel::Odown, agreed)]);
    } else if !was_up && new.master.is_up() {
        events.extend([(Channel::SdownEnded, master.clone()), (Channel::OdownEnded, master)]);
    } else if has_switched && new.replicas.is_empty() {
        // Publish an extra `-sdown` so that node-redis notices the new master. That client ignores `+switch-master`. It
        // does react to `+slave`, but a master without replicas causes no such event.
        events.push((Channel::SdownEnded, master));
    }

    let mut add = |channel, replica: &Instance| {
        let (own, master) = (address(replica), address(&new.master));
        events.push((channel, format!("slave {} {own} @ {name} {master}", replica.addr)));
    };
    for replica in &new.replicas {
        let before = old.replicas.iter().find(|it| it.addr == replica.addr);
        if has_switched || before.is_none() {
            add(Channel::Slave, replica);
        }
        match (before.is_none_or(Instance::is_up), replica.is_up()) {
            (true, false) => add(Channel::Sdown, replica),
            (false, true) => add(Channel::SdownEnded, replica),
            _ => {}
        }
    }
    // Sentinel has no event for a removed replica, so publish `+sdown` to make clients stop reading from it.
    for replica in old.replicas.iter().filter(|it| it.is_up()) {
        if new.replicas.iter().chain([&new.master]).all(|it| it.addr != replica.addr) {
            add(Channel::Sdown, replica);
        }
    }
    events
}

fn master_text(name: &str, set: &ReplicaSet) -> String {
    format!("master {name} {}", address(&set.master))
}

fn address(instance: &Instance) -> String {
    format!("{} {}", instance.addr.host(), instance.addr.port())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::Sentinels;
    use crate::replica_set::InstanceState;

    #[test]
    fn each_change_of_a_replica_set_publishes_its_events() {
        let mut set = ReplicaSet::sample("shop/m");
        let mut after = |change: fn(&mut ReplicaSet)| {
            let old = set.clone();
            change(&mut set);
            let events = changes("m", &old, &set, 2).into_iter();
            Vec::from_iter(events.map(|(channel, text)| format!("{} {text}", channel.name())))
        };
        assert!(after(|it| it.epoch += 1).is_empty());
        assert_eq!(
            after(|it| it.master.state = InstanceState::Down),
            ["+sdown master m a 1", "+odown master m a 1 #quorum 2/2"]
        );
        assert_eq!(
            after(|it| std::mem::swap(&mut it.master, &mut it.replicas[0])),
            [
                "+switch-master m a 1 b 2",
                "+slave slave a:1 a 1 @ m b 2",
                "+sdown slave a:1 a 1 @ m b 2"
            ]
        );
        assert_eq!(
            after(|it| it.replicas[0].state = InstanceState::Up),
            ["-sdown slave a:1 a 1 @ m b 2"]
        );
        assert_eq!(after(|it| it.replicas.clear()), ["+sdown slave a:1 a 1 @ m b 2"]);
        assert_eq!(
            after(|it| it.master.addr = "c:3".parse().unwrap()),
            ["+switch-master m b 2 c 3", "-sdown master m c 3"]
        );
        let to_stranger = after(|it| {
            it.master.addr = "d:4".parse().unwrap();
            it.master.state = InstanceState::Stranger;
        });
        assert_eq!(to_stranger, ["+sdown master m d 4", "+odown master m d 4 #quorum 2/2"]);
    }

    #[test]
    fn a_name_that_passes_to_another_replica_set_is_no_failover() {
        let index =
            |path| NameIndex::new(vec![ReplicaSet::sample(path).into()], Sentinels::default());
        let events = between(&index("shop/m"), &index("blog/m"));
        let events = Vec::from_iter(events.iter().map(|it| (it.channel, &*it.set.path)));
        let (ended, began) = ((Channel::MonitorEnded, "shop/m"), (Channel::Monitor, "blog/m"));
        assert_eq!(events, [ended, ended, began, began]);
    }
}
