//! Plugin troubles: plugins that do not run, that differ between members, or whose new version waits for an operator.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use portolan_consensus::MemberId;
use portolan_plugins::PluginTrust;
use portolan_sandbox::{PluginState, PluginStatus};
use portolan_types::{Joined as _, Message, Trouble, TroubleKind, age_ms, message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conditions::{ConditionSource, Conditions};
use crate::report::Reports;

/// For this many milliseconds after the group trusts a plugin version, differences between members are not reported:
/// the members apply the change, and are queried, at different moments.
const SPREADS_MS: u64 = 10_000;

impl ConditionSource for PluginTrust {
    const SUBJECT: &'static str = "plugins";
    type View = Vec<PluginFact>;
    type Error = Infallible;

    async fn conditions(&self, member: MemberId) -> Result<(Self::View, Conditions), Self::Error> {
        let is_new = |name: &str| {
            self.is_succeeded(name)
                || self.record(name).is_some_and(|it| age_ms(it.at_ms, now_ms()) < SPREADS_MS)
        };
        let facts = self.list().await.into_iter().map(|status| PluginFact {
            is_spare: self.is_spare(&status),
            is_new: is_new(&status.name),
            ..status.into()
        });
        let installed: Vec<PluginFact> = facts.collect();
        let retired = self.retired_in_use(installed.iter().map(|it| it.name.as_str())).await;
        let mut troubles = failed(member, &installed);
        troubles.retain(|it| retired.iter().all(|plugin| plugin.name != it.subject));
        let kind = TroubleKind::PluginRetired;
        troubles.extend(retired.iter().map(|it| Trouble::new(kind, &it.name, it.explain())));
        Ok((installed, troubles.into_iter().collect()))
    }
}

/// The state of one plugin on one member, as that member reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PluginFact {
    name: String,
    version: Option<String>,
    /// The digest of the component that runs.
    digest: Option<String>,
    /// Why the plugin's current file does not run.
    error: Option<Message>,
    /// Whether the plugin is still being compiled or fetched. It then either runs or gets an error.
    #[serde(default)]
    is_compiling: bool,
    /// Whether this version is held back because the group trusts another version.
    #[serde(default)]
    is_held: bool,
    /// Whether the plugin is bundled with the program and unused.
    #[serde(default)]
    is_spare: bool,
    /// Whether the group trusted a version of this plugin within the last few seconds, or will trust this one once all
    /// members are upgraded.
    #[serde(default)]
    is_new: bool,
}

impl PluginFact {
    /// Returns the plugin's content digest if the plugin is called `name` and is waiting for an operator to trust it.
    /// Otherwise `None`.
    pub fn held_as(self, name: &str) -> Option<String> {
        self.digest.filter(|_| self.is_held && self.name == name)
    }

    fn runs_as(&self, name: &str) -> bool {
        self.name == name && !self.is_held
    }
}

impl From<PluginStatus> for PluginFact {
    fn from(status: PluginStatus) -> Self {
        let is_awaited = status.state == PluginState::Awaited;
        let is_fine = match status.state {
            PluginState::Ready | PluginState::Compiling | PluginState::Held => true,
            PluginState::Awaited => status.error.is_none(),
            PluginState::Outdated | PluginState::Failed => false,
        };
        let error = status
            .error
            .unwrap_or_else(|| message!("status-it-was-not-loaded", "it was not loaded"));
        Self {
            name: status.name,
            version: status.version,
            digest: status.digest,
            error: (!is_fine).then_some(error),
            is_compiling: status.compiling_ms.is_some() || is_awaited,
            is_held: status.state == PluginState::Held,
            is_spare: false,
            is_new: false,
        }
    }
}

/// The plugins of one member that do not run.
fn failed(member: MemberId, plugins: &[PluginFact]) -> Vec<Trouble> {
    let failed = plugins.iter().filter_map(|plugin| {
        let error = plugin.error.as_ref()?;
        let name = &plugin.name;
        let text = message!(
            "status-current-file-plugin-not-run",
            "the current file of the plugin {name} does not run on member {member}: {error}"
        );
        Some(Trouble::new(TroubleKind::PluginFailed, name, text))
    });
    failed.collect()
}

/// Reports plugins that differ between members or are missing on some, because behaviour would then depend on which
/// member leads. Members that are still compiling the plugin are left out.
pub(crate) fn differing(members: &BTreeMap<MemberId, &[PluginFact]>) -> Vec<Trouble> {
    let running = |plugins: &'_ [PluginFact], name: &str| {
        // A plugin can be listed twice, as a broken file and as the running version. Pick the entry with a digest.
        let mut plugins = plugins.iter().filter(|plugin| plugin.runs_as(name));
        plugins.find_map(|plugin| Some((plugin.digest.clone()?, plugin.version.clone())))
    };
    let all = members.values().flat_map(|it| it.iter());
    let new = BTreeSet::from_iter(all.clone().filter(|it| it.is_new).map(|it| &it.name));
    let wanted = all.filter(|it| !it.is_held && !it.is_spare && !new.contains(&it.name));
    let names: BTreeSet<&str> = wanted.map(|it| &*it.name).collect();
    let mut troubles = Vec::new();
    for name in names {
        let mut holders: BTreeMap<_, Vec<String>> = BTreeMap::new();
        let is_compiling = |plugins: &[PluginFact]| {
            let mut plugins = plugins.iter();
            plugins.any(|it| it.runs_as(name) && it.is_compiling)
        };
        let decided = members.iter().filter(|(_, it)| !is_compiling(it));
        for (id, plugins) in decided {
            let holders = holders.entry(running(plugins, name)).or_default();
            holders.push(id.to_string());
        }
        if holders.len() < 2 {
            continue;
        }
        let parts = holders.into_iter().map(|(plugin, ids)| {
            let who = message!("status-member-ids", "member {ids}", ids = ids.join(", "));
            match plugin {
                None => message!("status-does-not-run-it", "{who} does not run it"),
                Some((digest, version)) => {
                    let version = version.unwrap_or_default();
                    message!(
                        "status-has",
                        "{who} has {version} ({short_digest})",
                        short_digest = short_digest(&digest)
                    )
                }
            }
        });
        let parts: Vec<Message> = parts.collect();
        let text = message!(
            "status-plugin-differs-between-members",
            "the plugin {name} differs between members: {parts}; put the same file on all of them",
            parts = parts.joined("; ")
        );
        troubles.push(Trouble::new(TroubleKind::PluginsDiffer, name, text));
    }
    troubles
}

/// The first 12 characters of a digest, for display.
pub fn short_digest(digest: &str) -> &str {
    digest.get(..12).unwrap_or(digest)
}

/// Reports new plugin versions that are held back until an operator trusts them. This is only a notice, not an outage.
pub(crate) fn held(members: &BTreeMap<MemberId, &[PluginFact]>) -> Vec<Trouble> {
    let mut held: BTreeMap<(&str, &str), (&str, Vec<String>)> = BTreeMap::new();
    for (id, plugins) in members {
        for plugin in plugins.iter().filter(|plugin| plugin.is_held) {
            let digest = plugin.digest.as_deref().unwrap_or_default();
            let version = plugin.version.as_deref().unwrap_or_default();
            let known = held.entry((plugin.name.as_str(), digest));
            let (_, ids) = known.or_insert((version, Vec::new()));
            ids.push(id.to_string());
        }
    }
    let held = held.into_iter().map(|((name, digest), (version, ids))| {
        let (ids, short_digest) = (ids.join(", "), short_digest(digest));
        let mut all = members.values().flat_map(|it| it.iter());
        let text = match all.any(|it| it.runs_as(name) && it.error.is_none()) {
            true => message!("status-version-plugin-waits-member-until", "version {version} of the plugin {name} waits on member {ids} until you accept it, and the version \
             before it goes on: `portolan plugin show {name}`, then `portolan plugin accept {name} --digest {short_digest}`"),
            false => message!("status-plugin-held-and-none-runs", "no version of the plugin {name} runs, and version {version} waits on member {ids} until you accept it: \
             `portolan plugin accept {name} --digest {short_digest}`"),
        };
        Trouble::new(TroubleKind::PluginHeld, name, text)
    });
    held.collect()
}

/// The version of a plugin that another member runs, where it differs from this member's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Elsewhere")]
pub struct DifferingPlugin {
    /// The member that does not run the same version of the plugin as this member.
    pub member: MemberId,
    /// The plugin version on that member. None if the member runs no version of the plugin.
    pub version: Option<String>,
    /// The digest of the plugin version on that member.
    pub digest: Option<String>,
}

/// Lists the other members that do not run the same version of the plugin as this member.
pub fn differing_from(status: &PluginStatus, reports: &Reports) -> Vec<DifferingPlugin> {
    let others = reports.iter().filter_map(|(member, report)| {
        let plugins = &report.as_ref().ok()?.plugins;
        let plugin = plugins.iter().find(|plugin| plugin.runs_as(&status.name));
        let running = plugin.filter(|plugin| !plugin.is_compiling);
        let digest = running.and_then(|plugin| plugin.digest.clone());
        (digest != status.digest).then(|| DifferingPlugin {
            member: *member,
            version: running.and_then(|plugin| plugin.version.clone()),
            digest,
        })
    });
    others.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plugin(name: &str, digest: Option<&str>, error: Option<&str>) -> PluginFact {
        PluginFact {
            name: name.into(),
            version: digest.map(|_| "1.0.0".into()),
            digest: digest.map(str::to_owned),
            error: error.map(Message::verbatim),
            is_compiling: false,
            is_held: false,
            is_spare: false,
            is_new: false,
        }
    }

    #[test]
    fn a_plugin_that_does_not_run_is_trouble() {
        let plugins = [
            plugin("good", Some("aa"), None),
            plugin("broken", None, Some("no component")),
            plugin("outdated", Some("bb"), Some("no component")),
        ];
        let failed = failed(2, &plugins);
        let subjects: Vec<&str> = failed.iter().map(|it| &*it.subject).collect();
        assert_eq!(subjects, ["broken", "outdated"]);
        let text = "the current file of the plugin broken does not run on member 2: no component";
        assert_eq!(failed[0].message, text);
    }

    #[test]
    fn plugin_differences_name_the_members() {
        let good = [plugin("a", Some("aa"), None), plugin("b", Some("bb"), None)];
        let other = [plugin("a", Some("cc"), None), plugin("b", Some("bb"), None)];
        let same = BTreeMap::from([(1, &good[..]), (2, &good[..])]);
        assert_eq!(differing(&same), []);
        let members = BTreeMap::from([(1, &good[..]), (2, &other[..]), (3, &good[..1])]);
        let differing = differing(&members);
        let texts: Vec<&str> = differing.iter().map(|it| &*it.message).collect();
        let expected = [
            "the plugin a differs between members: member 1, 3 has 1.0.0 (aa); member 2 has 1.0.0 (cc); \
             put the same file on all of them",
            "the plugin b differs between members: member 3 does not run it; member 1, 2 has 1.0.0 (bb); \
             put the same file on all of them",
        ];
        assert_eq!(texts, expected);
    }

    #[test]
    fn newly_trusted_version_is_not_reported_as_a_difference() {
        let (new, old) = (
            [PluginFact { is_new: true, ..plugin("a", Some("bb"), None) }],
            [plugin("a", Some("aa"), None)],
        );
        assert_eq!(differing(&BTreeMap::from([(1, &new[..]), (2, &old[..]), (3, &[][..])])), []);
    }

    #[test]
    fn held_version_is_reported_once_with_the_accept_command() {
        let mut both = [plugin("a", Some("aa"), None), plugin("a", Some("bb"), None)];
        both[0].is_held = true;
        let one = [plugin("a", Some("bb"), None)];
        let members = BTreeMap::from([(1, &both[..]), (2, &both[..]), (3, &one[..])]);
        assert_eq!(differing(&members), []);
        let held = held(&members);
        assert_eq!(held.len(), 1);
        assert_eq!(held[0].kind, TroubleKind::PluginHeld);
        let text = &held[0].message;
        assert!(
            text.starts_with("version 1.0.0 of the plugin a waits on member 1, 2 until"),
            "{text}"
        );
        assert!(text.ends_with("`portolan plugin accept a --digest aa`"), "{text}");
    }

    #[test]
    fn unused_bundled_plugin_differs_only_from_an_installed_one() {
        let spare = |digest| PluginFact { is_spare: true, ..plugin("a", Some(digest), None) };
        let included = [spare("aa")];
        let troubles = |other: &[PluginFact]| {
            differing(&BTreeMap::from([(1, &included[..]), (2, other)])).len()
        };
        assert_eq!(troubles(&[spare("bb")]), 0);
        assert_eq!(troubles(&[]), 0);
        assert_eq!(troubles(&[plugin("a", Some("aa"), None)]), 0);
        assert_eq!(troubles(&[plugin("a", Some("bb"), None)]), 1);
    }

    #[test]
    fn members_that_compile_a_plugin_do_not_differ_yet() {
        let old = [plugin("a", Some("aa"), None)];
        let mut new = [plugin("a", Some("bb"), None)];
        let troubles = |new: &[PluginFact]| differing(&BTreeMap::from([(1, &old[..]), (2, new)]));
        assert_eq!(troubles(&new).len(), 1);
        new[0].is_compiling = true;
        assert_eq!(troubles(&new), []);
        assert_eq!(failed(2, &new), []);
    }
}
