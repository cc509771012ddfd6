//! The address of an API, from a binding's settings.

use serde::Deserialize;

use crate::dns::Error;

/// The settings of a provider that needs only the address of the service's API.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EndpointSettings {
    /// The URL of the API, or `None` for the public API; see [`Endpoint::of`].
    pub endpoint: Option<String>,
}

/// The address of an API: a scheme, a host and an optional port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The scheme, host and port, without a trailing slash: `https://api.example.com`.
    pub origin: String,
    /// The `host` header that the daemon sends: `api.example.com`.
    pub authority: String,
}

impl Endpoint {
    /// The endpoint that `setting` names, or the service's public API at `host`.
    ///
    /// ```
    /// # use portolan_plugin::Endpoint;
    /// let endpoint = Endpoint::of(None, "api.example.com").unwrap();
    /// assert_eq!(endpoint.origin, "https://api.example.com");
    /// let proxy = Some("http://127.0.0.1:8080/".to_owned());
    /// let endpoint = Endpoint::of(proxy, "api.example.com").unwrap();
    /// assert_eq!(endpoint.origin, "http://127.0.0.1:8080");
    /// ```
    pub fn of(setting: Option<String>, host: &str) -> Result<Self, Error> {
        let public = format!("https://{host}");
        Self::parse("endpoint", setting.as_ref().unwrap_or(&public), &public)
    }

    /// Parses a setting. `setting` is its name and `example` a valid value, both for the error message.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the scheme or the host is missing, or if there is a path.
    pub fn parse(setting: &str, text: &str, example: &str) -> Result<Self, Error> {
        let wrong = || {
            Error::Invalid(format!(
                "`{setting}` is `{text}`: write a scheme and a host, as `{example}`"
            ))
        };
        // HTTP clients leave the scheme's default port out of the host header, and many signatures cover
        // that header.
        let (scheme, usual_port, authority) = match text.strip_prefix("https://") {
            Some(authority) => ("https", ":443", authority),
            None => ("http", ":80", text.strip_prefix("http://").ok_or_else(wrong)?),
        };
        let authority = authority.trim_end_matches('/');
        if authority.is_empty() || authority.contains(['/', '?', '#', '@', ' ']) {
            return Err(wrong());
        }
        let authority =
            authority.strip_suffix(usual_port).unwrap_or(authority).to_ascii_lowercase();
        Ok(Self { origin: format!("{scheme}://{authority}"), authority })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_a_scheme_and_a_host() {
        let authority = |text| {
            let endpoint = Endpoint::parse("endpoint", text, "https://api.example.com");
            endpoint.map(|endpoint| endpoint.authority)
        };
        assert_eq!(authority("https://API.example.com:443/").as_deref(), Ok("api.example.com"));
        assert_eq!(authority("http://127.0.0.1:8080").as_deref(), Ok("127.0.0.1:8080"));
        for wrong in ["api.example.com", "ftp://a", "https://", "https://a/path"] {
            assert!(matches!(authority(wrong), Err(Error::Invalid(text)) if text.contains(wrong)));
        }
    }
}
