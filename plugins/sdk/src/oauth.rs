//! Requests with an access token, and the login for it (OAuth 2.0, RFC 6749).
//!
//! The host keeps the token, so the manifest declares it:
//!
//! ```json
//! {"name": "access-token", "uses": ["header"], "token": {"from": {"json": "/access_token"}, "expires_in": "/expires_in"}}
//! ```

use serde_json::Value;

use crate::{
    Host,
    credentials::{Algorithm, Part},
    dns::Error,
    http::{Effect, Method, PartsRequest, Request, Response},
};

/// The name of the token in the manifest.
pub const TOKEN: &str = "access-token";

/// An OAuth 2.0 grant: the request with which an account obtains an access token.
pub trait Grant {
    /// The URL of the token endpoint.
    fn url(&self) -> String;

    /// The percent-encoded form that is posted to the token endpoint.
    fn form(&self, host: &dyn Host) -> Result<Vec<Part>, Error>;
}

/// Sends a request with the access token. Logs in first if the host has no token, and logs in again and retries if the
/// service answers 401.
pub fn send(host: &dyn Host, grant: &dyn Grant, request: Request) -> Result<Response, Error> {
    let request = request.header("authorization", format!("Bearer {{{{{TOKEN}}}}}"));
    if host.holds(TOKEN) {
        let response = request.send(host)?;
        if response.status() != 401 {
            return Ok(response);
        }
    }
    log_in(host, grant)?;
    request.send(host)
}

fn log_in(host: &dyn Host, grant: &dyn Grant) -> Result<(), Error> {
    let url = grant.url();
    let form = "application/x-www-form-urlencoded";
    let request = PartsRequest {
        method: Method::Post,
        url: vec![url.as_str().into()],
        headers: vec![("content-type".to_owned(), vec![form.into()])],
        body: grant.form(host)?,
    };
    // Send the login as `Effect::Read`. It changes no zone, so after a lost response it can simply be retried.
    let response = Request::send_parts(host, &request, Effect::Read)?;
    let what = format!("logging in at {url}");
    if response.is_success() {
        let missing = || Error::Transient(format!("{what}: the reply has no access token"));
        return host.holds(TOKEN).then_some(()).ok_or_else(missing);
    }
    let reply: Value = response.json(&what).unwrap_or_default();
    let reason = match (reply["error"].as_str(), reply["error_description"].as_str()) {
        (Some(code), Some(description)) => format!("{code}: {description}"),
        _ => response.text(),
    };
    Err(match response.error(&what, &reason) {
        error if reply["error"] == "temporarily_unavailable" => {
            Error::Transient(error.text().to_owned())
        }
        // Report these as authentication errors: a wrong credential gets status 400 (RFC 6749, 5.2), and a 404 here
        // means a missing account, not a missing zone.
        Error::Invalid(text) | Error::NotFound(text) => Error::Auth(text),
        error => error,
    })
}

/// A JSON Web Token (RFC 7519) with these claims, signed with RS256. The credential is the private key.
pub fn jwt(host: &dyn Host, credential: &str, claims: &Value) -> Result<String, Error> {
    let header = base64url(br#"{"alg":"RS256","typ":"JWT"}"#);
    let signed = format!("{header}.{}", base64url(claims.to_string().as_bytes()));
    let signature = host.sign(credential, Algorithm::Rs256, signed.as_bytes())?;
    Ok(format!("{signed}.{}", base64url(&signature)))
}

/// Encodes bytes in base64url without padding (RFC 7515, 2).
fn base64url(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let mut text = String::new();
    for group in bytes.chunks(3) {
        let byte = |place| usize::from(group.get(place).copied().unwrap_or(0));
        let bits = byte(0) << 16 | byte(1) << 8 | byte(2);
        let digit = |place: usize| char::from(DIGITS[(bits >> (18 - 6 * place)) & 63]);
        text.extend((0..=group.len()).map(digit));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64url_matches_the_rfc_examples() {
        // The test vectors are from RFC 4648, section 10, and RFC 7515, appendix C.
        let texts = ["", "f", "fo", "foo", "foob"].map(|it| base64url(it.as_bytes()));
        assert_eq!(texts, ["", "Zg", "Zm8", "Zm9v", "Zm9vYg"]);
        assert_eq!(base64url(&[3, 236, 255, 224, 193]), "A-z_4ME");
    }
}
