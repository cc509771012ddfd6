//! The server to ask, and how to print its answers.

use std::ffi::OsString;
use std::net::IpAddr;

use clap::Args;
use console::Term;
use reqwest::Url;
use serde_json::Value;

use crate::api::{Answer, Api};
use crate::error::ClientError;
use crate::login::{CA_VARIABLE, Login, TOKEN_FILE_VARIABLE};
use crate::terminal::{self, Inert, one_line};

/// The variable that names the server.
pub const SERVER_VARIABLE: &str = "PORTOLAN_SERVER";

/// Where `portolan serve` listens by default.
pub const DEFAULT_SERVER: &str = "http://127.0.0.1:8420";

/// The options of every command that asks a server.
#[derive(Debug, Args)]
pub(crate) struct Connection {
    /// Any member of the group, as a URL or as host:port
    #[arg(
        long,
        global = true,
        value_name = "URL",
        env = SERVER_VARIABLE,
        default_value = DEFAULT_SERVER,
        value_parser = server,
        help_heading = "Server"
    )]
    server: Url,
    /// The file with your token [default: the token in the variable PORTOLAN_TOKEN, or none]
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = TOKEN_FILE_VARIABLE,
        help_heading = "Server"
    )]
    token_file: Option<OsString>,
    /// Trust only this authority: a PEM file, or the SHA-256 of its certificate
    #[arg(
        long,
        global = true,
        value_name = "FILE|sha256:FINGERPRINT",
        env = CA_VARIABLE,
        help_heading = "Server"
    )]
    ca: Option<String>,
    /// Print the data of the server's answer as JSON
    #[arg(long, global = true, help_heading = "Server")]
    json: bool,
}

/// A command's connection to the server, and its output.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) api: Api,
    json: bool,
    /// The terminal's width in columns; none if the output is not a terminal.
    width: Option<u16>,
}

impl Session {
    pub(crate) fn new(connection: Connection) -> Result<Self, ClientError> {
        let terminal = Term::stdout();
        let width = terminal.size_checked().map(|(_, columns)| columns);
        let login = Login::read(connection.token_file.as_ref(), connection.ca.as_deref())?;
        let is_exposed = login.token.is_some() && is_readable_on_the_way(&connection.server);
        let session = Self {
            api: Api::new(connection.server, login)?,
            json: connection.json,
            width: width.filter(|_| terminal.is_term()),
        };
        if is_exposed {
            session.note(
                "warning: the token is sent without encryption, so the network can read it; use https://",
            );
        }
        Ok(session)
    }

    /// Whether to print JSON.
    pub(crate) fn json(&self) -> bool {
        self.json
    }

    /// The terminal's width; none if the output is not a terminal.
    pub(crate) fn width(&self) -> Option<u16> {
        self.width
    }

    /// Prints an answer: as JSON if that was asked for, otherwise as the text that `text` makes of
    /// [`Answer::displayed`].
    pub(crate) fn show(
        &self,
        answer: &Answer,
        text: impl FnOnce(&Answer) -> Result<String, ClientError>,
    ) -> Result<(), ClientError> {
        self.show_styled(answer, |answer| Ok(text(answer)?.trim_end().into()))
    }

    /// The same, for text with colours.
    pub(crate) fn show_styled(
        &self,
        answer: &Answer,
        text: impl FnOnce(&Answer) -> Result<Inert, ClientError>,
    ) -> Result<(), ClientError> {
        for warning in answer.warnings() {
            self.note(&format!("warning: {warning}"));
        }
        if self.json {
            return self.show_json(&answer.json());
        }
        match text(&answer.displayed())? {
            text if text.is_empty() => self.note("nothing to show"),
            text => terminal::print(text)?,
        }
        Ok(())
    }

    /// Prints that something was done.
    pub(crate) fn done(
        &self,
        answer: &Answer,
        sentence: impl Into<String>,
    ) -> Result<(), ClientError> {
        self.show(answer, |_| Ok(sentence.into()))
    }

    pub(crate) fn show_json(&self, value: &Value) -> Result<(), ClientError> {
        self.line(&format!("{value:#}"))
    }

    /// One line, or several, on stdout.
    pub(crate) fn line(&self, text: &str) -> Result<(), ClientError> {
        Ok(terminal::print(text)?)
    }

    /// One line on stderr. An error is ignored.
    pub(crate) fn note(&self, text: &str) {
        terminal::print_error(&format!("portolan: {}", one_line(text)));
    }
}

/// Whether requests leave this machine in clear.
fn is_readable_on_the_way(server: &Url) -> bool {
    let host = server.host_str().unwrap_or_default();
    let address = host.trim_start_matches('[').trim_end_matches(']');
    let address = address.parse::<IpAddr>();
    let is_here = host == "localhost" || address.is_ok_and(|ip| ip.is_loopback());
    server.scheme() == "http" && !is_here
}

/// A server as a URL or as host:port.
pub(crate) fn server(text: &str) -> Result<Url, String> {
    let wrong = |reason: &str| format!("{reason}; write http://HOST:PORT or HOST:PORT");
    let text = match text {
        // As in the daemon, an empty variable counts as not set.
        "" => DEFAULT_SERVER.to_owned(),
        url if url.contains("://") => url.to_owned(),
        address => format!("http://{address}"),
    };
    let url = Url::parse(&text).map_err(|error| wrong(&error.to_string()))?;
    match url.scheme() {
        "http" | "https" => Ok(url),
        other => Err(wrong(&format!("{other} is not supported"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_a_url_or_an_address() {
        for (text, url) in [
            ("", "http://127.0.0.1:8420/"),
            ("10.0.0.1:8420", "http://10.0.0.1:8420/"),
            ("localhost:8420", "http://localhost:8420/"),
            ("[::1]:8420", "http://[::1]:8420/"),
            ("https://a.example/portolan", "https://a.example/portolan"),
        ] {
            assert_eq!(server(text).unwrap().as_str(), url);
        }
        for wrong in ["ftp://a", "http://", "a:b", "a:70000"] {
            assert!(server(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_network_reads_what_is_not_encrypted() {
        for (text, is_readable) in [
            ("127.0.0.1:8420", false),
            ("[::1]:8420", false),
            ("localhost:8420", false),
            ("https://a.example", false),
            ("10.0.0.1:8420", true),
            ("http://a.example", true),
        ] {
            let server = server(text).unwrap();
            assert_eq!(is_readable_on_the_way(&server), is_readable, "{text}");
        }
    }
}
