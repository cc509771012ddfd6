//! A client's token, and the certificate authority that it trusts.

use std::env;
use std::path::{Path, PathBuf};

use portolan_types::text::SecretText;
use reqwest::Url;
use reqwest::header::HeaderValue;
use secrecy::{ExposeSecret as _, SecretString};

use crate::client::authority::Authority;
use crate::client::error::SetupError;
use crate::client::server::{Server, check_secret};

/// The environment variable that holds the token itself.
pub const TOKEN_VARIABLE: &str = "PORTOLAN_TOKEN";
/// The environment variable that names the token's file.
pub const TOKEN_FILE_VARIABLE: &str = "PORTOLAN_TOKEN_FILE";
/// The environment variable that names the certificate authority to trust.
pub const CA_VARIABLE: &str = "PORTOLAN_CA";

/// A client's token and trusted certificate authority. By default it has no token, and trusts the operating system's
/// authorities.
#[derive(Debug, Default)]
pub struct Login {
    /// The client's token.
    pub(crate) token: Option<Token>,
    /// The authority that issued the server's certificate.
    pub(crate) authority: Option<Authority>,
}

/// Where the client's token is read from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TokenSource {
    /// The token is in this file.
    File(PathBuf),
    /// The token is in the environment variable [`TOKEN_VARIABLE`].
    Variable,
}

/// A token. Its `Debug` output does not show it.
#[derive(Debug)]
pub(crate) struct Token(SecretString);

impl Login {
    /// Reads the token, if there is one, and parses the file name or fingerprint of the certificate authority to trust.
    pub fn read(token: Option<&TokenSource>, authority: Option<&str>) -> Result<Self, SetupError> {
        let token = match token {
            Some(TokenSource::File(file)) => Some(Token::from_file(file)?),
            Some(TokenSource::Variable) => {
                Token::new(&env::var(TOKEN_VARIABLE).unwrap_or_default())
            }
            None => None,
        };
        Ok(Self { token, authority: authority.map(Authority::parse).transpose()? })
    }

    /// The URL of a server for this login. Fails if the token would cross the network unencrypted, unless `in_clear`
    /// allows that.
    pub fn url(&self, server: Server, in_clear: bool) -> Result<Url, SetupError> {
        let url = server.url(self.authority.is_some());
        if self.token.is_some() {
            check_secret("the token", &url, in_clear)?;
        }
        Ok(url)
    }
}

impl Token {
    /// Trims the text and wraps it as a token. Returns `None` if it is empty.
    fn new(text: &str) -> Option<Self> {
        // Strip a byte order mark. An environment variable has one if it was filled from a file that starts with one.
        let text = text.trim_start_matches('\u{feff}').trim();
        (!text.is_empty()).then(|| Self(text.into()))
    }

    fn from_file(file: &Path) -> Result<Self, SetupError> {
        let wrong = |reason: String| {
            let file = file.display();
            SetupError::Usage(format!("cannot read the token in {file}: {reason}"))
        };
        let text = SecretText::read(file).map_err(|error| wrong(error.to_string()))?;
        Self::new(text.expose()).ok_or_else(|| wrong("the file is empty".to_owned()))
    }

    /// The value of the header `Authorization`.
    pub(crate) fn header(&self) -> Result<HeaderValue, SetupError> {
        let value = format!("Bearer {}", self.0.expose_secret());
        let mut value = HeaderValue::from_str(&value).map_err(|_| {
            SetupError::Usage("the token has characters that no token has".to_owned())
        })?;
        value.set_sensitive(true);
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_token_comes_from_its_file_and_is_never_shown() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("token");
        fs::write(&file, "ptl_secret\n").unwrap();
        let name = TokenSource::File(file.clone());
        let login = Login::read(Some(&name), None).unwrap();
        assert!(login.authority.is_none());
        assert!(!format!("{login:?}").contains("ptl_secret"));
        let header = login.token.unwrap().header().unwrap();
        assert_eq!(header, "Bearer ptl_secret");
        assert!(!format!("{header:?}").contains("ptl_secret"));

        fs::write(&file, "\n").unwrap();
        let empty = Login::read(Some(&name), None).unwrap_err();
        assert!(matches!(empty, SetupError::Usage(_)));
        let gone = Login::read(Some(&TokenSource::File(home.path().join("no"))), None);
        assert!(matches!(gone.unwrap_err(), SetupError::Usage(_)));
    }
}
