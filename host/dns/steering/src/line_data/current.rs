//! A member's decoded and merged view of the mapping of IP networks to ISP lines in its local store.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_consensus::State;
use portolan_consensus::documents::{Stored, decode};
use portolan_dns::LineCode;
use portolan_networks::{LineMatch, LineTable, PackedNetworks, RankedNetworks, merge};
use portolan_types::{Message, Revision, ToMessage as _, Trouble, TroubleKind, message};

use crate::line_data::source::{SOURCES, SPACE, Source, Version, digest};
use crate::line_data::view::LineSourceView;

/// The names of the imported lists of IP networks that cannot be read, each with the reason.
type Faults = Vec<(String, Message)>;

/// The line sources (imported lists of IP networks with their ISP lines) and their merged networks, as of one store
/// revision.
#[derive(Default)]
pub(crate) struct Current {
    pub(crate) revision: Revision,
    pub(crate) sources: BTreeMap<String, Stored<Source>>,
    /// The imported lists of IP networks whose documents cannot be decoded, each with the reason.
    unreadable: Faults,
    pub(crate) merged: Arc<Merged>,
}

/// The merged IP networks of all imported lists that map networks to ISP lines.
#[derive(Default)]
pub(crate) struct Merged {
    /// The inputs of the merge: the name, priority and version of each imported list of IP networks that has data.
    basis: Vec<(String, Option<u32>, Version)>,
    in_force: BTreeMap<String, SourceInForce>,
    /// The imported lists of IP networks whose stored data cannot be read.
    damaged: Faults,
    pub(crate) table: Arc<LineTable>,
}

/// The IP networks in use from one imported list that maps networks to ISP lines.
pub(crate) struct SourceInForce {
    pub(crate) priority: u32,
    pub(crate) lines: Vec<LineCode>,
    pub(crate) overruled: usize,
    networks: PackedNetworks,
}

impl Current {
    /// Reads the imported lists of IP networks from a newer store state. The networks are merged again only if they or
    /// their priorities have changed.
    pub(crate) fn next(&self, state: &State) -> Self {
        let (sources, unreadable) = Self::sources_in(state);
        let basis = Vec::from_iter(sources.iter().filter_map(|(name, Stored { document, .. })| {
            Some((name.clone(), document.priority, document.data.clone()?))
        }));
        let merged = match basis == self.merged.basis {
            true => Arc::clone(&self.merged),
            false => Arc::new(Merged::new(basis, state)),
        };
        Self { revision: state.revision(), sources, unreadable, merged }
    }

    /// Decodes the stored lists of IP networks with their ISP lines. Returns the readable lists, and the errors of the
    /// unreadable ones.
    pub(crate) fn sources_in(state: &State) -> (BTreeMap<String, Stored<Source>>, Faults) {
        let (mut sources, mut unreadable) = (BTreeMap::new(), Vec::new());
        for (key, record) in state.range(SPACE, SOURCES, "") {
            let name = key.strip_prefix(SOURCES).unwrap_or(&key).to_owned();
            match decode::<Source>(&key, &record.value) {
                Ok(document) => {
                    let (created, modified) = (record.created, record.modified);
                    sources.insert(name, Stored { document, created, modified });
                }
                Err(error) => unreadable.push((name, error.to_message())),
            }
        }
        (sources, unreadable)
    }

    pub(crate) fn view(&self, name: &str) -> Option<LineSourceView> {
        let in_force = self.merged.in_force.get(name);
        Some(LineSourceView::new(name, self.sources.get(name)?, in_force))
    }

    pub(crate) fn troubles(&self) -> Vec<Trouble> {
        let lost = self.unreadable.iter().chain(&self.merged.damaged).map(|(name, reason)| {
            let message = message!(
                "dns-networks-line-source-not-force",
                "the networks of the line source {name} are not in force: {reason}"
            );
            Trouble::new(TroubleKind::LineData, name, message)
        });
        let sources = self.sources.iter();
        let waiting = sources.filter_map(|(name, stored)| stored.document.trouble(name));
        lost.chain(waiting).collect()
    }
}

impl Merged {
    fn new(basis: Vec<(String, Option<u32>, Version)>, state: &State) -> Self {
        let (mut in_force, mut damaged) = (BTreeMap::new(), Vec::new());
        for (name, priority, version) in &basis {
            match load(version, state) {
                Ok(networks) => {
                    let source = SourceInForce {
                        priority: priority.unwrap_or(networks.usual_priority()),
                        lines: networks.by_line().into_keys().collect(),
                        overruled: 0,
                        networks,
                    };
                    in_force.insert(name.clone(), source);
                }
                Err(reason) => damaged.push((name.clone(), reason)),
            }
        }
        let (table, overruled) =
            merge(&Vec::from_iter(in_force.values().map(SourceInForce::ranked)));
        for (source, overruled) in in_force.values_mut().zip(overruled) {
            source.overruled = overruled;
        }
        tracing::info!(sources = in_force.len(), ranges = table.range_count(), "line data loaded");
        Self { basis, in_force, damaged, table: Arc::new(table) }
    }

    pub(crate) fn matches(&self, address: IpAddr) -> Vec<LineMatch> {
        let sources = self.in_force.iter();
        LineMatch::all(sources.map(|(name, it)| (name.as_str(), it.ranked())), address)
    }
}

impl SourceInForce {
    fn ranked(&self) -> RankedNetworks<'_> {
        RankedNetworks { priority: self.priority, networks: &self.networks }
    }
}

fn load(version: &Version, state: &State) -> Result<PackedNetworks, Message> {
    let chunks = version.keys().filter_map(|key| Some(state.get(SPACE, &key)?.value));
    let bytes = Vec::from_iter(chunks).concat();
    if digest(&bytes) != version.digest {
        return Err(message!(
            "dns-damaged-store",
            "they are damaged in the store; delete the source, and import it again"
        ));
    }
    PackedNetworks::parse(bytes).map_err(|error| error.to_message())
}
