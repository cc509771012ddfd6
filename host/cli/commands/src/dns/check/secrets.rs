//! Moves the secrets of a health check, such as HTTP headers, into credentials that are stored encrypted.

use portolan_api_types::resource::{NoOptions, Resource as _};
use portolan_api_types::sites::CredentialResource;
use portolan_health::names_a_secret;
use portolan_site_model::Credential;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::resource::Fields;
use crate::{ClientError, Session};

/// How many characters of the site's or service's name go into the name of a credential.
const SUBJECT: usize = 40;

/// Stores the secrets of the health check in `changes` as sealed credentials, and makes the check refer to them by
/// name.
pub(crate) async fn seal_secrets(
    session: &Session,
    subject: &str,
    changes: &mut Fields,
) -> Result<(), ClientError> {
    let Some(given) = changes.get_mut("check") else { return Ok(()) };
    let mut check = given.clone();
    let secrets = take_secrets(&mut check);
    // Name each credential by a hash of the health check. Repeating the command then reuses the credential, and a
    // different check cannot overwrite the running check's credential.
    let identity = Sha256::new_with_prefix(format!("{subject} {check}"));
    let subject = String::from_iter(
        subject.chars().filter(|it| it.is_ascii_alphanumeric() || "-.".contains(*it)).take(SUBJECT),
    );
    for (header, value) in &secrets {
        let digest = identity.clone().chain_update(header).finalize();
        let name = format!("{subject}-{}", hex::encode(&digest[..4]));
        let credential =
            json!({"name": name, "origin": Credential::CHECKS, "header": header, "value": value});
        match session.api.call(CredentialResource::put(&name, &credential, NoOptions {})).await {
            Ok(_) => session.note(&format!("`{header}` is sealed as the site credential {name}")),
            // Storing the secrets as an encrypted credential failed. That happens if the caller's role is limited to
            // one zone. If all secrets are in the health check's query string, store them unencrypted and warn.
            Err(error) if secrets.iter().all(|it| it.0.starts_with('?')) => {
                session.note(&format!(
                    "warning: the query is stored in clear, because it cannot be sealed: {error}"
                ));
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        }
        match &mut check["credentials"] {
            Value::Array(names) => names.push(name.into()),
            none => *none = json!([name]),
        }
    }
    if !secrets.is_empty() {
        *given = check;
    }
    Ok(())
}

/// Removes the secret headers and query parameters from a health check, and returns them by name. The names of query
/// parameters are returned with the prefix `?`.
pub(crate) fn take_secrets(check: &mut Value) -> Vec<(String, Value)> {
    let mut secrets = Vec::new();
    if let Some(Value::Object(headers)) = check.get_mut("headers") {
        secrets.extend(
            headers
                .iter()
                .filter(|it| names_a_secret(it.0))
                .map(|(name, value)| (name.clone(), value.clone())),
        );
        headers.retain(|name, _| !names_a_secret(name));
    }
    if let Some((path, query)) = check["path"].as_str().and_then(|it| it.split_once('?')) {
        let mut kept = Vec::new();
        for pair in query.split('&') {
            match pair
                .split_once('=')
                .filter(|(name, value)| names_a_secret(name) && !value.is_empty())
            {
                Some((name, value)) => secrets.push((format!("?{name}"), value.into())),
                None => kept.push(pair),
            }
        }
        check["path"] =
            if kept.is_empty() { path.to_owned() } else { format!("{path}?{}", kept.join("&")) }
                .into();
    }
    secrets
}
