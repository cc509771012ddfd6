//! What a visitor gets from a web server: its `certificate` and its front `page`. `compare` holds a spare against the active server.

mod certificate;
mod compare;
mod page;

use portolan_types::Message;
use serde::{Deserialize, Serialize};

pub use self::certificate::Certificate;
pub use self::compare::Difference;
pub use self::page::Page;

/// How many characters of a server's text are kept.
const MAX_TEXT: usize = 100;

/// How a visitor speaks to a web server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scheme {
    Http,
    Https,
}

impl Scheme {
    /// Its default port.
    pub fn port(self) -> u16 {
        match self {
            Self::Http => 80,
            Self::Https => 443,
        }
    }
}

/// The result of one request for a front page.
#[derive(Debug, Clone)]
pub struct Visit {
    /// None without a TLS handshake.
    pub certificate: Option<Certificate>,
    /// The answer, or why there is none.
    pub page: Result<Page, Message>,
}

/// A server's text as one short line.
fn excerpt(text: &str) -> String {
    let words =
        text.split(|it: char| it.is_whitespace() || it.is_control()).filter(|it| !it.is_empty());
    words.flat_map(|word| " ".chars().chain(word.chars())).skip(1).take(MAX_TEXT).collect()
}
