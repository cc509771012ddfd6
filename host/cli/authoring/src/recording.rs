//! The file that `--record` writes and `--replay` reads.

use std::fs;
use std::path::Path;

use portolan_dns::ZoneName;
use portolan_sandbox::Exchange;
use portolan_types::ToMessage as _;
use portolan_types::text::Kind;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::error::AuthorError;

/// A plugin's recorded HTTP requests and responses, and the account's configuration without its secrets.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Recording {
    pub(crate) settings: Map<String, Value>,
    pub(crate) hosts: Vec<Value>,
    /// The names of the credentials, without their values.
    pub(crate) credentials: Vec<String>,
    pub(crate) exchanges: Vec<Exchange>,
    /// The DNS zone in which `portolan dns provider test` ran the conformance suite.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) zone_in_use: Option<ZoneName>,
    /// The result of `portolan dns provider test`, for human readers only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) result: Option<Value>,
}

impl Recording {
    pub(crate) fn write(&self, file: &Path) -> Result<(), AuthorError> {
        fs::write(file, format!("{:#}\n", json!(self))).map_err(AuthorError::file("write", file))
    }
}

pub(crate) fn read_json<T: DeserializeOwned>(file: &Path) -> Result<T, AuthorError> {
    let read = portolan_types::text::read(file, Kind::Json);
    let read = read.and_then(|text| {
        serde_json::from_str(&text).map_err(|it| std::io::Error::other(it.to_message()))
    });
    read.map_err(AuthorError::file("read", file))
}
