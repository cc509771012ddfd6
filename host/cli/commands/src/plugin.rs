//! The `portolan plugin` commands that talk to a server: a member of the group, a web server or a registry.

mod download;
mod facts;
mod index;
mod install;
mod logs;
#[cfg(feature = "oci")]
pub(crate) mod oci;
mod pull;
mod search;
mod show;
mod source;

use clap::Args;
use portolan_api_types::plugins::{self, PluginView};
use portolan_plugins::{Accepted, Holder};
use portolan_troubles::{DifferingPlugin, short_digest};

pub use self::search::{INDEX_KEY_VARIABLE, INDEX_VARIABLE};
pub(crate) use self::{
    index::Index, install::Install, logs::Logs, pull::Pull, search::SearchIndex, show::Show,
};
use crate::table::{labelled_table, or_empty, word};
use crate::{ClientError, Run, Session};

/// The flags of `portolan plugin list`.
#[derive(Debug, Args)]
pub struct List {}

/// The flags of `portolan plugin accept`.
#[derive(Debug, Args)]
pub struct Accept {
    /// The plugin's name
    name: String,
    /// The digest of the version, or a prefix of it [default: the only pending version]
    #[arg(long, value_name = "DIGEST", default_value = "", hide_default_value = true)]
    digest: String,
    /// Accept the version even if it would break some users of the plugin
    #[arg(long)]
    force: bool,
}

/// A plugin to roll back.
#[derive(Debug, Args)]
pub struct Rollback {
    /// The plugin's name
    name: String,
    /// Roll back even if the previous version would break some users of the plugin
    #[arg(long)]
    force: bool,
}

/// A plugin to remove.
#[derive(Debug, Args)]
pub struct Remove {
    /// The plugin's name
    name: String,
}

impl Run for List {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let reply = session.api.call(plugins::list()).await?;
        session.print(&reply, |all| plugins_table(&all.plugins, session.width()))
    }
}

impl Run for Accept {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let accept = plugins::accept(&self.name, &self.digest, self.force);
        session.query(accept, accepted_text).await
    }
}

impl Run for Rollback {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let roll_back = plugins::roll_back(&self.name, self.force);
        session.query(roll_back, accepted_text).await
    }
}

impl Run for Remove {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let sentence = format!("the plugin {} is removed", self.name);
        session.change(plugins::remove(&self.name), &sentence).await
    }
}

/// Says which version of the plugin is active now, which members have it, and why the others do not have it yet.
fn accepted_text(accepted: Accepted) -> String {
    let (name, version, members) = (accepted.name, accepted.version, accepted.members);
    let have = members.iter().filter(|member| member.missing.is_none());
    let have: Vec<String> = have.map(|member| member.member.to_string()).collect();
    let mut lines = vec![format!(
        "the group runs version {version} of the plugin {name} ({}); member {} has it",
        short_digest(&accepted.digest.to_string()),
        have.join(", ")
    )];
    lines.extend(members.iter().filter_map(|Holder { member, missing }| {
        let reason = missing.as_ref()?;
        Some(format!("member {member} gets it later: {reason}"))
    }));
    lines.join("\n")
}

/// Formats a version with its short digest, such as `0.1.0 (ab12cd34ef56)`.
fn version_text(version: Option<&String>, digest: Option<&String>) -> String {
    match (version, digest) {
        (Some(version), Some(digest)) => format!("{version} ({})", short_digest(digest)),
        (version, _) => or_empty(version),
    }
}

fn elsewhere_text(elsewhere: &DifferingPlugin) -> String {
    let member = elsewhere.member;
    match version_text(elsewhere.version.as_ref(), elsewhere.digest.as_ref()).as_str() {
        "" => format!("member {member} runs none"),
        version => format!("member {member} runs {version}"),
    }
}

fn plugins_table(plugins: &[PluginView], width: Option<u16>) -> String {
    let rows = plugins.iter().map(|plugin| {
        let digest = plugin.status.digest.as_deref().map_or("", short_digest);
        let elsewhere: Vec<String> = plugin.elsewhere.iter().map(elsewhere_text).collect();
        [
            ("PLUGIN", plugin.status.name.clone()),
            ("VERSION", or_empty(plugin.status.version.as_ref())),
            ("DIGEST", digest.to_owned()),
            ("INCLUDED", or_empty(plugin.status.included.then_some("yes"))),
            ("SIGNED BY", or_empty(plugin.status.signed_by.as_ref())),
            ("STATE", word(&plugin.status.state)),
            ("ELSEWHERE", elsewhere.join(", ")),
            ("ERROR", or_empty(plugin.status.error.as_ref())),
        ]
    });
    labelled_table(rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::show::plugin_text;
    use super::*;

    #[test]
    fn a_pending_version_shows_its_changes_and_the_accept_command() {
        let mut plugins = json!([
            {"name": "alidns", "version": "0.1.0", "digest": "aaaaaaaaaaaaaaaa", "state": "ready", "error": null,
             "accepted": {"by": "admin", "at_ms": 0, "previous": null},
             "elsewhere": [{"member": 3, "version": null, "digest": null}]},
            {"name": "alidns", "version": "0.2.0", "digest": "bbbbbbbbbbbbbbbb", "state": "held", "error": null,
             "signed_by": "1E9BECC6CA18631E",
             "held": {"from": "0.1.0", "to": "0.2.0", "hosts": ["new.example"], "credentials": [],
                      "settings": ["region"], "imports": [],
                      "breaks": [{"user": "the provider ali", "reason": "settings: no region"}]}},
        ]);
        for plugin in plugins.as_array_mut().unwrap() {
            let unused = json!({"file": "", "imports": [], "calls": 0, "failures": 0, "last_failures": [], "breaker": []});
            plugin.as_object_mut().unwrap().extend(unused.as_object().cloned().unwrap());
        }
        let plugins: Vec<PluginView> = from_value(plugins).unwrap();
        let expected = "\
PLUGIN  VERSION  DIGEST        SIGNED BY         STATE  ELSEWHERE
alidns  0.1.0    aaaaaaaaaaaa                    ready  member 3 runs none
alidns  0.2.0    bbbbbbbbbbbb  1E9BECC6CA18631E  held";
        assert_eq!(plugins_table(&plugins, None), expected);
        let expected = "\
alidns 0.1.0 (aaaaaaaaaaaa): ready, accepted by admin at 1970-01-01T00:00:00.000Z
  member 3 runs none";
        assert_eq!(plugin_text(&plugins[0]), expected);
        let expected = "\
alidns 0.2.0 (bbbbbbbbbbbb): held
  signed with the key 1E9BECC6CA18631E
  new hosts: new.example
  changed settings: region
  would break the provider ali: settings: no region
  accept it with `portolan plugin accept alidns --digest bbbbbbbbbbbb`";
        assert_eq!(plugin_text(&plugins[1]), expected);
    }

    #[test]
    fn members_that_get_a_version_later_are_named() {
        let accepted = json!({"name": "alidns", "version": "0.2.0", "digest": "b".repeat(64), "members": [
            {"member": 1, "missing": null}, {"member": 2, "missing": "no answer"}, {"member": 3, "missing": null},
        ]});
        let text = accepted_text(from_value(accepted).unwrap());
        let expected = "the group runs version 0.2.0 of the plugin alidns (bbbbbbbbbbbb); member 1, 3 has it\n\
                        member 2 gets it later: no answer";
        assert_eq!(text, expected);
    }
}
