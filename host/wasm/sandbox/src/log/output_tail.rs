//! Keeps a plugin's last output, to explain a crash.

use std::collections::VecDeque;

use super::shortened;

/// The maximum number of characters kept of one line. The beginning is kept, because that is where a crash's reason is.
const LONGEST: usize = 500;

/// The maximum total size of the kept lines, in bytes. The last line is always kept.
const MOST: usize = 2_000;

/// The last lines that a plugin has written to stdout or stderr.
///
/// One line is not enough, because each language prints the reason for a crash in a different place: Rust after the
/// source location, JavaScript before the stack trace, and Python between its traceback and its runtime's panic.
#[derive(Default)]
pub(super) struct OutputTail {
    lines: VecDeque<String>,
    bytes: usize,
}

impl OutputTail {
    pub(super) fn add(&mut self, line: &str) {
        let line = line.trim();
        // Skip empty lines and the `note:` line about backtraces that a Rust panic prints, which is useless in a
        // plugin's error message.
        if line.is_empty() || line.starts_with("note: ") {
            return;
        }
        let line = shortened(line, LONGEST);
        self.bytes += line.len();
        self.lines.push_back(line);
        while self.bytes > MOST && self.lines.len() > 1 {
            let first = self.lines.pop_front().unwrap_or_default();
            self.bytes -= first.len();
        }
    }

    /// The kept lines joined into one line. `None` if there was no output.
    pub(super) fn text(&self) -> Option<String> {
        let mut text = String::new();
        for line in &self.lines {
            if !text.is_empty() {
                text.push_str(if text.ends_with(':') { " " } else { " | " });
            }
            text.push_str(line);
        }
        (!text.is_empty()).then_some(text)
    }
}
