//! What a browser's request says about its visitor.

use std::collections::BTreeMap;
use std::convert::Infallible;

use axum::body::Body;
use axum::extract::{FromRequestParts, Request};
use http::request::Parts;
use http::{HeaderValue, Method, header};
use percent_encoding::percent_decode_str;
use portolan_translations::Language;
use portolan_types::Message;

use crate::failure::Failure;
use crate::messages::Heard;
use crate::session::provider::HasProvider;
use crate::url;

/// The request headers that the API's access checks depend on.
const GUARDED: [&str; 4] = ["host", "origin", "sec-fetch-site", "authorization"];

pub(crate) struct Visitor {
    parts: Parts,
    pub(crate) query: BTreeMap<String, String>,
    pub(crate) token: Option<String>,
    pub(crate) heard: Heard,
}

impl<S: Sync> FromRequestParts<S> for Visitor {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Infallible> {
        let query = parts.uri.query().unwrap_or_default();
        let mut visitor = Self {
            query: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            parts: parts.clone(),
            token: None,
            heard: Heard::default(),
        };
        let token = visitor.cookie(&visitor.token_cookie());
        visitor.token =
            token.map(|token| percent_decode_str(token).decode_utf8_lossy().into_owned());
        Ok(visitor)
    }
}

impl Visitor {
    /// Builds an API request with the visitor's credentials and connection, so that the API authorizes it exactly like
    /// a direct request.
    pub(crate) fn request(&self, method: Method, path: &str) -> Result<Request, Failure> {
        let mut request = Request::builder().method(method).uri(path);
        for name in GUARDED {
            for value in self.parts.headers.get_all(name) {
                request = request.header(name, value);
            }
        }
        // HTTP/2 names the host in the URI. If a `Host` header names a different one, pass on both, so that the API
        // refuses the request.
        if let Some(authority) = self.parts.uri.authority()
            && self.header("host") != Some(authority.as_str())
        {
            request = request.header(header::HOST, authority.as_str());
        }
        let request = request.body(Body::empty());
        let mut request =
            request.map_err(|error| Failure::field("request", Message::verbatim(error)))?;
        if let Some(token) = &self.token {
            let bearer = HeaderValue::try_from(format!("Bearer {token}"));
            let mut bearer =
                bearer.map_err(|error| Failure::field("token", Message::verbatim(error)))?;
            bearer.set_sensitive(true);
            request.headers_mut().insert(header::AUTHORIZATION, bearer);
        }
        *request.extensions_mut() = self.parts.extensions.clone();
        Ok(request)
    }

    /// Requires an `Origin` header, to prevent CSRF. The API refuses foreign origins, but accepts a missing header for
    /// the sake of non-browser clients. A request that is authenticated by a cookie must not change anything without
    /// the header.
    pub(crate) fn require_origin(&self) -> Result<(), Failure> {
        match (self.header("origin"), self.header("sec-fetch-site")) {
            (Some(_), None | Some("same-origin")) => Ok(()),
            _ => Err(Failure::Foreign),
        }
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.parts.headers.get(name)?.to_str().ok()
    }

    /// The origin of the page that submitted the form. It has the right scheme even behind a proxy that terminates TLS.
    pub(crate) fn origin(&self) -> &str {
        self.header("origin").unwrap_or_default()
    }

    pub(crate) fn has_provider(&self) -> bool {
        matches!(self.parts.extensions.get(), Some(HasProvider(true)))
    }

    pub(crate) fn cookie(&self, name: &str) -> Option<&str> {
        let headers = self.parts.headers.get_all(header::COOKIE).iter();
        // Cookies of other programs on this host may hold any bytes.
        let pairs = headers.flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
        let mut pairs = pairs.filter_map(|pair| str::from_utf8(pair).ok()?.trim().split_once('='));
        pairs.find_map(|(known, value)| (known == name).then_some(value))
    }

    /// The name of the token's cookie. It includes the port, because all ports of a host share their cookies but may
    /// serve different groups.
    pub(crate) fn token_cookie(&self) -> String {
        let in_header = || self.header("host")?.rsplit_once(':')?.1.parse().ok();
        match self.parts.uri.port_u16().or_else(in_header) {
            Some(port) => format!("portolan-token-{port}"),
            None => "portolan-token".to_owned(),
        }
    }

    pub(crate) fn language(&self) -> Language {
        let wish = self.cookie("portolan-language");
        Language::choose(wish.or(self.header("accept-language")).unwrap_or_default())
    }

    /// A parameter of the query; empty if it is missing.
    pub(crate) fn parameter(&self, name: &str) -> String {
        self.query.get(name).cloned().unwrap_or_default()
    }

    /// The URL of the current page, without the `done` parameter that a successful form adds.
    pub(crate) fn here(&self) -> String {
        let kept = self.query.iter().filter(|(name, _)| *name != "done");
        kept.fold(self.parts.uri.path().to_owned(), |path, (name, value)| {
            url::with(&path, name, value)
        })
    }
}
