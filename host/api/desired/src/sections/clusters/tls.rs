//! The field `tls` of a cluster.

use portolan_dns::InvalidField;
use portolan_shards::TlsSettings;
use portolan_tls::{read_certificates, write_certificates};
use portolan_types::Message;
use schemars::SchemaGenerator;
use secrecy::ExposeSecret as _;
use serde_json::{Value, json};

use crate::fields::{parse, without};
use crate::schema::{entry_schema, secret};
use crate::section::SectionEntry;

/// The path of the TLS private key in a cluster's entry.
pub(crate) const TLS_KEY: &str = "tls.key";

pub(super) fn schema(generator: &mut SchemaGenerator) -> Value {
    let mut settings = entry_schema::<TlsSettings>(generator, &[]);
    settings["properties"]["key"] = secret();
    json!({
        "description": "How the nodes are reached: `false` is in clear, and `true` trusts the system's authorities. \
                        Without the field, it stays as it is.",
        "anyOf": [{"type": ["boolean", "null"]}, settings],
    })
}

/// Normalizes `tls` to `false` or to an object of the fields that are set. PEM texts are reduced to their certificates,
/// because a diff shows them and they may also contain a private key.
pub(super) fn normal(given: &Value) -> Result<Value, InvalidField> {
    let mut tls: TlsSettings = match given {
        Value::Bool(false) => return Ok(false.into()),
        Value::Bool(true) => TlsSettings::default(),
        Value::Object(_) => parse(given).map_err(|error| error.within("tls."))?,
        _ => {
            return Err(InvalidField::new("tls", "expected true, false or its fields"));
        }
    };
    for (at, text) in [("tls.ca", &mut tls.ca), ("tls.certificate", &mut tls.certificate)] {
        if let Some(text) = text {
            let found = read_certificates(text.as_bytes());
            let found = found.map_err(|error| InvalidField::new(at, Message::verbatim(error)))?;
            *text = write_certificates(&found);
        }
    }
    let unset = json!({"ca": null, "server_name": null, "certificate": null, "key": null});
    Ok(without(&tls, &unset).into())
}

/// The cluster's TLS settings to store, with the private key from the request or else the stored one.
pub(super) fn wanted(
    before: &SectionEntry,
    after: &SectionEntry,
    is_rehearsal: bool,
) -> Result<Option<TlsSettings>, InvalidField> {
    let Some(fields) = after.fields.get("tls").filter(|it| **it != false) else {
        return Ok(None);
    };
    let mut tls: TlsSettings = parse(fields)?;
    if tls.key.is_some() {
        // If the request has no TLS private key, use the stored one. A dry run does not, because a preview may give a
        // new certificate without its key. Checking that certificate against the old key would report a false mismatch.
        let stored = before.secrets.get(TLS_KEY).filter(|_| !is_rehearsal);
        let key = after.secrets.get(TLS_KEY).or(stored);
        tls.key = key.map(|key| key.expose_secret().to_owned().into());
        if is_rehearsal && key.is_none() {
            tls.certificate = None;
        }
    }
    Ok(Some(tls))
}
