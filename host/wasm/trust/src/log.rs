//! Collects a plugin's log from all members, because a plugin runs on the Raft leader, or on any member that an API
//! client asks for a plan of changes.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::{Member, MemberId};
use portolan_sandbox::{LogLine, Plugins};
use portolan_types::{InvalidValue, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The topic of the peer request for a plugin's log. The request has the plugin's name and the time of the last known
/// line, and the answer has the later lines.
pub(crate) const TOPIC: &str = "plugin-log";
const WITHIN: Duration = Duration::from_secs(2);

/// The latest log lines of a plugin, from all members.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Log {
    /// The log lines, oldest first.
    pub lines: Vec<MemberLine>,
    /// The [`LogCursor`] to pass in the next request, to get only newer lines.
    pub next: String,
    /// The members that did not answer.
    pub silent: Vec<MemberId>,
}

/// A plugin's log line, and the member on which it was logged.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct MemberLine {
    /// The member on which the plugin ran.
    pub member: MemberId,
    /// The log line.
    #[serde(flatten)]
    pub line: LogLine,
}

/// A position in a plugin's log: the time of the last known line for each member, because their clocks differ. Written
/// as `1-17000_2-16990`.
#[derive(Debug)]
pub struct LogCursor(BTreeMap<MemberId, u64>);

impl FromStr for LogCursor {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let pair = |pair: &str| {
            let (member, at_us) = pair.split_once('-')?;
            member.parse().ok().zip(at_us.parse().ok())
        };
        let pairs: Option<_> = text.split_terminator('_').map(pair).collect();
        pairs.map(Self).ok_or_else(|| {
            message!(
                "plugin-not-next-earlier-answer",
                "this is not the `next` of an earlier answer"
            )
            .into()
        })
    }
}

pub(crate) fn answer(plugins: &Plugins, question: &[u8]) -> Option<Vec<u8>> {
    let (name, after_us): (String, u64) = serde_json::from_slice(question).ok()?;
    serde_json::to_vec(&plugins.log(&name, after_us)).ok()
}

pub(crate) async fn gather(
    member: &Member,
    plugins: &Plugins,
    name: &str,
    LogCursor(mut known): LogCursor,
) -> Log {
    let members: Vec<MemberId> = member.addresses().into_keys().collect();
    let asked = members.iter().copied().map(|id| {
        let after_us = known.get(&id).copied().unwrap_or_default();
        async move {
            if id == member.id() {
                return Some(plugins.log(name, after_us));
            }
            let question = serde_json::to_vec(&(name, after_us)).ok()?;
            serde_json::from_slice(&member.ask(id, TOPIC, question, WITHIN).await.ok()?).ok()
        }
    });
    let answers = join_all(asked).await;
    let mut log = Log::default();
    for (member, lines) in members.into_iter().zip(answers) {
        log.silent.extend(lines.is_none().then_some(member));
        for line in lines.into_iter().flatten() {
            known.insert(member, line.at_us);
            log.lines.push(MemberLine { member, line });
        }
    }
    log.lines.sort_by_key(|it| it.line.at_us);
    let pairs: Vec<String> =
        known.iter().map(|(member, at_us)| format!("{member}-{at_us}")).collect();
    log.next = pairs.join("_");
    log
}
