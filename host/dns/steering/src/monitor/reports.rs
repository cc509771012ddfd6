//! The health check results that all members have reported, at one moment.

use std::collections::BTreeMap;

use portolan_dns::LineCode;
use portolan_types::MemberId;

use crate::monitor::observations::{MemberView, Observations};

/// The health check observations of all members. Cheap to clone.
#[derive(Clone, Default)]
pub struct MemberReports(pub(crate) Vec<MemberReport>);

#[derive(Clone)]
pub(crate) struct MemberReport {
    pub(crate) id: MemberId,
    pub(crate) is_voter: bool,
    pub(crate) view: MemberView,
}

/// The health check results of the responding members that check from an ISP line, by line.
pub(crate) type Observers<'a> = BTreeMap<&'a LineCode, Vec<&'a Observations>>;

impl MemberReports {
    /// Whether `other` has exactly the same observations.
    pub fn is_same(&self, other: &Self) -> bool {
        let mut pairs = self.0.iter().zip(&other.0);
        self.0.len() == other.0.len()
            && pairs.all(|(one, other)| one.view.observations.ptr_eq(&other.view.observations))
    }

    /// Whether any member reports a health check target whose probes have only recently begun to time out. A service
    /// may be configured to wait out such a short outage instead of failing over.
    pub(crate) fn has_silence(&self) -> bool {
        self.0.iter().flat_map(|it| it.view.observations.values()).any(|it| it.silent_s.is_some())
    }

    /// All voters, whether they answer or not.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &MemberView> {
        self.0.iter().filter(|it| it.is_voter).map(|it| &it.view)
    }

    pub(crate) fn observers(&self) -> Observers<'_> {
        let mut observers = Observers::new();
        for MemberReport { view, .. } in &self.0 {
            if let Some((line, seen)) = view.line().zip(view.observations()) {
                observers.entry(line).or_default().push(seen);
            }
        }
        observers
    }
}
