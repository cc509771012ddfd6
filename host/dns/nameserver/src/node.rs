//! The record sets at one DNS name, packed into bytes, and the selection of those that a client on a given line gets.

use bytes::Bytes;
use hickory_proto::rr::{Name, Record, RecordType};
use portolan_dns::{LineCode, RecordKey};
use serde::{Deserialize, Serialize};

use crate::documents::SetDocument;
use crate::wire;

/// The record sets at a name, on all ISP lines: one [`ServedSet`] after the other.
#[derive(Default)]
pub(crate) struct Node(pub(crate) Bytes);

#[derive(Clone, Copy, Serialize, Deserialize)]
struct ServedSet<'a> {
    code: u16,
    /// The record set's ISP line; `None` stands for `default`.
    line: Option<&'a str>,
    set_id: &'a str,
    ttl: u32,
    /// The packed values: one [`ServedValue`] after the other, and at least one.
    values: &'a [u8],
}

/// One value of a record set that is not disabled, and so may be served.
#[derive(Serialize, Deserialize)]
struct ServedValue<'a> {
    /// The record data in wire format.
    data: &'a [u8],
    weight: Option<u32>,
}

fn pack(mut bytes: Vec<u8>, item: impl Serialize) -> Result<Vec<u8>, String> {
    postcard::to_extend(&item, &mut bytes).map_err(|error| error.to_string())?;
    Ok(bytes)
}

fn unpack<'a, T: Deserialize<'a>>(mut bytes: &'a [u8]) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || {
        let item;
        (item, bytes) = postcard::take_from_bytes(bytes).ok()?;
        Some(item)
    })
}

fn packed_line(line: &LineCode) -> Option<&str> {
    (!line.is_default()).then(|| line.as_str())
}

impl Node {
    /// A copy of the node with one record set replaced. The set is removed if `document` is `None` or has no enabled
    /// value.
    pub(crate) fn with(
        &self,
        key: &RecordKey,
        document: Option<&SetDocument>,
    ) -> Result<Self, String> {
        let rtype = wire::wire_type(&key.rtype);
        let rtype = rtype.ok_or_else(|| format!("the type {} is not served", key.rtype))?;
        let mut values = Vec::new();
        for value in document.iter().flat_map(|it| &it.values).filter(|it| it.enabled) {
            let (data, weight) = (&wire::bytes(&key.rtype, &value.content)?, value.weight);
            wire::read(rtype, data)?;
            values = pack(values, ServedValue { data, weight })?;
        }
        let new = ServedSet {
            code: rtype.into(),
            line: packed_line(&key.line),
            set_id: key.set_id.as_str(),
            ttl: document.map_or(0, |it| it.ttl),
            values: &values,
        };
        let others = self
            .sets()
            .filter(|it| (it.code, it.line, it.set_id) != (new.code, new.line, new.set_id));
        let mut sets = others.chain((!values.is_empty()).then_some(new));
        let packed = sets.try_fold(Vec::with_capacity(self.0.len()), pack)?;
        Ok(Self(Bytes::copy_from_slice(&packed)))
    }

    fn sets(&self) -> impl Iterator<Item = ServedSet<'_>> {
        unpack(&self.0)
    }

    /// Whether the name has a record set of this type on any ISP line.
    pub(crate) fn has(&self, rtype: RecordType) -> bool {
        self.types_on_all_lines().any(|it| it == rtype)
    }

    /// The type of each record set, whatever its ISP line.
    pub(crate) fn types_on_all_lines(&self) -> impl Iterator<Item = RecordType> {
        self.sets().map(|set| set.code.into())
    }

    /// The ISP line of each record set that is not on `default`.
    pub(crate) fn lines(&self) -> impl Iterator<Item = &str> {
        self.sets().filter_map(|set| set.line)
    }

    /// Whether clients on different ISP lines may see different record sets here.
    pub(crate) fn differs_by_line(&self) -> bool {
        self.lines().next().is_some()
    }

    /// The record sets on exactly this ISP line, whether they are stored under its code (`CT`) or its Chinese name
    /// (`电信`). Both spellings mean the same line.
    fn on(&self, line: &LineCode) -> Vec<ServedSet<'_>> {
        let on = |code| Vec::from_iter(self.sets().filter(|set| set.line == code));
        let own = on(packed_line(line));
        if !own.is_empty() || line.is_default() {
            return own;
        }
        let named = self.lines().find(|code| line.names().contains(code));
        named.map_or(own, |code| on(Some(code)))
    }

    /// The record sets that a client on the ISP line `line` sees.
    ///
    /// For each record type, the client gets the sets of its most specific ISP line that has that type. A CNAME is
    /// never returned beside other records. If two lines conflict in this way, the more specific line wins.
    fn seen(&self, line: &LineCode) -> Vec<ServedSet<'_>> {
        if !self.differs_by_line() {
            return self.sets().collect();
        }
        let is_cname = |set: &ServedSet<'_>| RecordType::from(set.code) == RecordType::CNAME;
        let mut seen: Vec<ServedSet<'_>> = Vec::new();
        for line in line.lineage() {
            let mut sets = self.on(&line);
            sets.retain(|set| seen.iter().all(|nearer| nearer.code != set.code && !is_cname(set)));
            seen.extend(sets);
            if seen.iter().any(is_cname) {
                break;
            }
        }
        seen
    }

    /// The record types that a client on the ISP line `line` sees, in order.
    pub(crate) fn types(&self, line: &LineCode) -> Vec<RecordType> {
        let mut types =
            Vec::from_iter(self.seen(line).iter().map(|set| RecordType::from(set.code)));
        types.sort_unstable();
        types.dedup();
        types
    }

    /// The values that a client on `line` sees for a type; none if there are none.
    pub(crate) fn get(&self, line: &LineCode, rtype: RecordType) -> Option<View<'_>> {
        let mut sets = self.seen(line);
        sets.retain(|set| set.code == u16::from(rtype));
        // A client sees sets that differ only in their set id as one set, with one TTL (RFC 2181 §5.2).
        let ttl = sets.iter().map(|set| set.ttl).min()?;
        let values = sets.iter().flat_map(|set| unpack(set.values)).collect();
        Some(View { rtype, ttl, values })
    }
}

/// The DNS records of one type at one domain name, as they are served to a particular client.
pub(crate) struct View<'a> {
    rtype: RecordType,
    ttl: u32,
    /// The values. There is at least one.
    values: Vec<ServedValue<'a>>,
}

impl View<'_> {
    /// Converts all values of this record set to DNS records with the name `owner`.
    pub(crate) fn all(&self, owner: &Name) -> Vec<Record> {
        let mut records: Vec<Record> = Vec::with_capacity(self.values.len());
        let is_weighted = self.is_weighted();
        let served =
            self.values.iter().filter(|it| !is_weighted || it.weight.is_some_and(|it| it > 0));
        for record in served.filter_map(|it| self.record(owner, it)) {
            if !records.iter().any(|other| other.data == record.data) {
                records.push(record);
            }
        }
        records
    }

    /// The records to answer with: all values, or one value picked by weight if they have weights.
    /// `dice` is a random number; the same number picks the same value.
    pub(crate) fn answer(&self, owner: &Name, dice: u64) -> Vec<Record> {
        match self.pick(dice) {
            Some(value) => Vec::from_iter(self.record(owner, value)),
            None => self.all(owner),
        }
    }

    /// Whether the answer is one value picked at random by weight.
    pub(crate) fn is_weighted(&self) -> bool {
        self.pick(0).is_some()
    }

    /// Picks one of the record set's values by weight, using the random number `dice`. `None` if the values have no
    /// weights or all weights are 0.
    fn pick(&self, dice: u64) -> Option<&ServedValue<'_>> {
        let weight = |value: &ServedValue<'_>| u64::from(value.weight.unwrap_or(0));
        let total: u64 = self.values.iter().map(weight).sum();
        let mut left = dice.checked_rem(total)?;
        self.values.iter().find(|value| {
            let here = left < weight(value);
            left = left.saturating_sub(weight(value));
            here
        })
    }

    fn record(&self, owner: &Name, value: &ServedValue<'_>) -> Option<Record> {
        // This cannot fail: the data was parsed once before it was packed.
        let data = wire::read(self.rtype, value.data).ok()?;
        Some(Record::from_rdata(owner.clone(), self.ttl, data))
    }
}
