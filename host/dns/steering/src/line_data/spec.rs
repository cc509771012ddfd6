//! The requests with which operators configure and import line sources (lists of IP networks with their ISP lines).

use portolan_dns::LineCode;
use portolan_networks::ReadOptions;
use portolan_types::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use url::Url;

use crate::line_data::error::LineDataError;

const MAX_NAME: usize = 63;
const MAX_URL: usize = 2_048;
const MINUTE_MS: u64 = 60_000;
pub(crate) const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

/// The settings of a line source. Without a `url`, its networks are uploaded. It has no `Debug`, because the URL may
/// be a secret.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LineSourceSpec {
    /// Where sources overlap, the one with the lowest priority number wins. By default 100 for a list, 200 for
    /// ip2region, 300 for an MMDB, 400 for a registry's file, and 500 for an inverted list.
    pub priority: Option<u32>,
    /// The URL of the file that the leader downloads. Responses show a masked URL with only the host; sending that back
    /// keeps the stored URL.
    pub url: Option<String>,
    /// The time between two downloads, from a minute to 90 days. A day by default. Milliseconds.
    pub interval_ms: Option<u64>,
    /// Whether the host of the URL may have a private address.
    pub allow_private: bool,
    /// The ISP line to which the networks belong, if the downloaded file is a plain list of networks.
    pub line: Option<LineCode>,
    /// Whether the ISP line in `line` gets all public addresses that are not in the list of networks.
    pub invert: bool,
}

/// How an uploaded file is imported.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LineImport {
    /// The ISP line to which the networks belong, if the file is a plain list of networks.
    pub line: Option<LineCode>,
    /// Whether the ISP line in `line` gets all public addresses that are not in the list of networks.
    pub invert: bool,
    /// The priority of this list of IP networks where lists overlap. If left out, the list keeps its current priority.
    pub priority: Option<u32>,
    /// Whether to import the file even if it has far fewer IP networks than the list that it replaces.
    pub force: bool,
}

impl LineSourceSpec {
    /// Parses a request body. It may be an edited response, whose read-only fields are ignored.
    pub fn parse(mut body: Value) -> Result<Self, LineDataError> {
        let Some(fields) = body.as_object_mut() else {
            return Err(LineDataError::invalid(
                "body",
                message!("dns-expected-object", "expected an object"),
            ));
        };
        fields.retain(|field, _| !["name", "revision", "status"].contains(&field.as_str()));
        let mut spec: Self = serde_path_to_error::deserialize(body)
            .map_err(|error| LineDataError::invalid(error.path(), error.inner()))?;
        let of_downloads = [
            ("interval_ms", spec.interval_ms.is_some()),
            ("allow_private", spec.allow_private),
            ("line", spec.line.is_some()),
            ("invert", spec.invert),
        ];
        if let Some((field, _)) =
            of_downloads.iter().find(|(_, is_set)| *is_set && spec.url.is_none())
        {
            return Err(LineDataError::invalid(
                field,
                message!("dns-downloads-give", "is for downloads; give a `url`, or leave it out"),
            ));
        }
        if spec.interval_ms.is_some_and(|it| !(MINUTE_MS..=90 * DAY_MS).contains(&it)) {
            return Err(LineDataError::invalid(
                "interval_ms",
                message!("dns-must-minute-days", "must be from a minute to 90 days"),
            ));
        }
        spec.line = read_options(spec.line.as_ref(), spec.invert)?.line;
        Ok(spec)
    }
}

/// Builds the options for parsing a file of IP networks. `line` is the ISP line that the networks belong to, in any
/// spelling that is accepted in files that map networks to lines.
pub(crate) fn read_options(
    line: Option<&LineCode>,
    invert: bool,
) -> Result<ReadOptions, LineDataError> {
    let line = line.map(|line| LineCode::meant_by(line.as_str())).transpose();
    let line = line.map_err(|error| LineDataError::invalid("line", error))?;
    let options = ReadOptions { line, invert };
    options.check().map_err(|error| LineDataError::invalid("invert", error))?;
    Ok(options)
}

/// Parses the URL of a line source. Errors never quote the URL, because it may be a secret.
pub(crate) fn parse_url(text: &str) -> Result<Url, LineDataError> {
    let url = Some(text.trim()).filter(|it| it.len() <= MAX_URL).and_then(|it| Url::parse(it).ok());
    url.filter(|url| ["http", "https"].contains(&url.scheme())).ok_or_else(|| {
        let expected = message!(
            "dns-must-http-https-url-most",
            "must be an http or https URL of at most {MAX_URL} bytes"
        );
        LineDataError::invalid("url", expected)
    })
}

/// The masked URL that responses show, because the real path and query may hold a licence key.
pub(crate) fn shown_url(origin: &str) -> String {
    format!("{origin}/set")
}

pub(crate) fn check_name(name: &str) -> Result<(), LineDataError> {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_".contains(it);
    match (1..=MAX_NAME).contains(&name.len()) && name.chars().all(is_plain) {
        true => Ok(()),
        false => Err(LineDataError::invalid(
            "name",
            message!(
                "dns-name-line-source-letters-digits",
                "the name of a line source has 1 to {MAX_NAME} letters, digits, `-` and `_`"
            ),
        )),
    }
}
