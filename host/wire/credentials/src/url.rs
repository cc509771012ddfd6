//! Credentials in URLs.

use zeroize::Zeroizing;

use crate::{CredentialError, Credentials, Part, Use};

impl Credentials {
    /// Joins the parts of a URL, with credentials filled in. Credentials before the `?` need the use `path`, and those
    /// after it the use `query`. The caller must ensure that there is none in the host.
    ///
    /// # Errors
    /// The same errors as [`Credentials::join`].
    pub fn join_url(&self, parts: &[Part]) -> Result<Zeroizing<Vec<u8>>, CredentialError> {
        let begins_query = |part: &Part| matches!(part, Part::Plain(text) if text.contains(&b'?'));
        let (path, query) =
            parts.split_at(parts.iter().position(begins_query).unwrap_or(parts.len()));
        let (path, query) = (self.join(path, Use::Path)?, self.join(query, Use::Query)?);
        Ok(Zeroizing::new([&path[..], &query[..]].concat()))
    }
}
