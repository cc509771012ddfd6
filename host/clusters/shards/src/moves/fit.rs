//! Whether keys fit at a shard: the fill that a move would leave at its master and at each replica.

use portolan_engine::{Capacity, Choice, Eviction, Limit, LimitKind, Method, NodeAddr};
use portolan_types::{Message, byte_size, message};

use super::Amount;

/// So few keys are measured in any case, because that costs next to nothing and makes the figures exact.
const FEW_KEYS: u64 = 20_000;

/// The nodes of one shard that have answered, with what they hold. The master comes first.
#[derive(Debug, Clone, Default)]
pub(crate) struct ShardFill(pub(crate) Vec<(NodeAddr, Capacity)>);

/// Keys that are to move to a shard.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Incoming {
    bytes: u64,
    /// The part of `bytes` that has no TTL, so that a `volatile-*` policy cannot evict it.
    lasting_bytes: u64,
}

impl Incoming {
    pub(crate) fn from(source: Option<&Capacity>, bytes: u64) -> Self {
        Self { bytes, lasting_bytes: source.map_or(bytes, |it| it.lasting_share_of(bytes)) }
    }
}

/// How full a move may leave a node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FillRule {
    pub(crate) max_percent: u32,
    pub(crate) accepts_evictions: bool,
}

impl FillRule {
    /// How much of a limit is taken by what the node may not evict. `None` if it may evict any key.
    fn lasting_use(self, node: &Capacity, limit: &Limit) -> Option<u64> {
        match node.eviction {
            Eviction::AllKeys if self.accepts_evictions => None,
            Eviction::ExpiringKeys if self.accepts_evictions => {
                let evictable = node.data_bytes - node.lasting_share_of(node.data_bytes);
                Some(limit.used.saturating_sub(evictable))
            }
            _ => Some(limit.used),
        }
    }
}

impl ShardFill {
    /// How many more bytes the fullest node takes; `None` if nothing limits the shard. A cache that may evict is given a
    /// fifth of its limit, because Redis evicts only after an atomic migration has arrived.
    pub(crate) fn room(&self, rule: FillRule) -> Option<u64> {
        let limits =
            self.0.iter().flat_map(|(_, node)| node.limits.iter().map(move |it| (node, it)));
        let room = |(node, limit): (&Capacity, &Limit)| {
            let allowed = (limit.total / 100).saturating_mul(rule.max_percent.into());
            let free =
                rule.lasting_use(node, limit).map_or(u64::MAX, |it| allowed.saturating_sub(it));
            let evicts = rule.accepts_evictions && node.eviction != Eviction::Nothing;
            if evicts { free.min(limit.total / 5) } else { free }
        };
        limits.map(room).min()
    }

    /// Whether the sizes of a source's keys decide nothing: all of them would fit, and none can stall a master.
    pub(crate) fn needs_no_sizes(
        &self,
        source: &Capacity,
        choice: &Choice,
        rule: FillRule,
    ) -> bool {
        choice.method != Method::KeyByKey
            && !choice.sends_commands
            && source.keys > FEW_KEYS
            && self.surely_takes(source, choice, rule)
    }

    fn surely_takes(&self, source: &Capacity, choice: &Choice, rule: FillRule) -> bool {
        let all = Amount { slots: 0, keys: source.keys, bytes: source.data_bytes };
        self.room(rule).is_none_or(|room| choice.encodes_alike && all.footprint() <= room / 2)
    }

    pub(crate) fn master(&self) -> Option<&Capacity> {
        self.0.first().map(|(_, capacity)| capacity)
    }

    /// Why the keys do not fit; `None` if they do. `is_one_step` says that they arrive at once. The replication backlog
    /// that they fill must then stay below the limit, too.
    pub(crate) fn refusal(
        &self,
        incoming: Incoming,
        rule: FillRule,
        is_one_step: bool,
    ) -> Option<Message> {
        let limits = self
            .0
            .iter()
            .flat_map(|(addr, node)| node.limits.iter().map(move |limit| (addr, node, limit)));
        limits.filter(|_| incoming.bytes > 0).find_map(|(addr, node, limit)| {
            let used = rule.lasting_use(node, limit)?;
            let is_evicted = rule.accepts_evictions && node.eviction == Eviction::ExpiringKeys;
            let bytes = if is_evicted { incoming.lasting_bytes } else { incoming.bytes };
            let backlog = if is_one_step { node.backlog_growth.min(bytes) } else { 0 };
            let lasting = used.saturating_add(bytes);
            let is_over =
                u128::from(lasting) * 100 > u128::from(limit.total) * u128::from(rule.max_percent);
            let after = if is_over { lasting } else { lasting.saturating_add(backlog) };
            let may_consent = node.eviction != Eviction::Nothing && !rule.accepts_evictions;
            (is_over || after > limit.total)
                .then(|| too_full(addr, Limit { used, ..*limit }, after, rule, may_consent))
        })
    }

    /// Counts keys that will have arrived.
    pub(crate) fn add(&mut self, bytes: u64) {
        for limit in self.0.iter_mut().flat_map(|(_, node)| &mut node.limits) {
            limit.used = limit.used.saturating_add(bytes);
        }
    }

    /// Counts keys that will have left. Kvrocks frees their disk only at some later compaction.
    pub(crate) fn remove(&mut self, bytes: u64) {
        let limits = self.0.iter_mut().flat_map(|(_, node)| &mut node.limits);
        for limit in limits.filter(|it| it.kind == LimitKind::Memory) {
            limit.used = limit.used.saturating_sub(bytes);
        }
    }
}

fn too_full(
    addr: &NodeAddr,
    limit: Limit,
    after: u64,
    rule: FillRule,
    may_consent: bool,
) -> Message {
    let name = match limit.kind {
        LimitKind::Memory => Message::verbatim("`maxmemory`"),
        LimitKind::Database => Message::verbatim("`max-db-size`"),
        LimitKind::Disk => message!("cluster-limit-disk", "disk"),
    };
    let remedy = match may_consent {
        true => message!(
            "cluster-make-room-or-accept-evictions",
            "make room, or accept evictions with `portolan cluster set NS/NAME --accept-evictions true`"
        ),
        false => message!("cluster-make-room-there", "make room there"),
    };
    message!(
        "cluster-keys-do-not-fit",
        "the keys do not fit at {addr}: {used} and {more} more would fill {percent} % of its {name} of {total}, and \
         `max_fill_percent` is {max_percent}; {remedy}",
        used = byte_size(limit.used),
        more = byte_size(after - limit.used),
        percent = after.saturating_mul(100).div_ceil(limit.total.max(1)),
        total = byte_size(limit.total),
        max_percent = rule.max_percent
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const STRICT: FillRule = FillRule { max_percent: 90, accepts_evictions: false };
    const CACHE: FillRule = FillRule { accepts_evictions: true, ..STRICT };

    fn node(used: u64, total: u64, eviction: Eviction) -> Capacity {
        let limits =
            Vec::from_iter((total > 0).then_some(Limit { kind: LimitKind::Memory, used, total }));
        Capacity { keys: 10, data_bytes: used, limits, eviction, ..Capacity::default() }
    }

    fn shard(nodes: impl IntoIterator<Item = Capacity>) -> ShardFill {
        ShardFill(
            nodes
                .into_iter()
                .zip(1..)
                .map(|(it, port)| (format!("node:{port}").parse().unwrap(), it))
                .collect(),
        )
    }

    fn fits(node: &Capacity, bytes: u64, rule: FillRule) -> bool {
        shard([node.clone()]).refusal(Incoming::from(Some(node), bytes), rule, true).is_none()
    }

    #[test]
    fn the_fill_after_the_move_decides_at_the_fullest_node() {
        let mut target =
            shard([node(500, 0, Eviction::Nothing), node(500, 1_000, Eviction::Nothing)]);
        let refusal =
            |target: &ShardFill, bytes| target.refusal(Incoming::from(None, bytes), STRICT, false);
        assert_eq!(refusal(&target, 400), None);
        let text = refusal(&target, 401).unwrap();
        assert!(text.contains("node:2: 500 B and 401 B more would fill 91 %"), "{text}");
        target.add(1_000);
        assert_eq!(refusal(&target, 0), None, "empty slots fit anywhere");
        target.remove(1_100);
        assert_eq!(refusal(&target, 500), None);
    }

    #[test]
    fn a_consent_counts_only_for_what_the_node_can_evict() {
        let cache = node(1_000, 1_000, Eviction::AllKeys);
        assert!(fits(&cache, 5_000, CACHE) && !fits(&cache, 1, STRICT));
        assert!(!fits(&node(1_000, 1_000, Eviction::Nothing), 1, CACHE));
        let half = Capacity { expiring_keys: 5, ..node(1_000, 1_000, Eviction::ExpiringKeys) };
        assert!(fits(&half, 800, CACHE) && !fits(&half, 900, CACHE));
    }

    #[test]
    fn only_the_whole_of_a_source_is_an_upper_bound() {
        let target =
            shard([node(100, 0, Eviction::Nothing), node(1_000, 10_000, Eviction::Nothing)]);
        assert_eq!(target.room(STRICT), Some(8_000));
        let alike = Choice::of(portolan_engine::Method::Atomic);
        let takes = |bytes, choice: &Choice| {
            target.surely_takes(&node(bytes, 0, Eviction::Nothing), choice, STRICT)
        };
        assert!(
            takes(3_000, &alike) && !takes(3_100, &alike),
            "each of its ten keys has an overhead"
        );
        assert!(!takes(10, &Choice { encodes_alike: false, ..alike }));
        assert_eq!(shard([node(10_000, 10_000, Eviction::AllKeys)]).room(CACHE), Some(2_000));
    }

    #[test]
    fn one_step_leaves_room_for_the_backlog_that_it_fills() {
        let target = Capacity { backlog_growth: 400, ..node(300, 1_000, Eviction::AllKeys) };
        assert!(fits(&target, 350, STRICT) && !fits(&target, 351, STRICT));
    }
}
