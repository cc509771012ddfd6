//! The console at `/ui/` and the API explorer at `/docs`: HTML that is rendered from answers of the public API.
//!
//! The console has no rights and no data of its own. It sends each request to the API in the same process, with the
//! credentials and the connection of its visitor, and the API decides whether the request is allowed.
//!
//! - `router` has the routes, and `pages` says which requests each page is made from.
//! - `visit` answers a page, `submit` its forms, and `assemble` gathers what the page shows. `session` signs in and out,
//!   and `relay` passes streams on.
//! - `visitor` reads a browser's request, `form` turns its form into a request, and `api` sends that.
//! - `render` fills the templates of `files`, with `language`, `messages`, `format`, `lists`, `rights`, `slots` and `metrics`.

#![forbid(unsafe_code)]

mod api;
mod assemble;
mod day;
mod failure;
mod files;
mod form;
mod format;
mod hour;
mod language;
mod lists;
mod messages;
mod metrics;
mod pages;
mod relay;
mod remedies;
mod render;
mod rights;
mod router;
mod session;
mod slot_chart;
mod slots;
mod submit;
mod url;
mod visit;
mod visitor;

#[cfg(feature = "fuzzing")]
pub use form::document_of;
pub use router::router;
