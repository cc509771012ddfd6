//! One request, and the type of its answer.

use std::marker::PhantomData;

use http::Method;
use serde::Serialize;
use serde_json::{Value, json};

use crate::Via;

/// The header with [`Call::subject`], percent-encoded.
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
    /// What must hold for a change to be made.
    pub precondition: Option<Precondition>,
    /// The key or the zone that it is about, where its path does not say so. A refusal suggests a right for that one.
    pub subject: Option<String>,
    /// What the history of a zone calls the change.
    pub via: Option<Via>,
    answer: PhantomData<fn() -> A>,
}

/// What must hold for a change to be made.
#[derive(Debug, Clone)]
pub enum Precondition {
    /// There is no document yet.
    Absent,
    /// The document still has this `ETag`.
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

    /// The same request without the type of its answer, so that the code that sends it is compiled once.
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

    /// The same request, as a part of an import or of `apply`.
    pub fn via(self, via: Via) -> Self {
        let via = Some(via);
        Self { via, ..self }
    }

    /// The same request with a body.
    pub fn with(self, body: &impl Serialize) -> Self {
        let body = Some(json!(body));
        Self { body, ..self }
    }

    /// The same request with a [`Self::subject`].
    pub fn about(self, subject: &str) -> Self {
        let subject = Some(subject.to_owned());
        Self { subject, ..self }
    }

    /// The same request, to be refused with 412 unless the precondition holds.
    pub fn only_if(self, precondition: Option<Precondition>) -> Self {
        Self { precondition, ..self }
    }
}
