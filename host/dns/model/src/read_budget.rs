//! Limits the memory that one read of a provider may take, however many pages and names it has.
//!
//! The budget counts worst-case allocation sizes, not the lengths of the texts: a record of 30 characters takes about
//! ten times as many bytes.

use portolan_types::{Message, message};

use crate::{AttributeValue, Details, DnsProvider, RecordKey, RecordSet, RecordValue};

/// The memory limit for a read from an external provider, in bytes, as the plugin interface states it.
const REMOTE: usize = 256 << 20;
/// The memory limit for a read of a zone in the group's own store, in bytes. The store has limits of its own.
const LOCAL: usize = 2 << 30;

/// Tracks how many bytes a listing from a DNS provider has used so far, and the most that it may use.
pub(crate) struct ReadBudget {
    limit: usize,
    spent: usize,
}

impl ReadBudget {
    /// The memory limit for reading a listing from an external DNS provider.
    pub(crate) fn remote() -> Self {
        Self { limit: REMOTE, spent: 0 }
    }

    /// The memory limit for reading a listing from this DNS provider. The limit depends on whether the provider is an
    /// external service or is built into Portolan.
    pub(crate) fn of(provider: &dyn DnsProvider) -> Self {
        let limit = if provider.is_remote() { REMOTE } else { LOCAL };
        Self { limit, spent: 0 }
    }

    /// Halves the memory budget, for when a zone is read one domain name at a time. One half is for the records read so
    /// far, and the other for the records of the name being read.
    pub(crate) fn half(self) -> Self {
        Self { limit: self.limit / 2, ..self }
    }

    /// Counts bytes before they are stored. Fails if the list exceeds the budget.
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

/// The worst-case memory of an allocation of `bytes`, including the allocator's header and its rounding up to a size
/// class.
pub(crate) fn allocation(bytes: usize) -> usize {
    match bytes {
        0 => 0,
        _ => 32 + bytes + bytes / 4,
    }
}

/// The worst-case memory of a `T` in a growing collection: a tree's nodes can be half empty, and a table or a vector
/// exists twice while it doubles.
pub(crate) fn slot<T>() -> usize {
    3 * size_of::<T>()
}

/// The most bytes of memory that one string can take as an element of a set of strings.
pub(crate) fn text_in_set(text: &str) -> usize {
    slot::<(String, usize)>() + allocation(text.len())
}

/// The worst-case memory of a record key's strings, which its clones share.
pub(crate) fn key_texts(key: &RecordKey) -> usize {
    /// The header of a shared string: its length and its reference count.
    const SHARED: usize = 16;
    let line = (!key.line.is_default()).then_some(key.line.as_str());
    let texts = [key.name.as_str(), key.rtype.as_str(), key.set_id.as_str()];
    let texts = texts.into_iter().chain(line).filter(|it| !it.is_empty());
    texts.map(|it| allocation(SHARED + it.len())).sum()
}

/// The worst-case memory of a record set's attributes and of the provider's notes on how it is served. Even the
/// smallest B-tree map allocates room for eleven entries.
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

/// The worst-case memory of a record set in a map by key.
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
