//! Line sources: the imported data that says which networks are on which line.

use std::net::IpAddr;

use http::Method;
pub use portolan_networks::LineLookup;
pub use portolan_steering::line_data::{LineDataView, LineImport, LineSourceSpec, LineSourceView};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::resource::{NoOptions, Resource as _, resource, with_query};

/// The path that explains the line of a client.
pub const LOOKUP: &str = "/api/v1/dns/line-lookup";

resource! {
    /// The line sources, in the order in which they count.
    LineSourceResource: "line source" at "/api/v1/dns/line-sources" by "name",
    list: LineSourceList as "LineSources" { sources: [LineSourceView] },
    put: LineSourceSpec, NoOptions,
    delete: NoOptions,
}

/// The query of a lookup.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientAddress {
    /// The address of the client.
    pub address: IpAddr,
}

/// Replaces the networks of a source with those of the file in the body.
pub fn import(name: &str, options: &LineImport) -> Call<LineSourceView> {
    let path = LineSourceResource::path(name) + "/networks";
    Call::new(Method::PUT, with_query(&path, options))
}

/// Has the leader download a source now. The answer does not wait for that.
pub fn download(name: &str) -> Call<LineSourceView> {
    Call::new(Method::POST, LineSourceResource::path(name) + "/download")
}

/// Puts a held download in force.
pub fn accept(name: &str) -> Call<LineSourceView> {
    Call::new(Method::POST, LineSourceResource::path(name) + "/accept")
}

/// Drops a held download.
pub fn discard(name: &str) -> Call<LineSourceView> {
    Call::new(Method::POST, LineSourceResource::path(name) + "/discard")
}

/// Explains the line of a client.
pub fn lookup(address: IpAddr) -> Call<LineLookup> {
    Call::new(Method::GET, with_query(LOOKUP, &ClientAddress { address }))
}
