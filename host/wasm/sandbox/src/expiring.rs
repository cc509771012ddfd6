//! A bounded map whose entries expire.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// A map of strings whose entries expire. It holds at most `ENTRIES` entries, each with at most `BYTES` bytes in key
/// and value.
#[derive(Default)]
pub(crate) struct Expiring<const ENTRIES: usize, const BYTES: usize>(
    Mutex<HashMap<String, (String, Instant)>>,
);

impl<const ENTRIES: usize, const BYTES: usize> Expiring<ENTRIES, BYTES> {
    pub(crate) fn get(&self, key: &str) -> Option<String> {
        let entries = self.0.lock();
        let (value, until) = entries.get(key)?;
        (Instant::now() < *until).then(|| value.clone())
    }

    /// Inserts an entry. If the map is full, evicts the entry that expires first. An oversized value is not stored, but
    /// still removes the key's old value.
    pub(crate) fn put(&self, key: String, value: String, lifetime: Duration) {
        let mut entries = self.0.lock();
        entries.remove(&key);
        if lifetime.is_zero() || key.len() + value.len() > BYTES {
            return;
        }
        if entries.len() >= ENTRIES {
            let first = entries.iter().min_by_key(|(_, (_, until))| until);
            let first = first.map(|(key, _)| key.clone()).unwrap_or_default();
            entries.remove(&first);
        }
        entries.insert(key, (value, Instant::now() + lifetime));
    }

    pub(crate) fn remove(&self, key: &str) {
        self.0.lock().remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn entries_expire_and_are_limited_in_number_and_size() {
        let map = Expiring::<2, 4>::default();
        let put = |key: &str, value: &str, seconds| {
            map.put(key.into(), value.into(), Duration::from_secs(seconds))
        };
        let values = || ["a", "b", "c"].map(|key| map.get(key).unwrap_or_default());
        put("a", "1", 30);
        put("b", "2", 10);
        put("c", "3", 20);
        assert_eq!(values(), ["1", "", "3"]);
        tokio::time::advance(Duration::from_secs(20)).await;
        assert_eq!(values(), ["1", "", ""]);
        put("a", "long", 30);
        assert_eq!(values(), ["", "", ""]);
    }
}
