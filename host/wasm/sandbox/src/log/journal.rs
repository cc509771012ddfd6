//! Keeps the latest log lines of each plugin, for `portolan plugin log`.

use std::collections::{HashMap, VecDeque};

use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::CallSite;

/// How many log lines are kept for each plugin, and the maximum length of a line in bytes.
const LINES: usize = 250;
const LONGEST: usize = 2_500;

/// A line that a plugin logged or printed, or the reason why the sandbox ended one of its calls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// When the line was logged, in microseconds since 1970. Strictly increasing for each plugin on a member.
    pub at_us: u64,
    /// `error`, `warn`, `info`, `debug` or `trace`.
    pub level: String,
    /// The binding (the plugin's configured use, such as a DNS account) that the call was for.
    pub binding: String,
    /// The function that was called.
    pub function: String,
    /// The message, and its fields.
    pub text: String,
}

/// The latest log lines of each plugin. They are keyed by plugin name, so that a new version continues the same log.
#[derive(Default)]
pub(crate) struct Journal(Mutex<HashMap<String, VecDeque<LogLine>>>);

impl Journal {
    pub(crate) fn add(&self, at: &CallSite, level: &str, text: &str) {
        let now = portolan_types::group_clock::since_epoch();
        let mut plugins = self.0.lock();
        let lines = plugins.entry(at.plugin.clone()).or_default();
        let earliest = lines.back().map_or(0, |last| last.at_us + 1);
        if lines.len() == LINES {
            lines.pop_front();
        }
        lines.push_back(LogLine {
            at_us: earliest.max(now.as_micros().try_into().unwrap_or_default()),
            level: level.to_owned(),
            binding: at.binding.clone(),
            function: at.function.to_owned(),
            text: text[..text.floor_char_boundary(LONGEST)].trim_end().to_owned(),
        });
    }

    pub(crate) fn lines(&self, plugin: &str, after_us: u64) -> Vec<LogLine> {
        let plugins = self.0.lock();
        let lines = plugins.get(plugin).into_iter().flatten();
        lines.filter(|line| line.at_us > after_us).cloned().collect()
    }
}
