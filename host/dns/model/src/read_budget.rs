//! The memory that one read may take, however many pages and names it has.
//!
//! What is counted is what the allocator hands out, at worst, and not the lengths of the texts. A record of 30
//! characters takes ten times as much.

use portolan_types::{Message, message};

use crate::{AttributeValue, Details, DnsProvider, RecordKey, RecordSet, RecordValue};

/// For a service outside of the group, as the plugins' contract states it.
const REMOTE: usize = 256 << 20;
/// For zones in the group's own store, which has limits of its own.
const LOCAL: usize = 2 << 30;

/// The bytes that a read has taken, and may take.
pub(crate) struct ReadBudget {
    limit: usize,
    spent: usize,
}

impl ReadBudget {
    /// For a list from a service outside of the group.
    pub(crate) fn remote() -> Self {
        Self { limit: REMOTE, spent: 0 }
    }

    /// For a list from this provider.
    pub(crate) fn of(provider: &dyn DnsProvider) -> Self {
        let limit = if provider.is_remote() { REMOTE } else { LOCAL };
        Self { limit, spent: 0 }
    }

    /// For reads of single names. The names so far get one half, and the list of the next one gets the other.
    pub(crate) fn half(self) -> Self {
        Self { limit: self.limit / 2, ..self }
    }

    /// Counts bytes before they are kept. The error says what is wrong with the list.
    pub(crate) fn spend(&mut self, bytes: usize) -> Result<(), Message> {
        self.spent = self.spent.saturating_add(bytes);
        match self.spent > self.limit {
            true => Err(message!(
                "record-takes-more-than-mib-memory",
                "takes more than {limit} MiB of memory",
                limit = self.limit >> 20
            )),
            false => Ok(()),
        }
    }
}

/// An allocation of this size, with a header and rounded up to a size class.
pub(crate) fn allocation(bytes: usize) -> usize {
    match bytes {
        0 => 0,
        _ => 32 + bytes + bytes / 4,
    }
}

/// The place of a `T` in a collection that grows: a tree's nodes can be half empty, and a table or a vector exists
/// twice while it doubles.
pub(crate) fn slot<T>() -> usize {
    3 * size_of::<T>()
}

/// A text in a set of texts.
pub(crate) fn text_in_set(text: &str) -> usize {
    slot::<(String, usize)>() + allocation(text.len())
}

/// The texts of a key, which its clones share.
pub(crate) fn key_texts(key: &RecordKey) -> usize {
    /// The length and the count of references before a shared text.
    const SHARED: usize = 16;
    let line = (!key.line.is_default()).then_some(key.line.as_str());
    let texts = [key.name.as_str(), key.rtype.as_str(), key.set_id.as_str()];
    let texts = texts.into_iter().chain(line).filter(|it| !it.is_empty());
    texts.map(|it| allocation(SHARED + it.len())).sum()
}

/// Attributes and facts. The smallest map has room for eleven entries.
pub(crate) fn details(details: &Details) -> usize {
    const MAP: usize = 640;
    let value = |it: &AttributeValue| match it {
        AttributeValue::Text(text) => allocation(text.capacity()),
        AttributeValue::Texts(texts) => MAP + texts.iter().map(|it| text_in_set(it)).sum::<usize>(),
        AttributeValue::Boolean(_) | AttributeValue::Unmanaged => 0,
    };
    let records = details.attributes.iter().map(|(content, all)| {
        MAP + text_in_set(content)
            + all.0.iter().map(|(name, it)| 2 * text_in_set(name) + value(it)).sum::<usize>()
    });
    MAP + records.sum::<usize>()
        + details.facts.restriction.as_ref().map_or(0, |it| it.reason.capacity())
}

/// A set in a map by keys.
pub(crate) fn set_in_map(set: &RecordSet) -> usize {
    let values = &set.data.values;
    let contents = values.iter().map(|value| &value.content);
    let texts = contents.chain([&set.handle, &set.extras]).chain(&set.comment);
    slot::<(RecordKey, RecordSet)>()
        + key_texts(&set.key)
        + set.details.as_deref().map_or(0, details)
        + allocation(values.capacity() * size_of::<RecordValue>())
        + texts.map(|it| allocation(it.capacity())).sum::<usize>()
}
