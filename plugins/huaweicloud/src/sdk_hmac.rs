//! Huawei Cloud's signature with an access key, SDK-HMAC-SHA256.
//!
//! The request is written in canonical form and hashed, and the hash and the time are signed with the
//! secret access key: `hex(HMAC-SHA256(secret, "SDK-HMAC-SHA256\n" + time + "\n" + hex(SHA256(canonical
//! request))))`. Only the daemon knows the secret, so this module produces the string to sign, and takes
//! the signature back.

use portolan_plugin::{
    CredentialError, Host,
    http::encode,
    signing::{self, hex, in_order, sha256_hex, sha256_hex_with},
};

/// The name of the signature algorithm.
pub const ALGORITHM: &str = "SDK-HMAC-SHA256";
/// The header with the time. The string to sign also contains its value.
pub const DATE: &str = "x-sdk-date";

/// A request to sign.
#[derive(Clone, Debug)]
pub struct Unsigned<'a> {
    /// The HTTP method, in upper case.
    pub method: &'a str,
    /// The segments of the path, not encoded.
    pub path: Vec<&'a str>,
    /// The names and values of the query parameters, not URL-encoded, sorted as the signature needs them.
    pub query: Vec<(&'a str, String)>,
    /// The headers to sign: `host`, [`DATE`] and any others. They are sorted, and their names are in lower case.
    pub headers: Vec<(&'a str, String)>,
    /// The request's body. Empty if there is none.
    pub body: &'a [u8],
}

impl<'a> Unsigned<'a> {
    /// A request whose parameters and headers are sorted as the signature needs them.
    pub fn new(
        method: &'a str,
        path: &[&'a str],
        query: Vec<(&'a str, String)>,
        headers: Vec<(&'a str, String)>,
        body: &'a [u8],
    ) -> Self {
        Self {
            method,
            path: path.to_vec(),
            query: in_order(query),
            headers: in_order(headers),
            body,
        }
    }

    /// The path and query as they must be sent.
    pub fn target(&self) -> String {
        let mut target = self.encoded_path();
        if !self.query.is_empty() {
            target.push('?');
            target.push_str(&signing::query(&self.query));
        }
        target
    }

    /// The request in canonical form.
    pub fn canonical_request(&self) -> String {
        let mut path = self.encoded_path();
        if !path.ends_with('/') {
            path.push('/');
        }
        let headers: String =
            self.headers.iter().map(|(name, value)| format!("{name}:{}\n", value.trim())).collect();
        format!(
            "{}\n{path}\n{}\n{headers}\n{}\n{}",
            self.method,
            signing::query(&self.query),
            signing::names(&self.headers),
            sha256_hex(self.body)
        )
    }

    /// The string that is signed with the secret access key.
    ///
    /// # Errors
    /// If a header is `{{session-token}}` and the daemon refuses to hash that credential.
    pub fn string_to_sign(&self, host: &dyn Host) -> Result<String, CredentialError> {
        let date = self.headers.iter().find(|(name, _)| *name == DATE);
        let date = date.map_or("", |(_, date)| date);
        let hash = sha256_hex_with(host, &self.canonical_request(), "session-token")?;
        Ok(format!("{ALGORITHM}\n{date}\n{hash}"))
    }

    /// The `Authorization` header for a signature.
    pub fn authorization(&self, access_key: &str, signature: &[u8]) -> String {
        format!(
            "{ALGORITHM} Access={access_key}, SignedHeaders={}, Signature={}",
            signing::names(&self.headers),
            hex(signature)
        )
    }

    fn encoded_path(&self) -> String {
        self.path.iter().map(|part| format!("/{}", encode(part))).collect()
    }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::{HmacChain, signing::Moment, testing::TestHost};

    use super::*;

    /// The example of the vendor's guide to signing API requests.
    #[test]
    fn signature_matches_the_published_example() {
        let request = Unsigned::new(
            "GET",
            &["v1", "77b6a44cba5143ab91d13ab9a8ff44fd", "vpcs"],
            vec![
                ("marker", "13551d6b-755d-4757-b956-536f674975c0".to_owned()),
                ("limit", "2".to_owned()),
            ],
            vec![
                (DATE, Moment::at(1_573_789_015).basic()),
                ("host", "service.region.example.com".to_owned()),
                ("content-type", "application/json".to_owned()),
            ],
            b"",
        );
        assert_eq!(
            sha256_hex(request.canonical_request().as_bytes()),
            "b25362e603ee30f4f25e7858e8a7160fd36e803bb2dfe206278659d71a9bcd7a"
        );

        let secret = "MFyfvK41ba2giqM7Uio6PznpdUKGpownRZlmVmHc";
        let host = TestHost::on_loopback().credential("secret", secret);
        let to_sign = vec![request.string_to_sign(&host).unwrap().into_bytes()];
        let signature = host.hmac(&HmacChain::sha256("secret", to_sign));
        assert_eq!(
            request.authorization("QTWAOYTTINDUT2QVKYUC", &signature.unwrap()),
            "SDK-HMAC-SHA256 Access=QTWAOYTTINDUT2QVKYUC, \
             SignedHeaders=content-type;host;x-sdk-date, \
             Signature=7be6668032f70418fcc22abc52071e57aff61b84a1d2381bb430d6870f4f6ebe"
        );
    }
}
