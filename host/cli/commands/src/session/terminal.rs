//! The one place where the command line prints.
//!
//! Names, settings and messages come from other clients, plugins and servers. They may contain control characters that
//! make a terminal erase its screen, set its title or fill the clipboard. So these are printed as JSON escapes such as
//! `\u001b`, which also keeps printed JSON equivalent.

use std::fmt::{self, Write as _};
use std::io::{self, IsTerminal as _, Write as _, stderr, stdout};

use console::{Style, Term};
use serde_json::Value;

use crate::session::error::ClientError;

/// Prints lines on stdout. If the reader has closed the pipe, as `head` does, they are dropped: the command still
/// does its work, and ends with its own exit code.
///
/// # Errors
/// If stdout cannot be written for another reason.
pub fn print(text: impl Into<Inert>) -> io::Result<()> {
    match print_next(text) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        printed => printed,
    }
}

/// Prints the next lines of a stream.
///
/// # Errors
/// If stdout cannot be written, also because the reader has closed the pipe.
pub fn print_next(text: impl Into<Inert>) -> io::Result<()> {
    writeln!(stdout(), "{}", text.into())
}

/// Prints lines on stderr. Unlike `eprintln`, it does not panic if stderr cannot be written.
pub fn print_error(text: &str) {
    let _: io::Result<()> = writeln!(stderr(), "{}", Inert::from(text));
}

/// Prints a value or a file. A pipe or a file gets exactly these bytes.
pub fn print_data(bytes: &[u8]) -> io::Result<()> {
    if stdout().is_terminal() {
        let text = String::from_utf8_lossy(bytes);
        return print(text.strip_suffix('\n').unwrap_or(&text));
    }
    stdout().write_all(bytes)?;
    stdout().flush()
}

/// Asks on the terminal whether to go on in spite of a warning.
///
/// # Errors
/// If the user does not answer yes, or there is no terminal to ask on.
pub fn confirm(warning: &str) -> Result<(), ClientError> {
    let terminal = Term::stderr();
    if terminal.is_term() {
        let warning = one_line(warning);
        terminal.write_str(&format!("portolan: {warning}. Continue? [y/N] "))?;
        let answer = terminal.read_line().unwrap_or_default().to_lowercase();
        if matches!(answer.trim(), "y" | "yes") {
            return Ok(());
        }
    }
    Err(ClientError::Failed(format!(
        "nothing was changed: {warning}; if that is meant, repeat with --yes"
    )))
}

/// Text that is safe to print to a terminal. Its only escape codes are Portolan's own colours.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inert(String);

impl From<&str> for Inert {
    /// Escapes control characters, except the line feeds and tabs that form the layout.
    fn from(text: &str) -> Self {
        Self(escape(text, &['\n', '\t']))
    }
}

impl From<String> for Inert {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl Inert {
    /// Formats `text` as a single line for the terminal, in the colour of `style`.
    pub fn styled(style: &Style, text: &str) -> Self {
        Self(style.apply_to(one_line(text)).to_string())
    }

    /// Joins the texts in `parts`, with `separator` between them.
    pub fn join(parts: impl IntoIterator<Item = Self>, separator: &str) -> Self {
        let parts: Vec<String> = parts.into_iter().map(|part| part.0).collect();
        Self(parts.join(&Self::from(separator).0))
    }

    /// Whether there is no text.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Inert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Escapes all control characters, including line feeds and tabs, so that the text cannot fake a line or a column of
/// output.
pub fn one_line(text: &str) -> String {
    escape(text, &[])
}

/// Applies [`one_line`] to every string in a JSON document. Escaping before the layout keeps column widths correct.
pub fn for_display(value: &Value) -> Value {
    match value {
        Value::String(text) => one_line(text).into(),
        Value::Array(items) => items.iter().map(for_display).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (one_line(name), for_display(value))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

fn escape(text: &str, kept: &[char]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            _ if !steers(character) || kept.contains(&character) => escaped.push(character),
            '\n' => escaped.push_str("\\n"),
            '\t' => escaped.push_str("\\t"),
            _ => {
                // Writing to a string does not fail.
                let _: fmt::Result = write!(escaped, "\\u{:04x}", u32::from(character));
            }
        }
    }
    escaped
}

/// Whether a character can affect a terminal: a control character (C0, DEL or C1), a Unicode line separator, or a
/// character that reorders text (the property `Bidi_Control`).
fn steers(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn control_characters_are_escaped_except_newline_and_tab() {
        let text = "a\u{1b}[2J\r\u{9b}\u{202e}\t上海\n";
        let escaped = r"a\u001b[2J\u000d\u009b\u202e";
        assert_eq!(Inert::from(text).0, format!("{escaped}\t上海\n"));
        assert_eq!(one_line(text), format!(r"{escaped}\t上海\n"));
        assert_eq!(for_display(&json!({"a\n": ["\u{7}", 1]})), json!({r"a\n": [r"\u0007", 1]}));
    }

    #[test]
    fn printed_json_means_the_same_for_every_character() {
        let all: String = ('\0'..='\u{2100}').chain(['\u{1f600}']).collect();
        let value = json!({"text": all});
        let printed = Inert::from(format!("{value:#}")).0;
        assert!(!printed.contains(|it| it != '\n' && steers(it)));
        assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), value);
    }
}
