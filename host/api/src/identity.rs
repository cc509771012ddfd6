//! Who sends a request: from its credentials, and in its extensions for the handlers.

use std::net::IpAddr;

use axum::extract::{FromRequestParts, Request};
use http::request::Parts;
use http::{Extensions, StatusCode, header};
use portolan_access::{
    Access, Credentials, Identity, LoginError, Permit, Room, Scope, Target, Verb,
};

use crate::ApiError;
use crate::connection::Connection;
use crate::openapi::Argument;

/// The client of a request. The guard of the route puts it into the request's extensions.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) identity: Identity,
    pub(crate) address: Option<IpAddr>,
    /// The room that its bodies share.
    pub(crate) room: Option<Room>,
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
            room: permit.and_then(Permit::room).cloned(),
        }
    }

    /// The client of a request that has passed a guard.
    pub(crate) fn of(extensions: &Extensions) -> Result<Self, ApiError> {
        extensions.get().cloned().ok_or_else(|| {
            ApiError::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "internal",
                "the request has passed no guard",
            )
        })
    }

    /// Decides on something that the guard could not see, because it stands in the body.
    pub(crate) fn may(&self, scope: Scope, verb: Verb, target: Target<'_>) -> Result<(), ApiError> {
        Ok(self.identity.may(scope, verb, target)?)
    }
}

impl Argument for Client {}

impl<S: Sync> FromRequestParts<S> for Client {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ApiError> {
        Self::of(&parts.extensions)
    }
}

/// Who sends a request, by its token or by the certificate of its connection.
pub(crate) fn identify(access: &Access, request: &Request) -> Result<Identity, LoginError> {
    let connection = request.extensions().get::<Connection>();
    access.identify(Credentials {
        token: token(request)?,
        certificate: connection.and_then(|it| it.certificate.as_deref()),
    })
}

/// The token in `Authorization: Bearer …` (RFC 6750, 2.1).
fn token(request: &Request) -> Result<Option<&str>, LoginError> {
    let mut headers = request.headers().get_all(header::AUTHORIZATION).iter();
    let (Some(value), second) = (headers.next(), headers.next()) else {
        return Ok(None);
    };
    let value = value.to_str().ok().filter(|_| second.is_none());
    let parts = value.and_then(|value| value.trim().split_once(' '));
    match parts {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok(Some(token.trim())),
        _ => Err(LoginError::Malformed),
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[test]
    fn a_token_stands_behind_one_word() {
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
        for wrong in [
            &["abc"][..],
            &["Basic abc"],
            &["Bearer"],
            &["Bearer a", "Bearer b"],
        ] {
            assert_eq!(read(wrong), Err(LoginError::Malformed), "{wrong:?}");
        }
    }
}
