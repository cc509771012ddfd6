//! Defines `Call`: one API request, together with the type of its response.

use std::marker::PhantomData;

use http::Method;
use serde::Serialize;
use serde_json::{Value, json};

use crate::Via;

/// The request header that carries [`Call::subject`], percent-encoded.
pub const SUBJECT_HEADER: &str = "portolan-subject";

/// A request whose answer is an `A`.
#[must_use = "a call does nothing until a client sends it"]
pub struct Call<A> {
    /// The HTTP method.
    pub method: Method,
    /// The path, with its query.
    pub path: String,
    /// The JSON body, if there is one.
    pub body: Option<Value>,
    /// The precondition of a change, sent as `If-Match` or `If-None-Match`.
    pub precondition: Option<Precondition>,
    /// The key or zone that the request accesses, if its path does not name it. The server uses it only to name the
    /// exact missing right when it denies access.
    pub subject: Option<String>,
    /// How the change is labelled in a zone's history, such as an import or an apply.
    pub via: Option<Via>,
    answer: PhantomData<fn() -> A>,
}

/// A condition under which a change is made, sent as `If-Match` or `If-None-Match`.
#[derive(Debug, Clone)]
pub enum Precondition {
    /// The document must not exist yet.
    Absent,
    /// The document must still have this `ETag`.
    Unchanged(String),
}

impl<A> Call<A> {
    /// A request without a body.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self {
            method,
            path: path.into(),
            body: None,
            precondition: None,
            subject: None,
            via: None,
            answer: PhantomData,
        }
    }

    /// Erases the type of the answer, so that the code that sends requests is compiled only once.
    pub fn untyped(self) -> Call<()> {
        Call {
            method: self.method,
            path: self.path,
            body: self.body,
            precondition: self.precondition,
            subject: self.subject,
            via: self.via,
            answer: PhantomData,
        }
    }

    /// Labels the request as part of an import or an apply, for a zone's history.
    pub fn via(self, via: Via) -> Self {
        let via = Some(via);
        Self { via, ..self }
    }

    /// Sets the request's JSON body.
    pub fn with(self, body: &impl Serialize) -> Self {
        let body = Some(json!(body));
        Self { body, ..self }
    }

    /// Sets [`Self::subject`]: the key or zone that the request accesses, which the server names if it denies access.
    pub fn about(self, subject: &str) -> Self {
        let subject = Some(subject.to_owned());
        Self { subject, ..self }
    }

    /// Sets a precondition. The request fails with 412 unless it holds.
    pub fn only_if(self, precondition: Option<Precondition>) -> Self {
        Self { precondition, ..self }
    }
}
