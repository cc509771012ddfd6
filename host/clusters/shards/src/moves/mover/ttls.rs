//! Watches the TTLs of the collections that Kvrocks is sending.
//!
//! Kvrocks skips a key whose TTL, as it was at the start of the step, runs out before the key is sent. If a client has
//! extended that TTL, a collection arrives without its elements. So the TTLs are read at the start, and the earliest
//! one that was extended is the step's deadline.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::{Depth, Emptied, Engine, NodeAccess, NodeError, SlotContents, Transfer, Ttl};
use tokio::time::Instant;

/// How long before a key's first expiry its TTL is read again. It exceeds the pause between two looks at a step.
const AHEAD: Duration = Duration::from_millis(250);
/// By how much an expiry must have moved to count as extended. Readings differ by the time that a request takes.
const EXTENDED: Duration = Duration::from_millis(50);
/// The time that every step gets. A busy cluster always has a key that is created anew just as it expires, and no step
/// could be short enough to avoid all of those.
const LEAST: Duration = Duration::from_millis(100);

/// The collections that had a TTL when the source was asked to send them.
#[derive(Debug, Clone)]
pub(super) struct Expiries {
    read_at: Instant,
    /// Each key with the end of its TTL, the earliest first.
    ends: Arc<[(Vec<u8>, Instant)]>,
    /// How many of the first keys have lapsed at both ends alike. If such a key is created again, all of it is sent.
    gone: usize,
}

fn collections(filled: &[SlotContents]) -> Vec<Vec<u8>> {
    filled.iter().flat_map(|it| &it.collections).cloned().collect()
}

impl Expiries {
    pub(super) async fn read(
        engine: &dyn Engine,
        source: &NodeAccess,
        filled: &[SlotContents],
    ) -> Result<Self, NodeError> {
        let (keys, now) = (collections(filled), Instant::now());
        let ttls = if keys.is_empty() { vec![] } else { engine.ttls(source, &keys).await? };
        let mut ends =
            Vec::from_iter(keys.into_iter().zip(ttls).filter_map(|(key, ttl)| match ttl {
                Ttl::Left(left) => Some((key, now.checked_add(left)?)),
                Ttl::Gone | Ttl::Endless => None,
            }));
        ends.sort_by_key(|(_, end)| *end);
        Ok(Self { read_at: Instant::now(), ends: ends.into(), gone: 0 })
    }

    fn due_by(&self, time: Instant) -> (Vec<Vec<u8>>, Vec<Instant>) {
        self.ends[self.gone..].iter().take_while(|(_, end)| *end <= time).cloned().unzip()
    }

    /// Whether a client has extended a TTL that is about to run out.
    pub(super) async fn is_extended(&mut self, engine: &dyn Engine, source: &NodeAccess) -> bool {
        let now = Instant::now();
        let (keys, ends) = self.due_by(now + AHEAD);
        if keys.is_empty() || now < self.read_at + LEAST {
            return false;
        }
        let ttls = engine.ttls(source, &keys).await.unwrap_or_default();
        self.gone += ttls.iter().take_while(|it| **it == Ttl::Gone).count();
        ttls.iter().zip(ends).any(|(ttl, end)| match ttl {
            Ttl::Left(left) => now.checked_add(*left).is_none_or(|it| it > end + EXTENDED),
            Ttl::Endless => true,
            Ttl::Gone => false,
        })
    }
}

/// Inspects the collections at the target whose TTL may have run out on the way. Without `expiries`, that can be any.
pub(super) async fn inspect(
    engine: &dyn Engine,
    transfer: &Transfer,
    expiries: Option<&Expiries>,
) -> Result<Emptied, NodeError> {
    let target = &transfer.target;
    let count = async |keys: &[Vec<u8>]| match keys {
        [] => Ok(Emptied::default()),
        _ => engine.count_emptied(target, keys).await,
    };
    if let Some(expiries) = expiries {
        return count(&expiries.due_by(Instant::now()).0).await;
    }
    let keys = collections(&engine.contents(target, transfer.slots, Depth::ALL).await?.filled);
    let mut emptied = count(&keys).await?;
    if emptied.doubtful > 0 {
        // A key that cannot be compared is suspected only if it has a TTL.
        let ttls = engine.ttls(target, &keys).await?;
        let expiring = keys.into_iter().zip(ttls).filter(|(_, ttl)| matches!(ttl, Ttl::Left(_)));
        emptied.doubtful = count(&Vec::from_iter(expiring.map(|(key, _)| key))).await?.doubtful;
    }
    Ok(emptied)
}
