//! The part of a zone that a reconcile round or a preview of changes covers.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{DomainName, RecordKey, at_name};

/// The part of a zone that a reconcile round or a preview of changes covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scope {
    /// The whole zone.
    Zone,
    /// The scope covers all record sets at these domain names, rather than the whole zone.
    Names(BTreeSet<DomainName>),
}

/// How many names are processed in one batch, so that the first of many changes need not wait for the last.
const NAMES: usize = 500;

impl Scope {
    /// Splits the scope into independent batches of at most `NAMES` names. A whole zone is not split.
    pub fn parts(self) -> Vec<Self> {
        let Self::Names(mut names) = self else {
            return vec![self];
        };
        let mut parts = Vec::new();
        while let Some(after) = names.iter().nth(NAMES).cloned() {
            let rest = names.split_off(&after);
            parts.push(Self::Names(std::mem::replace(&mut names, rest)));
        }
        parts.push(Self::Names(names));
        parts
    }

    /// Iterates over the entries of `map` whose domain name is in this scope, which is either the whole zone or a set
    /// of names.
    pub fn entries<'a, T>(
        &'a self,
        map: &'a BTreeMap<RecordKey, T>,
    ) -> Box<dyn Iterator<Item = (&'a RecordKey, &'a T)> + 'a> {
        match self {
            Self::Zone => Box::new(map.iter()),
            Self::Names(names) => Box::new(names.iter().flat_map(move |name| at_name(map, name))),
        }
    }

    /// Whether a name is in the scope.
    pub fn has(&self, name: &DomainName) -> bool {
        match self {
            Self::Zone => true,
            Self::Names(names) => names.contains(name),
        }
    }
}
