//! The kinds of plugins: what each one exports and may import.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The kind of a plugin, determined by its exports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PluginKind {
    /// Reads and changes the zones of a DNS service: `portolan:dns/dns-provider` or
    /// `portolan:records/records-provider`.
    DnsProvider,
    /// Proposes moves of slots: `portolan:migration/migration-policy`.
    MigrationPolicy,
    /// Delivers alarms to a service: `portolan:notify/notifier`.
    Notifier,
    /// Proposes which sites answer for each ISP line of a service's DNS name: `portolan:steering/steering-policy`.
    SteeringPolicy,
    /// Observes something that is active at one site at a time, such as a database, and moves it to another site:
    /// `portolan:site/site-resource`.
    SiteResource,
    /// A kind that only a later release knows.
    #[serde(untagged)]
    #[schemars(skip)]
    Later(portolan_types::LaterWord),
}

impl PluginKind {
    /// Why a plugin of this kind may not import the interface `import`. `None` if it may.
    pub(crate) fn refusal(self, import: &str) -> Option<&'static str> {
        if matches!(self, Self::Notifier | Self::SiteResource) {
            let sends_dns = import.starts_with("portolan:plugin/dns-message@");
            return sends_dns.then_some("it reaches its service over HTTP");
        }
        if self == Self::DnsProvider || PURE.iter().any(|package| import.starts_with(package)) {
            return None;
        }
        let is_clock = import.starts_with("portolan:plugin/clock");
        Some(match import.split('/').next().unwrap_or_default() {
            _ if self == Self::SteeringPolicy => {
                "a proposal depends on nothing but the snapshot and the settings; use no clock, and no hash \
                 table that seeds itself (in Rust: BTreeMap for HashMap)"
            }
            "wasi:random" => {
                "the same snapshot must give the same plan; use the snapshot's seed, and no hash \
                 table that seeds itself (in Rust: BTreeMap for HashMap)"
            }
            _ if is_clock => {
                "the same snapshot must give the same plan, whenever it is asked for; \
                 take the time from the snapshot"
            }
            _ => "a plan depends on nothing but the snapshot and the settings",
        })
    }

    /// What a component of this kind may import, for error texts.
    pub(crate) fn offered(self) -> &'static str {
        match self {
            Self::DnsProvider => "all of portolan:plugin and of WASI 0.2",
            Self::MigrationPolicy => "portolan:plugin/log, and wasi:cli and wasi:io",
            Self::Notifier | Self::SiteResource => "the rest of portolan:plugin, and WASI 0.2",
            Self::SteeringPolicy | Self::Later(_) => Self::MigrationPolicy.offered(),
        }
    }
}

/// The imports allowed to deterministic plugins (policies): the log, and the WASI interfaces that standard libraries
/// always link. Those provide no arguments, no environment and an empty stdin, and [no clock](crate::no_clock).
const PURE: [&str; 4] = ["portolan:plugin/log@", "wasi:cli/", "wasi:clocks/", "wasi:io/"];

impl fmt::Display for PluginKind {
    /// Formats the kind for use in a sentence, such as `DNS provider`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DnsProvider => "DNS provider",
            Self::MigrationPolicy => "migration policy",
            Self::Notifier => "notifier",
            Self::SteeringPolicy => "steering policy",
            Self::SiteResource => "site resource",
            Self::Later(word) => word.as_str(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notifier_may_import_everything_but_dns_messages() {
        let refuses = |import| PluginKind::Notifier.refusal(import).is_some();
        assert!(refuses("portolan:plugin/dns-message@0.2.0"));
        assert!(!refuses("portolan:plugin/http@0.2.0"));
        assert!(!refuses("wasi:http/outgoing-handler@0.2.0"));
    }

    #[test]
    fn policy_may_import_the_log_but_nothing_nondeterministic() {
        let policy = PluginKind::MigrationPolicy;
        for (import, expected) in [
            ("portolan:plugin/log@0.2.0", None),
            ("wasi:cli/environment@0.2.6", None),
            ("wasi:io/streams@0.2.6", None),
            ("wasi:clocks/monotonic-clock@0.2.6", None),
            ("portolan:plugin/clock@0.2.0", Some("take the time from the snapshot")),
            ("wasi:random/insecure-seed@0.2.6", Some("the snapshot's seed")),
            ("wasi:http/outgoing-handler@0.2.0", Some("depends on nothing but the snapshot")),
            ("portolan:plugin/http@0.2.0", Some("depends on nothing but the snapshot")),
            ("portolan:plugin/credentials@0.2.0", Some("depends on nothing but")),
            ("wasi:filesystem/preopens@0.2.6", Some("depends on nothing but")),
        ] {
            let refusal = policy.refusal(import);
            assert_eq!(refusal.is_some(), expected.is_some(), "{import}");
            assert!(refusal.unwrap_or_default().contains(expected.unwrap_or_default()));
            assert_eq!(PluginKind::DnsProvider.refusal(import), None);
        }
    }
}
