//! The lines of standard input.

use std::io::{self, BufRead, IsTerminal as _, Read as _};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};
use tokio::sync::mpsc::{Receiver, channel};

use crate::demo::command::Command;

/// The maximum length of an input line, in bytes. A longer line is truncated and matches no command.
const MAX_LINE: usize = 80;
/// How often a demo in the background checks whether it is in the foreground again.
const BACKGROUND_PAUSE: Duration = Duration::from_millis(500);

/// Returns a channel with the lines of stdin. Ctrl-D at a terminal becomes `quit`. The end of a file or a pipe does
/// not, so that the demo can run without input.
pub(crate) fn lines() -> Receiver<String> {
    let (sender, lines) = channel(1);
    // Use a thread, not a task: at shutdown the runtime would wait for the blocking read.
    thread::spawn(move || {
        // With SIGTTIN blocked, a read from a background job fails instead of stopping the process.
        let _ = SigSet::from(Signal::SIGTTIN).thread_block();
        let mut input = io::stdin().lock();
        loop {
            let line = match (read_line(&mut input), input.is_terminal()) {
                (Ok(Some(line)), _) => line,
                (Ok(None), true) => "quit".to_owned(),
                (Err(_), true) => {
                    thread::sleep(BACKGROUND_PAUSE);
                    continue;
                }
                (_, false) => return,
            };
            // Stop reading after `quit`, so that later input goes to the shell.
            let is_last = matches!(line.parse(), Ok(Command::Quit));
            if sender.blocking_send(line).is_err() || is_last {
                return;
            }
        }
    });
    lines
}

fn read_line(input: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut bytes = Vec::new();
    let length = input.take(MAX_LINE as u64).read_until(b'\n', &mut bytes)?;
    let mut line = String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').trim().to_owned();
    if length == MAX_LINE && !bytes.ends_with(b"\n") {
        input.skip_until(b'\n')?;
        line.push('…');
    }
    Ok((length > 0).then_some(line))
}
