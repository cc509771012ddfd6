//! Health checks, as flags.

mod secrets;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use percent_encoding::percent_decode_str;
use reqwest::Url;
use serde_json::{Map, Value, json};

pub(super) use self::secrets::{seal_secrets, take_secrets};
use crate::resource::Fields;

/// The flags that set a health check. Each replaces the whole check.
#[derive(Debug, Default, Args)]
#[group(multiple = false)]
pub struct CheckFlags {
    /// Check that a TCP port accepts connections
    #[arg(long, value_name = "PORT")]
    check_tcp: Option<u16>,
    /// Check with an HTTP request, such as http://shop.example.com/healthz, or :8080/healthz without a Host
    #[arg(long, value_name = "URL", value_parser = http)]
    check_http: Option<Value>,
    /// The check as JSON, such as {"type":"tls","port":443,"min_days":7}
    #[arg(long, value_name = "JSON", value_parser = object)]
    check: Option<Map<String, Value>>,
    /// Remove the check
    #[arg(long)]
    no_check: bool,
}

impl CheckFlags {
    /// Sets the field `check` in `changes`, if a health check flag was given.
    pub(super) fn add_to(self, changes: &mut Fields) {
        let check = if self.no_check {
            Some(Value::Null)
        } else if let Some(port) = self.check_tcp {
            Some(json!({"type": "tcp", "port": port}))
        } else {
            self.check_http.or(self.check.map(Value::Object))
        };
        if let Some(check) = check {
            changes.insert("check".to_owned(), check);
        }
    }
}

/// Parses `--check-http`: a URL, or `[:PORT]/PATH` for a request without a `Host`. Either way, the check connects to
/// the site's address.
fn http(text: &str) -> Result<Value, String> {
    let wrong = |reason: &str| {
        format!("{reason}; write http://HOST/PATH, https://HOST:PORT/PATH or :PORT/PATH")
    };
    let nameless = text.starts_with([':', '/']);
    let url = match nameless {
        // `Url::parse` needs a host, so use a placeholder. It does not end up in the health check.
        true => Url::parse(&format!("http://nameless{text}")),
        false => Url::parse(text),
    };
    let url = url.map_err(|error| wrong(&error.to_string()))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(wrong(&format!("{} is not supported", url.scheme())));
    }
    let path = match url.query() {
        Some(query) => format!("{}?{query}", url.path()),
        None => url.path().to_owned(),
    };
    let mut check = json!({"type": url.scheme(), "path": path});
    if let Some(port) = url.port_or_known_default() {
        check["port"] = port.into();
    }
    if let Some(host) = url.host_str().filter(|_| !nameless) {
        check["host"] = host.into();
    }
    if !url.username().is_empty() || url.password().is_some() {
        let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
        let login = STANDARD.encode(Vec::from_iter(percent_decode_str(&login)));
        check["headers"] = json!({"authorization": format!("Basic {login}")});
    }
    Ok(check)
}

fn object(text: &str) -> Result<Map<String, Value>, String> {
    serde_json::from_str(text).map_err(|error| format!("not a JSON object: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_url_becomes_type_host_port_and_path() {
        for (text, check) in [
            (
                "http://shop.example.com/healthz?deep=1",
                json!({"type": "http", "host": "shop.example.com", "port": 80,
                       "path": "/healthz?deep=1"}),
            ),
            (
                "https://a.example:8443",
                json!({"type": "https", "host": "a.example", "port": 8443, "path": "/"}),
            ),
            (":8080/healthz", json!({"type": "http", "port": 8080, "path": "/healthz"})),
            ("/up", json!({"type": "http", "port": 80, "path": "/up"})),
        ] {
            assert_eq!(http(text), Ok(check), "{text}");
        }
        for wrong in ["", "ftp://a/", "shop.example.com", ":port/"] {
            assert!(http(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn check_flags_set_remove_or_keep_the_check() {
        let changes = |flags: CheckFlags| {
            let mut changes = Fields::new();
            flags.add_to(&mut changes);
            Value::from(changes)
        };
        let tcp = CheckFlags { check_tcp: Some(443), ..CheckFlags::default() };
        assert_eq!(changes(tcp), json!({"check": {"type": "tcp", "port": 443}}));
        let none = CheckFlags { no_check: true, ..CheckFlags::default() };
        assert_eq!(changes(none), json!({"check": null}));
        assert_eq!(changes(CheckFlags::default()), json!({}));
    }
}
