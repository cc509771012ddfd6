//! The flags that set the proxy, the TLS certificates and the limits for a provider account's requests.

use std::path::Path;

use clap::Args;
use portolan_sandbox::{BindingLimits, ProxyUrl};
use secrecy::ExposeSecret as _;
use serde_json::{Map, Value, json};

use super::secrets::from_file;
use crate::pem_files::{certificates, private_key};
use crate::resource::{Fields, given};
use crate::{ClientError, key_value};

/// The proxy, the certificates and the limits of an account. Those that are not given stay the same.
#[derive(Debug, Default, Args)]
pub struct AccessFlags {
    /// The proxy for all of the plugin's requests: http, https, socks5 or socks5h; '' for none
    #[arg(long, value_name = "SCHEME://HOST:PORT")]
    proxy: Option<String>,
    /// Whether the proxy's name may resolve to a private address
    #[arg(long, value_name = "true|false", hide_possible_values = true)]
    proxy_private: Option<bool>,
    /// Whether the proxy resolves host names; Portolan then cannot check their addresses
    #[arg(long, value_name = "true|false", hide_possible_values = true)]
    proxy_resolves: Option<bool>,
    /// A file with USER:PASSWORD for the proxy; '' for none
    #[arg(long, value_name = "FILE")]
    proxy_login_file: Option<String>,
    /// The only certificate authorities to trust for the plugin's hosts, in PEM; '' for those that the member trusts
    #[arg(long, value_name = "FILE")]
    host_ca_file: Option<String>,
    /// A client certificate to present to the plugin's hosts, in PEM; the file may also contain its key; '' for none
    #[arg(long, value_name = "FILE")]
    client_certificate_file: Option<String>,
    /// The private key of the client certificate, in PEM
    #[arg(long, value_name = "FILE", requires = "client_certificate_file")]
    client_key_file: Option<String>,
    /// A limit for each call: deadline_ms, request_ms, requests, sent_bytes, received_bytes or memory_bytes; NAME=null
    /// removes it; may be given several times
    #[arg(long = "call-limit", value_name = "NAME=NUMBER", value_parser = limit)]
    limits: Vec<(String, Option<u64>)>,
}

impl AccessFlags {
    /// The account fields that these flags change. A null value removes the field.
    ///
    /// # Errors
    /// If a flag or a file is invalid. The error says which.
    pub fn fields(self) -> Result<Map<String, Value>, ClientError> {
        let mut fields = Fields::new();
        let mut proxy = given([
            ("private", self.proxy_private.map(Value::from)),
            ("resolves", self.proxy_resolves.map(Value::from)),
        ]);
        if let Some(url) = self.proxy.as_deref().filter(|it| !it.is_empty()) {
            // Parse the URL here and not in clap, whose error message would repeat a password in the URL.
            let wrong = |reason| ClientError::Usage(format!("--proxy {reason}"));
            proxy.insert("url".into(), json!(url.parse::<ProxyUrl>().map_err(wrong)?));
        }
        if self.proxy.as_deref() == Some("") {
            fields.extend(["proxy", "proxy_login"].map(|it| (it.to_owned(), Value::Null)));
        } else if !proxy.is_empty() {
            fields.insert("proxy".into(), proxy.into());
        }
        let key_file = self.client_key_file.or(self.client_certificate_file.clone());
        let files: [(&str, _, Reader); 4] = [
            ("proxy_login", self.proxy_login_file, secret),
            ("ca", self.host_ca_file, certificates),
            ("client_certificate", self.client_certificate_file, certificates),
            ("client_key", key_file, private_key),
        ];
        for (field, file, read) in files {
            let value = match file.as_deref() {
                None => continue,
                Some("") => Value::Null,
                Some(file) => read(Path::new(file))?.into(),
            };
            fields.insert(field.to_owned(), value);
        }
        if !self.limits.is_empty() {
            fields.insert("limits".into(), self.limits.into_iter().collect());
        }
        Ok(fields)
    }
}

type Reader = fn(&Path) -> Result<String, ClientError>;

fn secret(file: &Path) -> Result<String, ClientError> {
    Ok(from_file(file)?.expose_secret().to_owned())
}

fn limit(text: &str) -> Result<(String, Option<u64>), String> {
    let (name, value) = key_value::label(text)?;
    let number = match value.as_str() {
        "null" => None,
        digits => Some(digits.parse().map_err(|_| "write a whole number, or null")?),
    };
    let known = serde_json::from_value::<BindingLimits>(json!({ &name: number }));
    known.map_err(|error| error.to_string())?;
    Ok((name, number))
}

/// Builds the account field `rotating_credentials`, the credentials that each member rereads from a file, from flags of
/// the form `NAME=FILE#FIELD`. Null for `''`.
pub(super) fn rotating_credentials(flags: &[String]) -> Result<Value, ClientError> {
    let wrong = |reason| ClientError::Usage(format!("--rotating-credential: {reason}"));
    let (mut file, mut fields) = (None, Fields::new());
    for flag in flags.iter().filter(|it| !it.is_empty()) {
        let parts = flag.split_once('=');
        let parts = parts.and_then(|(name, place)| Some((name, place.rsplit_once('#')?)));
        let (name, (named, field)) = parts.ok_or_else(|| wrong("write NAME=FILE#FIELD"))?;
        if *file.get_or_insert(named) != named {
            return Err(wrong("all must be in one file, so that they change together"));
        }
        fields.insert(name.to_owned(), field.into());
    }
    Ok(file.map_or(Value::Null, |file| json!({"file": file, "fields": fields})))
}

#[cfg(test)]
mod tests {
    use portolan_tls::Identity;

    use super::*;

    #[test]
    fn the_key_in_a_file_with_both_goes_only_into_the_secret_field() {
        let identity = Identity::self_signed("a", &[]).unwrap();
        let both = format!("\u{feff}{}{}", *identity.key_pem(), identity.chain_pem());
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), both.replace('\n', "\r\n")).unwrap();
        let flags = AccessFlags {
            client_certificate_file: Some(file.path().display().to_string()),
            proxy: Some(String::new()),
            ..AccessFlags::default()
        };
        let expected = json!({
            "client_certificate": identity.chain_pem(), "client_key": both[3..],
            "proxy": null, "proxy_login": null,
        });
        assert_eq!(Value::from(flags.fields().unwrap()), expected);
    }

    #[test]
    fn rotating_credentials_are_fields_of_one_file() {
        let parse = |flags: [&str; 2]| rotating_credentials(&flags.map(String::from)).ok();
        let expected = json!({"file": "a#1", "fields": {"id": "Id", "key": "/B/Key"}});
        assert_eq!(parse(["id=a#1#Id", "key=a#1#/B/Key"]), Some(expected));
        assert_eq!(parse(["", ""]), Some(Value::Null));
        assert_eq!(parse(["id=a#Id", "key=b#Key"]), None);
        assert_eq!(parse(["id=a#Id", "key=a"]), None);
    }
}
