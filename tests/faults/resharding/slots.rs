//! Which slots have moved or are open, by the masters' own account.

use std::collections::BTreeSet;

use crate::testbed::Testbed;

pub(crate) const SLOTS: usize = 16_384;

pub(crate) type Slots = BTreeSet<u16>;

/// The slots of a range such as `5-9` or `5`.
pub(crate) fn range(text: &str) -> Slots {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    (first.parse().unwrap()..=last.parse().unwrap()).collect()
}

/// What each master says of itself in `CLUSTER NODES`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Claims {
    /// By the index of the shard.
    owned: Vec<Slots>,
    /// The marks of slots that are being sent or received.
    pub(crate) open: Vec<String>,
}

impl Claims {
    pub(crate) async fn of(testbed: &Testbed) -> Self {
        let mut claims = Self::default();
        for shard in 0..testbed.shards() {
            let nodes = testbed.master(shard).await.call(&["CLUSTER", "NODES"]).await.text();
            let own = nodes.lines().find(|line| line.contains("myself"));
            let words = own.unwrap_or_else(|| panic!("shard {shard} says {nodes}")).split(' ');
            let mut owned = Slots::new();
            for word in words.skip(8).filter(|word| !word.is_empty()) {
                match word.starts_with('[') {
                    true => claims.open.push(format!("{word} at shard {shard}")),
                    false => owned.append(&mut range(word)),
                }
            }
            claims.owned.push(owned);
        }
        claims
    }

    pub(crate) fn owner(&self, slot: u16) -> usize {
        self.owned.iter().position(|slots| slots.contains(&slot)).unwrap()
    }

    /// The slots that a shard claims now, and did not claim `earlier`.
    pub(crate) fn moved_since(&self, earlier: &Self) -> Slots {
        self.owned.iter().zip(&earlier.owned).flat_map(|(now, then)| now - then).collect()
    }
}
