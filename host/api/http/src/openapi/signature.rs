//! Derives the OpenAPI description of an operation from the signature of its handler.

use axum::extract::{Request, State};
use axum::response::{Html, NoContent, Response};
use http::{HeaderMap, Uri};

use super::operation::Operation;

/// A handler's argument type that can describe itself in OpenAPI.
pub(crate) trait Argument {
    /// Adds the parameters, headers or body that this argument reads to the operation's description.
    fn describe(_operation: &mut Operation<'_>) {}
}

/// A handler's return type that can describe itself in OpenAPI.
pub(crate) trait Reply {
    /// Adds this type's responses to the operation's description.
    fn describe(_operation: &mut Operation<'_>) {}
}

impl<T> Argument for State<T> {}

// These raw types add nothing to the OpenAPI description. For a handler that uses them, the route table describes the
// request and the response.
impl Argument for Request {}
impl Argument for HeaderMap {}
impl Argument for Uri {}
impl Reply for Response {}

impl Reply for NoContent {
    fn describe(operation: &mut Operation<'_>) {
        operation.response(204);
    }
}

impl<T> Reply for Html<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers_with("text/html");
    }
}

impl<T: Reply, E> Reply for Result<T, E> {
    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }
}

/// A handler whose argument types and return type can all describe themselves in OpenAPI.
pub(crate) trait Signature<Arguments> {
    /// Adds the handler's arguments and return type to the operation's description.
    fn describe(operation: &mut Operation<'_>);
}

macro_rules! signatures {
    ($(($($argument:ident)*))*) => {$(
        impl<H, R, $($argument: Argument),*> Signature<($($argument,)*)> for H
        where
            H: Fn($($argument),*) -> R,
            R: Future<Output: Reply>,
        {
            fn describe(operation: &mut Operation<'_>) {
                $($argument::describe(operation);)*
                R::Output::describe(operation);
            }
        }
    )*};
}

signatures! { () (A) (A B) (A B C) (A B C D) (A B C D E) (A B C D E F) }
