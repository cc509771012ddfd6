//! Searches all subsystems at once, limited to what the client may read. The search reads only the store, and contacts
//! no provider or node.
//!
//! - `results` defines the result types, and `searcher` runs the search and covers the small domains.
//! - `dns` searches zones, record sets, services and sites, and `keys` searches the names of the users' keys.

mod dns;
mod keys;
mod results;
mod searcher;

pub use results::{Hit, HitGroup, HitKind, SearchResults};
pub use searcher::Searcher;
