//! Sends the API calls of a command-line command, and prints their answers.

use console::Term;
use portolan_api_types::Call;
use portolan_api_types::client::{CallError, Client, Reply};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::session::error::ClientError;
use crate::session::outline::outline;
use crate::session::terminal::{self, Inert, for_display, one_line};

/// A command's connection to the server, and its output.
#[derive(Debug)]
pub struct Session {
    /// The API client for the group.
    pub api: Client,
    /// Whether the operator allows sending secrets without TLS to addresses other than loopback.
    pub token_in_clear: bool,
    json: bool,
    /// The terminal's width in columns; none if the output is not a terminal.
    width: Option<u16>,
}

impl Session {
    pub(crate) fn new(api: Client, token_in_clear: bool, json: bool) -> Self {
        let api = api.waiting(|reason| {
            terminal::print_error(&format!("portolan: waiting: {}", one_line(reason)))
        });
        let terminal = Term::stdout();
        let width = terminal.size_checked().map(|(_, columns)| columns);
        Self { api, token_in_clear, json, width: width.filter(|_| terminal.is_term()) }
    }

    /// Whether to print JSON.
    pub fn json(&self) -> bool {
        self.json
    }

    /// The terminal's width; none if the output is not a terminal.
    pub fn width(&self) -> Option<u16> {
        self.width
    }

    /// Sends a call, and returns its answer.
    pub async fn fetch<A: DeserializeOwned>(&self, call: Call<A>) -> Result<A, CallError> {
        self.api.call(call).await?.read()
    }

    /// Sends a call, and prints the text that `text` makes of its answer.
    pub async fn query<A: DeserializeOwned>(
        &self,
        call: Call<A>,
        text: impl FnOnce(A) -> String,
    ) -> Result<(), ClientError> {
        self.print(&self.api.call(call).await?, text)
    }

    /// Sends a call, and prints `sentence` on success, or the answer with `--json`.
    pub async fn change<A: DeserializeOwned>(
        &self,
        call: Call<A>,
        sentence: &str,
    ) -> Result<(), ClientError> {
        self.confirm(&self.api.call(call).await?, sentence)
    }

    /// Prints an answer: as JSON with `--json`, and otherwise formatted by `text`. The strings that `text` receives are
    /// escaped for a terminal, so they must not be sent back to the server.
    pub fn print<A: DeserializeOwned>(
        &self,
        reply: &Reply<A>,
        text: impl FnOnce(A) -> String,
    ) -> Result<(), ClientError> {
        self.warn(reply);
        match self.json {
            true => self.show_json(reply.json()),
            false => self.print_text(for_people(reply, |shown| Ok(text(shown.read()?)))?),
        }
    }

    /// Prints `sentence` to confirm a change. With `--json`, prints the server's JSON response instead.
    pub fn confirm<A: DeserializeOwned>(
        &self,
        reply: &Reply<A>,
        sentence: &str,
    ) -> Result<(), ClientError> {
        self.warn(reply);
        match self.json {
            true => self.show_json(reply.json()),
            false => self.print_text(sentence.trim_end().into()),
        }
    }

    fn warn<A>(&self, reply: &Reply<A>) {
        if let Some(warning) = reply.warning() {
            self.note(&format!("warning: {warning}"));
        }
    }

    /// Prints human-readable text, or the note "nothing to show" if the text is empty.
    pub fn print_text(&self, text: Inert) -> Result<(), ClientError> {
        match text.is_empty() {
            true => self.note("nothing to show"),
            false => terminal::print(text)?,
        }
        Ok(())
    }

    /// Prints JSON, indented.
    pub fn show_json(&self, value: &Value) -> Result<(), ClientError> {
        self.line(&format!("{value:#}"))
    }

    /// Prints one or more lines of text on stdout.
    pub fn line(&self, text: &str) -> Result<(), ClientError> {
        Ok(terminal::print(text)?)
    }

    /// Prints a line of a stream. Fails if stdout is closed, so that a read-only command ends when its reader does.
    pub fn next_line(&self, text: &str) -> Result<(), ClientError> {
        Ok(terminal::print_next(text)?)
    }

    /// Prints a note on stderr, and ignores write errors.
    pub fn note(&self, text: &str) {
        terminal::print_error(&format!("portolan: {}", one_line(text)));
    }
}

/// Formats an answer with `text`, which receives it escaped for a terminal. An answer with an enum value from a later
/// release is shown as an outline instead, so that the command line stays usable during an upgrade.
pub fn for_people<A>(
    reply: &Reply<A>,
    text: impl FnOnce(&Reply<A>) -> Result<String, ClientError>,
) -> Result<Inert, ClientError> {
    let shown = reply.map(for_display);
    let text = match text(&shown) {
        Err(ClientError::Call(error)) if error.is_of_later_release() => outline(shown.json()),
        text => text?,
    };
    Ok(text.trim_end().into())
}

#[cfg(test)]
mod tests {
    use portolan_api_types::group::ChangedMember;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unknown_enum_value_is_shown_and_a_wrong_type_is_an_error() {
        let show = |role: Value| {
            let reply =
                Reply::<ChangedMember>::from(json!({"id": 2, "address": "m2:1", "role": role}));
            for_people(&reply, |shown| Ok(shown.read()?.address)).map(|it| it.to_string())
        };
        assert_eq!(show(json!("voter")).unwrap(), "m2:1");
        let later = show(json!("witness")).unwrap();
        assert!(later.contains("witness") && later.contains("m2:1"), "{later}");
        assert_eq!(show(json!(7)).unwrap_err().exit_code(), 1);
    }
}
