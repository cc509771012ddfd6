//! Copies the imported mapping of IP networks to lines into the zones of providers whose name servers determine a
//! client's line themselves, such as PowerDNS. The provider setting `imported_lines` enables this;
//! `plugins/powerdns/src/imported.rs` describes the record set that the plugin gets.
//!
//! The mapping of IP networks to ISP lines that is copied into a zone is not a desired record set: no preview of
//! changes shows it, and a failover does not wait for it.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::{Consistency, Space, Worker};
use portolan_dns::{
    Change, DnsProvider as _, DomainName, LineCode, Outcome, RecordData, RecordKey, RecordSet,
    RecordType, RecordValue, SetId, ZoneName,
};
use portolan_networks::LineTable;
use portolan_steering_store::{SteeringStore, keys};
use portolan_types::{Message, Revision, ToMessage as _, message};
use portolan_verify::imported_lines;
use tokio::sync::watch;

use crate::connections::{Connections, ProviderCalls};

/// The size limit of the mapping of IP networks to ISP lines in one zone. It is written in one request, and PowerDNS
/// accepts 2 MB by default. The plugin also reads the whole zone on every call, even for a failover.
const MAX_BYTES: usize = 1_500_000;
/// The table of client IP ranges and their ISP lines is stored in DNS records, with this many ranges in each. The name
/// server scans one such record for each query.
const RANGES_PER_PART: usize = 250;
const TTL: u32 = 3_600;
/// How often the providers' copies of the mapping of IP networks to ISP lines are checked while nothing changes. After
/// a failure, `RETRY` applies.
const INTERVAL: Duration = Duration::from_secs(600);
const RETRY: Duration = Duration::from_secs(10);

/// The leader's task that copies the imported mapping of IP networks to ISP lines into the zones of providers.
pub(crate) struct LineCopies<'a> {
    pub(crate) store: &'a SteeringStore,
    pub(crate) connections: &'a Connections,
    pub(crate) table: watch::Receiver<Arc<LineTable>>,
}

impl LineCopies<'_> {
    /// Keeps the mapping of IP networks to ISP lines in all providers' zones equal to the imported data.
    pub(crate) async fn run(mut self, worker: Worker) {
        let [mut bindings, mut modes] = [keys::BINDINGS, keys::WATCHED]
            .map(|prefix| self.store.member.watch(Space::Steering, prefix, Revision::LATEST));
        loop {
            let table = Arc::clone(&self.table.borrow_and_update());
            let result = self.copy_all(&table).await;
            drop(table);
            worker.report(&result);
            tokio::select! {
                () = tokio::time::sleep(if result.is_ok() { INTERVAL } else { RETRY }) => {}
                () = bindings.changed() => {}
                () = modes.changed() => {}
                Ok(()) = self.table.changed() => {}
            }
        }
    }

    /// Copies the mapping of IP networks to ISP lines into every zone that needs it. A zone that fails does not hold up
    /// the others. Returns the first error.
    async fn copy_all(&self, table: &Arc<LineTable>) -> Result<(), Message> {
        let bindings = self.store.load_bindings(Consistency::Stale).await;
        let mut result = Ok(());
        for (name, binding) in &bindings.map_err(|error| error.to_message())? {
            let lines = imported_lines(&binding.document.settings);
            if lines.is_empty() {
                continue;
            }
            let table = Arc::clone(table);
            let parts = tokio::task::spawn_blocking(move || parts(&table, &lines)).await;
            let parts = parts.map_err(Message::verbatim)?;
            for zone in &binding.document.zones {
                if self.store.is_watched(zone) {
                    continue;
                }
                let copied = match (&parts, self.connections.connect(name, binding)) {
                    (Ok(parts), Ok(calls)) => self.copy(&calls, zone, parts).await,
                    (Err(reason), _) => Err(reason.clone()),
                    (_, Err(error)) => Err(error.to_message()),
                };
                result = result.and(copied.map_err(|reason| {
                    message!(
                        "dns-provider-lacks-current-line-data",
                        "the provider {name} lacks the current line data in {zone}: {reason}"
                    )
                }));
            }
        }
        result
    }

    async fn copy(
        &self,
        calls: &ProviderCalls,
        zone: &ZoneName,
        parts: &[String],
    ) -> Result<(), Message> {
        let key = RecordKey {
            name: DomainName::parse(&format!("_portolan-lines.{zone}")).map_err(|error| error.0)?,
            rtype: RecordType::parse("LINES").map_err(|error| error.0)?,
            line: LineCode::default_line(),
            set_id: SetId::none(),
        };
        let page = calls.read(zone, Some(&key.name), None).await;
        let mut sets = page.map_err(|error| error.to_message())?.sets.into_iter();
        let before = sets.find(|set| set.key == key);
        let values = parts.iter().cloned().map(RecordValue::plain).collect();
        let data = RecordData { ttl: TTL, values };
        if before.as_ref().is_some_and(|set| set.data == data) {
            return Ok(());
        }
        let after = Some(RecordSet {
            key: key.clone(),
            data,
            comment: None,
            handle: String::new(),
            extras: String::new(),
            details: None,
        });
        let leads = self.store.member.confirm_leadership().await;
        leads.map_err(|error| error.to_message())?;
        let outcomes = calls.apply(zone, &[Change { key, before, after }]).await;
        match outcomes.map_err(|error| error.to_message())?.pop() {
            Some(Ok(Outcome::Applied | Outcome::Already)) => Ok(()),
            Some(Err(error)) => Err(error.to_message()),
            Some(Ok(Outcome::Stale)) | None => Err(message!(
                "dns-somebody-else-changed-meanwhile",
                "somebody else has changed it meanwhile"
            )),
        }
    }
}

/// Encodes the table of client IP ranges as DNS record values, from which a name server looks up a client's ISP line.
/// Each range lists its line and the broader lines that contain it (`CT-gd`, then `CT`), if they are in `lines`.
/// Adjacent ranges with the same list are merged.
fn parts(table: &LineTable, lines: &BTreeSet<LineCode>) -> Result<Vec<String>, Message> {
    let chain = |line: &LineCode| {
        let chain = line.lineage().filter(|it| lines.contains(it));
        Vec::from_iter(chain.map(|it| it.to_string())).join(",")
    };
    let chains: HashMap<&LineCode, String> =
        table.lines().map(|line| (line, chain(line))).collect();
    let (mut entries, mut bytes, mut before) = (Vec::new(), 0, None);
    for (first, line) in table.ranges() {
        let chain = line.and_then(|line| chains.get(line)).filter(|it| !it.is_empty());
        let chain = chain.map_or("default", String::as_str);
        if before.replace(chain) == Some(chain) {
            continue;
        }
        let digits = match first {
            IpAddr::V4(first) => format!("4{:08x}", first.to_bits()),
            IpAddr::V6(first) => format!("6{:032x}", first.to_bits()),
        };
        let entry = format!("{}:{chain}", digits.trim_end_matches('0'));
        bytes += entry.len() + 1;
        if bytes > MAX_BYTES {
            return Err(message!(
                "dns-networks-imported-lines-take-more",
                "the networks of its `imported_lines` take more than {MAX_BYTES} bytes; name fewer or wider lines, \
                 or take OverSea from an inverted list of China's networks"
            ));
        }
        entries.push(entry);
    }
    Ok(entries.chunks(RANGES_PER_PART).map(|part| part.join(" ")).collect())
}
