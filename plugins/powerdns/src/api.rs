//! The client for the PowerDNS HTTP API: requests, replies and error handling.

use portolan_plugin::{
    Host,
    dns::Error,
    http::{Method, Request, Response, encode},
    names::with_dot,
};
use serde::{Deserialize, Serialize};

/// The kinds of zones that the server copies from elsewhere, so that they cannot be changed here.
const COPIED_KINDS: [&str; 3] = ["Slave", "Secondary", "Consumer"];

/// The server's status for a `PATCH` that it has carried out.
const CHANGED: u16 = 204;

/// The API of one server.
pub(crate) struct Api {
    /// The base URL of the API, such as `http://127.0.0.1:8081/api/v1/servers/localhost`.
    base: String,
}

/// A zone in the server's list.
#[derive(Debug, Deserialize)]
pub(crate) struct ZoneEntry {
    pub(crate) name: String,
    kind: String,
}

impl ZoneEntry {
    pub(crate) fn is_writable(&self) -> bool {
        !COPIED_KINDS.contains(&self.kind.as_str())
    }
}

/// A record set, as the server returns it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct RrSet {
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) rtype: String,
    pub(crate) ttl: u32,
    pub(crate) records: Vec<Rr>,
    #[serde(default)]
    pub(crate) comments: Vec<Comment>,
}

/// A record of a set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rr {
    pub(crate) content: String,
    #[serde(default)]
    pub(crate) disabled: bool,
}

/// A DNS record in the result of PowerDNS's search API.
#[derive(Debug, Deserialize)]
pub(crate) struct Found {
    pub(crate) zone: String,
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) rtype: String,
    pub(crate) ttl: u32,
    pub(crate) content: String,
    pub(crate) disabled: bool,
}

/// A PowerDNS comment on a record set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Comment {
    pub(crate) content: String,
    pub(crate) account: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) modified_at: Option<i64>,
}

/// The change of one record set in a `PATCH` request to PowerDNS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Write {
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) rtype: String,
    pub(crate) changetype: ChangeType,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ttl: Option<u32>,
    pub(crate) records: Vec<Rr>,
    /// The set's new comments. If omitted, the server keeps the existing comments.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) comments: Option<Vec<Comment>>,
}

/// What a `PATCH` does with a record set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum ChangeType {
    Replace,
    Delete,
}

/// Why a `PATCH` failed.
pub(crate) enum PatchError {
    /// The server refused one of the entries and applied none of them.
    Refused(Error),
    /// Any other failure.
    Failed(Error),
}

impl Api {
    pub(crate) fn new(url: &str, server: &str) -> Self {
        Self { base: format!("{}/api/v1/servers/{}", url.trim_end_matches('/'), encode(server)) }
    }

    pub(crate) fn zones(&self, host: &dyn Host) -> Result<Vec<ZoneEntry>, Error> {
        let what = "listing the zones";
        let url = format!("{}/zones?dnssec=false", self.base);
        let response = self.request(Method::Get, url).send(host)?;
        checked(&response, what)?.json(what)
    }

    /// Searches all zones for records whose name or content matches a pattern, including disabled records.
    pub(crate) fn search(
        &self,
        host: &dyn Host,
        pattern: &str,
        most: usize,
    ) -> Result<Vec<Found>, Error> {
        let what = "searching for records";
        let (base, pattern) = (&self.base, encode(pattern));
        let url = format!("{base}/search-data?object_type=record&max={most}&q={pattern}");
        let response = self.request(Method::Get, url).send(host)?;
        checked(&response, what)?.json(what)
    }

    /// The record sets of the zone, or of one name. A read of one name may lack disabled records: see [`crate::names`].
    pub(crate) fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
    ) -> Result<Vec<RrSet>, Error> {
        #[derive(Deserialize)]
        struct Contents {
            rrsets: Vec<RrSet>,
        }

        let what = format!("reading the zone {zone}");
        let mut url = self.zone_url(zone);
        if let Some(name) = name {
            url.push_str("?rrset_name=");
            url.push_str(&encode(&with_dot(name)));
        }
        let response = self.request(Method::Get, url).send(host)?;
        let mut contents: Contents = checked(&response, &what)?.json(&what)?;
        // PowerDNS 4.7 returns records that were written as `TYPE65400` with the type `ADDR`, so convert the type back.
        for rrset in contents.rrsets.iter_mut().filter(|it| it.rtype == "ADDR") {
            "TYPE65400".clone_into(&mut rrset.rtype);
        }
        Ok(contents.rrsets)
    }

    /// Writes record sets of one zone: all of them or none.
    pub(crate) fn patch(
        &self,
        host: &dyn Host,
        zone: &str,
        writes: &[&Write],
    ) -> Result<(), PatchError> {
        #[derive(Serialize)]
        struct Patch<'a> {
            rrsets: &'a [&'a Write],
        }

        let body = Patch { rrsets: writes };
        let request = self.request(Method::Patch, self.zone_url(zone)).json(&body);
        let response = request.send(host).map_err(PatchError::Failed)?;
        let what = format!("changing the zone {zone}");
        match checked(&response, &what) {
            Ok(response) if response.status() == CHANGED => Ok(()),
            // Any other success status must come from an intermediary, not from PowerDNS, so the outcome is unknown.
            Ok(response) => Err(PatchError::Failed(Error::UnknownOutcome(format!(
                "{what}: status {} instead of {CHANGED}",
                response.status()
            )))),
            Err(error @ (Error::Invalid(_) | Error::Conflict(_))) => {
                Err(PatchError::Refused(error))
            }
            Err(error) => Err(PatchError::Failed(error)),
        }
    }

    fn request(&self, method: Method, url: String) -> Request {
        Request::new(method, url).header("x-api-key", "{{api-key}}")
    }

    fn zone_url(&self, zone: &str) -> String {
        format!("{}/zones/{}", self.base, zone_id(zone))
    }
}

/// The server's id of a zone: its name with the trailing dot, and other characters as `=` and two hex
/// digits.
fn zone_id(zone: &str) -> String {
    let mut id = String::new();
    for byte in with_dot(zone).bytes() {
        match byte {
            b'.' | b'-' | b'_' => id.push(char::from(byte)),
            _ if byte.is_ascii_alphanumeric() => id.push(char::from(byte)),
            _ => id.push_str(&format!("={byte:02X}")),
        }
    }
    id
}

/// The response, if it reports success.
fn checked<'a>(response: &'a Response, what: &str) -> Result<&'a Response, Error> {
    #[derive(Deserialize)]
    struct Failure {
        error: String,
    }

    if response.is_success() {
        return Ok(response);
    }
    let text = response.text();
    // 422 and 400 come with JSON; 401, 404 and 409 with plain text, as do a proxy's own errors.
    let reason =
        serde_json::from_slice(text.as_bytes()).map_or(text, |failure: Failure| failure.error);
    Err(match response.error(what, &reason) {
        // PowerDNS uses the same HTTP status for malformed data and for conflicts with the zone, so tell them apart by
        // the error text.
        Error::Invalid(text) if reason.contains("Conflicts with") => Error::Conflict(text),
        Error::Invalid(text) if reason.starts_with("Could not find domain") => {
            Error::NotFound(text)
        }
        error => error,
    })
}

#[cfg(test)]
mod tests {
    use super::zone_id;

    #[test]
    fn zone_id_escapes_characters_that_would_break_the_path() {
        assert_eq!(zone_id("example.com"), "example.com.");
        assert_eq!(zone_id("0/25.2.0.192.in-addr.arpa"), "0=2F25.2.0.192.in-addr.arpa.");
    }
}
