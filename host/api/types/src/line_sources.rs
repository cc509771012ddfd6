//! Line sources: the imported data that says which IP networks are on which ISP line.

use std::net::IpAddr;

use http::Method;
pub use portolan_networks::LineLookup;
pub use portolan_steering::line_data::{LineDataView, LineImport, LineSourceSpec, LineSourceView};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::resource::{NoOptions, Resource as _, resource, with_query};

/// The path of the lookup that maps a client's address to an ISP line.
pub const LOOKUP: &str = "/api/v1/dns/line-lookup";

resource! {
    /// The line sources (data that maps IP networks to ISP lines), in order of precedence.
    LineSourceResource: "line source" at "/api/v1/dns/line-sources" by "name",
    list: LineSourceList as "LineSources" { sources: [LineSourceView] },
    put: LineSourceSpec, NoOptions,
    delete: NoOptions,
}

/// The query of a request that looks up a client's ISP line.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientAddress {
    /// The address of the client.
    pub address: IpAddr,
}

/// Replaces the networks of a line source (data that maps IP networks to ISP lines) with those of the file in the body.
pub fn import(name: &str, options: &LineImport) -> Call<LineSourceView> {
    let path = LineSourceResource::path(name) + "/networks";
    Call::new(Method::PUT, with_query(&path, options))
}

/// Asks the leader to download a line source (data that maps IP networks to ISP lines) now. The response does not wait
/// for the download.
pub fn download(name: &str) -> Call<LineSourceView> {
    Call::new(Method::POST, LineSourceResource::path(name) + "/download")
}

/// Activates downloaded data that maps IP networks to ISP lines, and that was held back for an operator's review.
pub fn accept(name: &str) -> Call<LineSourceView> {
    Call::new(Method::POST, LineSourceResource::path(name) + "/accept")
}

/// Discards downloaded data that maps IP networks to ISP lines, and that was held back for an operator's review.
pub fn discard(name: &str) -> Call<LineSourceView> {
    Call::new(Method::POST, LineSourceResource::path(name) + "/discard")
}

/// Looks up which ISP line a client address is on, and which data sources say so.
pub fn lookup(address: IpAddr) -> Call<LineLookup> {
    Call::new(Method::GET, with_query(LOOKUP, &ClientAddress { address }))
}
