//! Google's token endpoint, for the JWT of a service account (RFC 7523).
//!
//! The claims are those that `google-auth` writes, in `google/oauth2/service_account.py`. The codes of errors are those
//! of RFC 6749; their descriptions are guesses.

use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use aws_lc_rs::signature::{
    KeyPair as _, RSA_PKCS1_2048_8192_SHA256, RsaKeyPair, UnparsedPublicKey,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use super::Google;
use crate::text::Parameters;

const SCOPES: [&str; 2] = [
    "https://www.googleapis.com/auth/cloud-platform",
    "https://www.googleapis.com/auth/ndev.clouddns.readwrite",
];

/// A private key in the form of a key file's `private_key`.
pub(super) fn new_key() -> String {
    let arguments = ["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"];
    let output = Command::new("openssl").args(arguments).output();
    String::from_utf8(output.expect("run openssl").stdout).unwrap()
}

/// The code and the description of the error, unless the form proves that its sender has this key.
pub(super) fn check(form: &Parameters, key: &str) -> Result<(), (&'static str, &'static str)> {
    let field = |name: &str| form.get(name).map_or("", String::as_str);
    if field("grant_type") != "urn:ietf:params:oauth:grant-type:jwt-bearer" {
        return Err(("unsupported_grant_type", "Invalid grant_type"));
    }
    let claims = verified(field("assertion"), key);
    let claims = claims.ok_or(("invalid_grant", "Invalid JWT Signature."))?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let [issued, expires] = ["iat", "exp"].map(|name| claims[name].as_u64().unwrap_or(0));
    let mut scopes = claims["scope"].as_str().unwrap_or_default().split(' ');
    if claims["iss"] != Google::ACCOUNT {
        Err(("invalid_grant", "Invalid grant: account not found"))
    } else if claims["aud"] != "https://oauth2.googleapis.com/token" {
        Err(("invalid_grant", "Invalid JWT: Failed audience check."))
    } else if !(issued..expires).contains(&now) || expires - issued > 3600 {
        Err(("invalid_grant", "Invalid JWT: Token must be a short-lived token"))
    } else if !scopes.any(|scope| SCOPES.contains(&scope)) {
        Err(("invalid_scope", "Invalid OAuth scope"))
    } else {
        Ok(())
    }
}

fn verified(jwt: &str, key: &str) -> Option<Value> {
    let decoded = |text: &str| URL_SAFE_NO_PAD.decode(text).ok();
    let json = |text| serde_json::from_slice::<Value>(&decoded(text)?).ok();
    let (signed, signature) = jwt.rsplit_once('.')?;
    let (header, claims) = signed.split_once('.')?;
    let pair = RsaKeyPair::from_pkcs8(pem::parse(key).unwrap().contents()).unwrap();
    let public = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, pair.public_key().as_ref());
    public.verify(signed.as_bytes(), &decoded(signature)?).ok()?;
    json(claims).filter(|_| json(header).is_some_and(|it| it["alg"] == "RS256"))
}
