//! One search across all domains, within the rights of a client. It reads the store, and asks no provider or node.
//!
//! - `results` has what is found, and `searcher` runs the search and covers the small domains.
//! - `dns` searches zones, record sets, services and sites; `keys` the names of the users' keys.

mod dns;
mod keys;
mod results;
mod searcher;

pub use results::{Hit, HitGroup, HitKind, SearchResults};
pub use searcher::Searcher;
