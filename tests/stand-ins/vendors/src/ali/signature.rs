//! The stand-in's own ACS3-HMAC-SHA256, the signature version 3 of the documentation.

use super::state::{Refusal, State, refuse};
use crate::{
    front::Call,
    signature::{authorization, canonical, hmac, sha256, signed_headers},
    text::{escape, pairs, sorted},
};

const SCHEME: &str = "ACS3-HMAC-SHA256";
const TOKEN: &str = "x-acs-security-token";

impl State {
    /// Checks the signature over what arrived.
    pub(super) fn authenticate(&mut self, authority: &str, call: &Call) -> Result<(), Refusal> {
        let header = |name: &str| call.header(name);
        if header("host") != authority {
            return refuse("InvalidHost", "The host header is not this server's.");
        }
        if header("x-acs-version") != "2015-01-09" {
            return refuse("InvalidVersion", "Specified parameter Version is not valid.");
        }
        if header("x-acs-content-sha256") != sha256(&call.body) {
            return refuse("ContentSha256Mismatch", "The body does not have the announced hash.");
        }
        let Some(fields) = authorization(call, SCHEME, ",") else {
            return refuse("IncompleteSignature", "There is no ACS3-HMAC-SHA256 authorization.");
        };
        let field = |name: &str| fields.get(name).copied().unwrap_or_default();
        if field("Credential") != self.access_key_id {
            return refuse("InvalidAccessKeyId.NotFound", "Specified access key is not found.");
        }
        let must = [
            "host",
            "x-acs-action",
            "x-acs-content-sha256",
            "x-acs-date",
            "x-acs-signature-nonce",
            "x-acs-version",
        ];
        let Some(signed) = signed_headers(field("SignedHeaders"), &must) else {
            return refuse("IncompleteSignature", "Not all headers that must be signed are.");
        };

        // The vendor's SDK sends and signs this header (`tests/stand-ins/oracle/alidns.py`). The refusal is a guess.
        let token = header(TOKEN);
        if token != self.security_token
            || !token.is_empty() && !field("SignedHeaders").contains(TOKEN)
        {
            return refuse(
                "InvalidSecurityToken.MismatchWithAccessKey",
                "Specified SecurityToken mismatch with the AccessKey.",
            );
        }

        let pairs = pairs(&call.query).into_iter();
        let query =
            sorted(pairs.map(|(name, value)| format!("{}={}", escape(&name), escape(&value))));
        let canonical = canonical(call, &call.path, &query.join("&"), &signed, str::to_owned);
        let to_sign = format!("{SCHEME}\n{}", sha256(canonical));
        if field("Signature") != hex::encode(hmac(self.secret.as_bytes(), &to_sign)) {
            let message = format!(
                "Specified signature does not match our calculation. server string to sign is:{to_sign}"
            );
            return refuse("SignatureDoesNotMatch", &message);
        }
        let nonce = header("x-acs-signature-nonce").to_owned();
        if !self.nonces.insert(nonce) {
            return refuse("SignatureNonceUsed", "Specified signature nonce was used already.");
        }
        Ok(())
    }
}
