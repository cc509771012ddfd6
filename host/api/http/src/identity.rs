//! Identifies the client of a request from its credentials, and passes the identity to the handlers.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{FromRequestParts, Request};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::request::Parts;
use http::{Extensions, header};
use portolan_access::{
    Access, Credentials, Identity, IdentityKind, LoginError, MemoryUse, Permit, RequestMemory,
    Scope, TOKEN_PREFIX, Target, Verb,
};
use portolan_api_types::Via;
use serde::Serialize;
use serde_json::json;

use crate::ApiError;
use crate::connection::Connection;
use crate::memory::{self, SHORT};
use crate::openapi::Argument;
use crate::supervisor::Supervisor;

/// The client of a request. The guard of the route puts it into the request's extensions.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) identity: Identity,
    pub(crate) address: Option<IpAddr>,
    /// This request's reservation in the memory budget that all requests share.
    pub(crate) memory: Option<RequestMemory>,
    /// Audits the request and rechecks the client's rights. `None` for a read that the audit does not record.
    pub(crate) supervisor: Option<Arc<Supervisor>>,
}

impl Client {
    pub(crate) fn new(
        identity: Identity,
        address: Option<IpAddr>,
        permit: Option<&Permit>,
    ) -> Self {
        Self {
            identity,
            address,
            memory: permit.and_then(Permit::memory).cloned(),
            supervisor: None,
        }
    }

    /// Returns the caller of a request (its identity and address), which is known once the request has passed the
    /// access check.
    pub(crate) fn of(extensions: &Extensions) -> Result<Self, ApiError> {
        let client = extensions.get::<Self>().cloned();
        client.ok_or_else(|| ApiError::internal("the request has passed no guard"))
    }

    /// Checks a permission that the route's access check could not, because the key, zone or cluster in question is
    /// named in the request body.
    pub(crate) fn may(&self, scope: Scope, verb: Verb, target: Target<'_>) -> Result<(), ApiError> {
        Ok(self.identity.may(scope, verb, target)?)
    }

    /// Reserves memory for `bytes` that the handler is about to build, and waits until it is available.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<(), ApiError> {
        let memory = self.memory.as_ref().filter(|_| bytes > SHORT);
        memory::take(memory, MemoryUse::Built, bytes).await
    }

    /// Reserves memory for parsing an uploaded file. A file that expands, such as an archive, reserves the maximum; the
    /// parsers' own limits keep it within that.
    pub(crate) async fn reserve_for_file(&self, file: &[u8]) -> Result<(), ApiError> {
        const GROWTH: usize = 128;
        // Reserve at most three quarters of the client's share of the memory budget, leaving the rest for its other
        // requests.
        let share = self.memory.as_ref().map_or(0, |it| it.share(MemoryUse::Built) / 4 * 3);
        let is_packed = matches!(file, [b'P', b'K', ..] | [0x1f, 0x8b, ..])
            // Like a compressed file, a zone file with `$GENERATE` can grow a lot when it is read. Detect it in any
            // letter case and text encoding.
            || file.split(|it| *it == b'$').skip(1).any(|after| after.iter().find(|it| **it != 0).is_some_and(|it| it.eq_ignore_ascii_case(&b'g')));
        let bytes = if is_packed { share } else { share.min(GROWTH * file.len()) };
        self.reserve(bytes).await
    }

    /// Labels the request's changes in the history of zones, for example as an import or an apply.
    pub(crate) fn came_via(&self, via: Via) {
        if let Some(supervisor) = &self.supervisor {
            supervisor.edit(|it| it.via = Some(via));
        }
    }

    /// Adds a remark to the audit entry, with details that the request's path does not show.
    pub(crate) fn note(&self, note: String) {
        if let Some(supervisor) = &self.supervisor {
            supervisor.edit(|it| it.entry.note = Some(note));
        }
    }

    /// Adds a change to this request's audit entry by hand, for a change that comparing the stored documents would not
    /// reveal. `None` as `before` or `after` means no value.
    pub(crate) fn changed(&self, what: &str, before: impl Serialize, after: impl Serialize) {
        if let Some(supervisor) = &self.supervisor {
            supervisor.edit(|it| it.entry.compare(what, || (json!(before), json!(after))));
        }
    }
}

impl Argument for Client {}

impl<S: Sync> FromRequestParts<S> for Client {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ApiError> {
        Self::of(&parts.extensions)
    }
}

/// Identifies the client by its token, or by the certificate of its connection.
pub(crate) fn identify(access: &Access, request: &Request) -> Result<Identity, LoginError> {
    let connection = request.extensions().get::<Connection>();
    let certificate = connection.and_then(|it| it.certificate.as_deref());
    let identity = access.identify(Credentials { token: token(request)?, certificate });
    match identity {
        // An `Authorization` header without a usable token is reported as malformed rather than missing, so that the
        // client knows what to fix.
        Err(LoginError::Missing) if request.headers().contains_key(header::AUTHORIZATION) => {
            Err(LoginError::Malformed)
        }
        identity => identity,
    }
}

/// Identifies a router that reports a site's public addresses with dyndns2. The router sends its token as the password
/// of Basic authentication (RFC 7617), with any user name. A token is required even on loopback, because it identifies
/// the site.
pub(crate) fn identify_router(access: &Access, request: &Request) -> Result<Identity, LoginError> {
    let header = request.headers().get(header::AUTHORIZATION);
    let words = header.and_then(|it| it.to_str().ok()?.trim().split_once(' '));
    let Some((_, encoded)) = words.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"))
    else {
        let identity = identify(access, request)?;
        let is_known = identity.kind() != IdentityKind::Anonymous;
        return is_known.then_some(identity).ok_or(LoginError::Missing);
    };
    let pair = STANDARD.decode(encoded.trim()).or(Err(LoginError::Malformed))?;
    let pair = String::from_utf8_lossy(&pair);
    let (_, password) = pair.rsplit_once(':').ok_or(LoginError::Malformed)?;
    access.identify(Credentials { token: Some(password.trim()), certificate: None })
}

/// The token in `Authorization: Bearer …` (RFC 6750, 2.1). Credentials of other schemes are meant for a proxy in
/// front of this member, and count as none.
fn token(request: &Request) -> Result<Option<&str>, LoginError> {
    let mut token = None;
    for value in request.headers().get_all(header::AUTHORIZATION) {
        let mut words = value.as_bytes().trim_ascii().splitn(2, u8::is_ascii_whitespace);
        let scheme = words.next().unwrap_or_default();
        if scheme.eq_ignore_ascii_case(b"bearer") {
            let shown = words.next().and_then(|it| str::from_utf8(it).ok());
            let shown = shown.filter(|_| token.is_none());
            // Strip a byte order mark, which `$(cat FILE)` copies from the token's file.
            let shown = shown.ok_or(LoginError::Malformed)?.trim();
            token = Some(shown.trim_start_matches('\u{feff}'));
        } else if scheme.starts_with(TOKEN_PREFIX.as_bytes()) {
            // Refuse a token without `Bearer`. Ignoring it could admit the sender as an anonymous administrator instead
            // of with the token's role.
            return Err(LoginError::Malformed);
        }
    }
    Ok(token)
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[test]
    fn a_token_is_accepted_only_after_the_word_bearer() {
        let read = |headers: &[&str]| {
            let mut request = Request::builder();
            for value in headers {
                request = request.header("authorization", *value);
            }
            let request = request.body(Body::empty()).unwrap();
            token(&request).map(|token| token.map(str::to_owned))
        };
        assert_eq!(read(&[]), Ok(None));
        assert_eq!(read(&["Bearer abc"]), Ok(Some("abc".into())));
        assert_eq!(read(&["bearer  abc "]), Ok(Some("abc".into())));
        assert_eq!(read(&["Basic abc"]), Ok(None));
        assert_eq!(read(&["Basic a", "Bearer b"]), Ok(Some("b".into())));
        for wrong in [&["ptl_abc"][..], &["Bearer"], &["Bearer a", "Bearer b"]] {
            assert_eq!(read(wrong), Err(LoginError::Malformed), "{wrong:?}");
        }
    }
}
