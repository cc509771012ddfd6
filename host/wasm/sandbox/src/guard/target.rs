//! Parses and validates the URL of a plugin's request.

use portolan_types::{Message, message};
use url::Url;

use super::HttpError;
use crate::host_name;

/// The URL's scheme, host and port, written like a host grant.
pub(super) fn origin(url: &Url) -> String {
    url.origin().ascii_serialization()
}

/// Refuses a URL whose host is neither a DNS name nor an address.
pub(super) fn check_host(url: &Url) -> Result<(), &'static str> {
    url.host().as_ref().map_or(Ok(()), host_name::check)
}

/// Parses a URL that must already be in the form in which it is sent. Signatures cover that form,
/// so a URL that parsing would change (`/a/../b`, a space, a backslash) is refused and not
/// corrected.
pub(super) fn exact_url(text: &str) -> Result<Url, HttpError> {
    let invalid = |reason: Message| {
        HttpError::Invalid(message!("plugin-the-url", "the URL `{text}` {reason}"))
    };
    let url = Url::parse(text)
        .map_err(|error| invalid(message!("plugin-is-malformed", "is malformed: {error}")))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(invalid(message!("check-neither-http-nor-https", "is neither http nor https")));
    }
    check_host(&url).map_err(|reason| {
        invalid(message!("plugin-is-malformed-reason", "is malformed: {reason}"))
    })?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(invalid(message!(
            "plugin-carries-user-name-password",
            "carries a user name or password: use a header and a credential"
        )));
    }
    let after_scheme = text.split_once("://").map_or("", |(_, rest)| rest);
    let given = after_scheme.find(['/', '?', '#']).map_or("", |at| &after_scheme[at..]);
    let sent = &url[url::Position::BeforePath..];
    if given.contains('#') {
        return Err(invalid(message!(
            "plugin-fragment-never-sent",
            "has a fragment, which is never sent"
        )));
    }
    let as_given = sent == given || sent.strip_prefix('/') == Some(given);
    if !as_given {
        return Err(invalid(Message::verbatim(format!(
            "is not in its normal form: `{given}` would be sent as `{sent}`"
        ))));
    }
    Ok(url)
}

/// For fuzzing: the URL to which the sandbox would send a plugin's request, if the given host grant allows it.
#[cfg(feature = "fuzzing")]
pub fn admitted_url(text: &str, grant: &crate::HostGrant) -> Option<Url> {
    exact_url(text).ok().filter(|url| grant.covers(url))
}
