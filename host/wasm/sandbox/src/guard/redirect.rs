//! Redirects: their targets, and the headers that are sent along.

use std::fmt::Display;

use bytes::Bytes;
use http::{Method, StatusCode, header::CONTENT_TYPE};
use portolan_credentials::Credentials;
use portolan_types::message;

use super::{
    Guard, HttpError,
    message::Hop,
    target::{check_host, origin},
};

impl Guard {
    /// The HTTP request that follows a redirect, checked like the original request.
    pub(super) fn redirected(
        &self,
        credentials: &Credentials,
        hop: Hop,
        status: StatusCode,
        location: &str,
    ) -> Result<Hop, HttpError> {
        let masked = credentials.mask().text(location);
        let unusable = |reason: &dyn Display| {
            let from = origin(&hop.url);
            HttpError::Interrupted(message!(
                "plugin-redirects-not-url",
                "{from} redirects to `{masked}`, which is not a URL: {reason}"
            ))
        };
        let url = hop.url.join(location).map_err(|error| unusable(&error))?;
        check_host(&url).map_err(|reason| unusable(&reason))?;
        if !self.is_granted(&url) {
            return Err(self.redirect_not_granted(&hop.url, &url, &masked));
        }
        let shown = hop.shown.join(&masked).unwrap_or(hop.shown);
        let mut headers = hop.headers;
        let is_elsewhere = url.origin() != hop.url.origin();
        if is_elsewhere {
            headers.retain(|header| !header.secret);
        }
        let rewrites = match status {
            StatusCode::SEE_OTHER => hop.method != Method::HEAD,
            StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND => hop.method == Method::POST,
            _ => false,
        };
        if rewrites {
            headers.retain(|header| header.name != CONTENT_TYPE);
            return Ok(Hop {
                method: Method::GET,
                url,
                shown,
                headers,
                body: Bytes::new(),
                is_body_secret: false,
            });
        }
        if is_elsewhere && hop.is_body_secret {
            return Err(HttpError::Interrupted(message!(
                "plugin-redirects-body-credential-goes-only",
                "{url} redirects to {origin_url}, but a body with a credential goes only where it was sent",
                url = origin(&hop.url),
                origin_url = origin(&url)
            )));
        }
        Ok(Hop { url, shown, headers, ..hop })
    }
}
