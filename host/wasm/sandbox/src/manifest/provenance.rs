//! The homepage, source and licence that a plugin's author states.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::Url;

const MAX_URL_BYTES: usize = 512;
const MAX_LICENSE_BYTES: usize = 128;

/// What a manifest says about the origin of its plugin. None of it is verified.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Provenance {
    /// The URL of the plugin's documentation, according to its manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub homepage: Option<String>,
    /// The URL of the plugin's source code, according to its manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The plugin's licence as an SPDX expression, according to its manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
}

impl Provenance {
    /// The names of the fields, with their values.
    pub fn fields(&self) -> [(&'static str, Option<&str>); 3] {
        [
            ("homepage", self.homepage.as_deref()),
            ("source", self.source.as_deref()),
            ("license", self.license.as_deref()),
        ]
    }

    /// Checks the form of the fields.
    ///
    /// # Errors
    /// If a field is invalid. The message is for the plugin's author, and quotes no value, because a URL may have a
    /// password.
    pub fn check(&self) -> Result<(), String> {
        for (field, url) in [("homepage", &self.homepage), ("source", &self.source)] {
            if url.as_deref().is_some_and(|url| !is_web_url(url)) {
                return Err(format!(
                    "`{field}` must be a URL that begins with https:// or http://, without a login, in at most \
                     {MAX_URL_BYTES} ASCII characters"
                ));
            }
        }
        if self.license.as_deref().is_some_and(|it| !is_license(it)) {
            return Err(format!(
                "`license` must be an SPDX expression such as `MIT OR Apache-2.0`, of at most {MAX_LICENSE_BYTES} \
                 characters"
            ));
        }
        Ok(())
    }
}

/// Whether a text is an HTTP(S) URL whose host is plain to see. Non-ASCII letters, a login
/// (`good.example@evil.example`) and backslashes are refused, because they could disguise the host.
fn is_web_url(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_graphic() && !"\\\"<>`".contains(c);
    let has_no_login = |url: Url| url.username().is_empty() && url.password().is_none();
    text.len() <= MAX_URL_BYTES
        && (text.starts_with("https://") || text.starts_with("http://"))
        && text.chars().all(is_plain)
        && Url::parse(text).is_ok_and(has_no_login)
}

/// Checks only the characters of an SPDX expression, because the SPDX list grows and allows custom names.
fn is_license(text: &str) -> bool {
    let fits = |c: char| c.is_ascii_alphanumeric() || " .+-:()".contains(c);
    text.len() <= MAX_LICENSE_BYTES && !text.trim().is_empty() && text.chars().all(fits)
}
