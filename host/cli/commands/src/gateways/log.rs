//! The log of the ACME and external-dns gateways: lines on stderr, like those of the other commands.

use std::io::{self, Write as _, stderr};

/// Writes one line. It may quote a request, so control characters are replaced. An error is ignored.
pub(crate) fn log(text: &str) {
    let text = text.replace(char::is_control, " ");
    let _: io::Result<()> = writeln!(stderr(), "portolan: {text}");
}
