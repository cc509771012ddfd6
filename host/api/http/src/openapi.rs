//! The API's description in OpenAPI 3.1, made of the table of routes and the types of their handlers.
//!
//! A handler can be added to the table of routes only if it takes [`Argument`]s and returns a [`Reply`]. Schemas come
//! from the same derives and attributes that serde reads.

mod codes;
mod descriptions;
pub(crate) mod document;
mod operation;
mod schemas;
mod signature;
mod simplify;
mod unions;

pub(crate) use self::operation::{Endpoint, Operation};
pub(crate) use self::signature::{Argument, Reply, Signature};
