//! The worlds in `wit/`. Each has one version, and components for earlier versions are refused.

use crate::{LoadError, PluginKind};

/// A WIT world that a plugin can implement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum World {
    Provider,
    Records,
    Policy,
    Notify,
    Steering,
    Resource,
}

impl World {
    pub(crate) const ALL: [Self; 6] =
        [Self::Provider, Self::Records, Self::Policy, Self::Notify, Self::Steering, Self::Resource];

    /// The world that a manifest names, whatever its version.
    pub(crate) fn named(id: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|world| unversioned(world.id()) == unversioned(id))
    }

    /// The world's full name, as a manifest has it.
    pub(crate) fn id(self) -> &'static str {
        match self {
            Self::Provider => "portolan:dns/dns-provider@0.3.0",
            Self::Records => "portolan:records/records-provider@0.4.0",
            Self::Policy => "portolan:migration/migration-policy@0.3.0",
            Self::Notify => "portolan:notify/notifier@0.1.0",
            Self::Steering => "portolan:steering/steering-policy@0.1.0",
            Self::Resource => "portolan:site/site-resource@0.1.0",
        }
    }

    /// The full name of the interface that the world exports.
    pub(crate) fn interface(self) -> &'static str {
        match self {
            Self::Provider => "portolan:dns/provider@0.3.0",
            Self::Records => "portolan:records/records@0.4.0",
            Self::Policy => "portolan:migration/policy@0.3.0",
            Self::Notify => "portolan:notify/notify@0.1.0",
            Self::Steering => "portolan:steering/policy@0.1.0",
            Self::Resource => "portolan:site/control@0.1.0",
        }
    }

    /// The names of the functions in that interface.
    pub(crate) fn functions(self) -> impl Iterator<Item = &'static str> {
        let names = match self {
            Self::Provider => "describe zones lines read normalize apply find-zone poll",
            Self::Records => {
                "describe list-zones list-records add-record update-record delete-record \
                 find-zone check-records"
            }
            Self::Policy => "describe validate propose",
            Self::Notify => "describe deliver",
            Self::Steering => "validate steer",
            Self::Resource => "observe readiness move-to",
        };
        names.split_whitespace()
    }

    /// The kind of plugin that implements the world.
    pub(crate) fn kind(self) -> PluginKind {
        match self {
            Self::Provider | Self::Records => PluginKind::DnsProvider,
            Self::Policy => PluginKind::MigrationPolicy,
            Self::Notify => PluginKind::Notifier,
            Self::Steering => PluginKind::SteeringPolicy,
            Self::Resource => PluginKind::SiteResource,
        }
    }

    /// The error for the plugin `name` of this world, which is built for `found`, an earlier world or interface.
    pub(crate) fn retired(self, name: &str, found: &str) -> LoadError {
        let world = unversioned(self.id()).rsplit('/').next().unwrap_or_default();
        LoadError::RetiredInterface {
            name: name.to_owned(),
            found: found.to_owned(),
            world: world.to_owned(),
            current: self.id().to_owned(),
        }
    }
}

/// Whether `name` is the same interface or world as `known`, in a compatible version according to semantic versioning.
pub(crate) fn compatible(name: &str, known: &str) -> bool {
    versions(name, known).is_some_and(|(own, known)| own == known)
}

/// Whether `name` is the same interface or world as `known`, in an earlier version that is not compatible.
pub(crate) fn precedes(name: &str, known: &str) -> bool {
    versions(name, known).is_some_and(|(own, known)| own < known)
}

/// The part that compatible versions share: the major version, and for 0.x also the minor version.
type Series = (u64, u64);

/// The versions of two names, if nothing else differs.
fn versions(one: &str, other: &str) -> Option<(Series, Series)> {
    series(one).zip(series(other)).filter(|_| unversioned(one) == unversioned(other))
}

fn series(name: &str) -> Option<Series> {
    let mut parts = name.split_once('@')?.1.splitn(3, '.').map(str::parse::<u64>);
    let mut number = || parts.next()?.ok();
    let (major, minor, _patch) = (number()?, number()?, number()?);
    Some((major, if major == 0 { minor } else { 0 }))
}

fn unversioned(name: &str) -> &str {
    name.split_once('@').map_or(name, |(name, _)| name)
}
