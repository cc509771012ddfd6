//! Prometheus gauges for the number of troubles of each kind, and for members whose outage is expected.

use portolan_types::{MemberId, Trouble, TroubleKind};
use prometheus::{IntGaugeVec, Opts, Registry};

use crate::status::Status;

/// The gauge `portolan_trouble`. Every trouble kind has a series from the start, even at zero.
pub(crate) struct TroubleGauges(IntGaugeVec);

impl TroubleGauges {
    /// Registers the metric family `portolan_trouble`.
    pub(crate) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let help = "Troubles by kind. A member counts its own, and the leader counts all.";
        let gauges = IntGaugeVec::new(Opts::new("portolan_trouble", help), &["kind"])?;
        registry.register(Box::new(gauges.clone()))?;
        let gauges = Self(gauges);
        gauges.set(&[]);
        Ok(gauges)
    }

    pub(crate) fn set(&self, troubles: &[Trouble]) {
        for kind in TroubleKind::ALL {
            let count = troubles.iter().filter(|it| it.kind == *kind).count();
            let gauge = self.0.with_label_values(&[kind.name()]);
            gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
        }
    }
}

/// Gauges that let alert rules recognise that an unreachable scrape target is a member at an evacuated site.
pub(crate) struct MemberGauges {
    info: IntGaugeVec,
    evacuated: IntGaugeVec,
}

impl MemberGauges {
    pub(crate) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let family = |name: &str, help: &str| {
            let gauges = IntGaugeVec::new(Opts::new(name, help), &["member"])?;
            registry.register(Box::new(gauges.clone())).map(|()| gauges)
        };
        Ok(Self {
            info: family("portolan_member_info", "1, with the id of this member.")?,
            evacuated: family(
                "portolan_member_evacuated",
                "1 for a member whose outage is expected. Leader only.",
            )?,
        })
    }

    /// Updates the gauges. `status` is `Some` only while this member is the leader.
    pub(crate) fn set(&self, own: MemberId, status: Option<&Status>) {
        self.info.with_label_values(&[own.to_string()]).set(1);
        self.evacuated.reset();
        let Some(status) = status else { return };
        for member in &status.group.members {
            let gauge = self.evacuated.with_label_values(&[member.id.to_string()]);
            gauge.set(status.evacuated_members.contains(&member.id).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_its_series_and_goes_back_to_zero() {
        let registry = Registry::new();
        let gauges = TroubleGauges::register(&registry).unwrap();
        let value = |kind: TroubleKind| gauges.0.with_label_values(&[kind.name()]).get();
        let series = registry.gather()[0].get_metric().len();
        assert_eq!(series, TroubleKind::ALL.len());
        for kind in TroubleKind::ALL {
            gauges.set(&[Trouble::new(*kind, "a", "b".into())]);
            let total: i64 = TroubleKind::ALL.iter().map(|kind| value(*kind)).sum();
            assert_eq!((value(*kind), total), (1, 1));
        }
        gauges.set(&[]);
        assert!(TroubleKind::ALL.iter().all(|kind| value(*kind) == 0));
    }
}
