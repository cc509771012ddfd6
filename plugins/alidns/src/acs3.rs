//! Alibaba Cloud's signature version 3, ACS3-HMAC-SHA256, for requests without a body.
//!
//! The request is written in canonical form and hashed, and the hash is signed with the AccessKey
//! secret: `hex(HMAC-SHA256(secret, "ACS3-HMAC-SHA256\n" + hex(SHA256(canonical request))))`. Only the
//! daemon knows the secret, so this module produces the string to sign, and takes the signature back.

use portolan_plugin::{
    CredentialError, Host,
    signing::{self, hex, in_order, sha256_hex, sha256_hex_with},
};

/// The name of the signature algorithm.
pub const ALGORITHM: &str = "ACS3-HMAC-SHA256";

/// A request to sign: its method, the parameters of its query, and the headers to sign, with names in
/// lower case. The path is `/`, the body empty.
#[derive(Clone, Debug)]
pub struct Unsigned<'a> {
    /// `POST` or `GET`.
    pub method: &'a str,
    /// The names and values of the query parameters, not URL-encoded.
    pub query: Vec<(&'a str, String)>,
    /// All headers that begin with `x-acs-`, `host`, and any others to sign.
    pub headers: Vec<(&'a str, String)>,
}

impl<'a> Unsigned<'a> {
    /// A request whose parameters and headers are sorted as the signature needs them.
    pub fn new(
        method: &'a str,
        query: Vec<(&'a str, String)>,
        headers: Vec<(&'a str, String)>,
    ) -> Self {
        Self { method, query: in_order(query), headers: in_order(headers) }
    }

    /// The query as it is signed and must be sent.
    pub fn query(&self) -> String {
        signing::query(&self.query)
    }

    /// The names of the signed headers.
    pub fn signed_headers(&self) -> String {
        signing::names(&self.headers)
    }

    /// The request in canonical form.
    pub fn canonical_request(&self) -> String {
        let headers: String = self
            .headers
            .iter()
            .map(|(name, value)| format!("{name}:{}\n", value.trim_ascii()))
            .collect();
        format!(
            "{}\n/\n{}\n{headers}\n{}\n{}",
            self.method,
            self.query(),
            self.signed_headers(),
            empty_body()
        )
    }

    /// The string that is signed with the AccessKey secret.
    ///
    /// # Errors
    /// If a header is `{{session-token}}` and the daemon refuses to hash that credential.
    pub fn string_to_sign(&self, host: &dyn Host) -> Result<String, CredentialError> {
        let hash = sha256_hex_with(host, &self.canonical_request(), "session-token")?;
        Ok(format!("{ALGORITHM}\n{hash}"))
    }

    /// The `Authorization` header for a signature.
    pub fn authorization(&self, access_key_id: &str, signature: &[u8]) -> String {
        format!(
            "{ALGORITHM} Credential={access_key_id},SignedHeaders={},Signature={}",
            self.signed_headers(),
            hex(signature)
        )
    }
}

/// The hash of an empty body, for `x-acs-content-sha256`.
pub fn empty_body() -> String {
    sha256_hex(b"")
}

#[cfg(test)]
mod tests {
    use portolan_plugin::{HmacChain, signing::Moment, testing::TestHost};

    use super::*;

    /// The example of the vendor's documentation, "Request syntax and signature method V3".
    #[test]
    fn signature_matches_the_published_example() {
        let request = Unsigned::new(
            "POST",
            vec![
                ("RegionId", "cn-shanghai".to_owned()),
                ("ImageId", "win2019_1809_x64_dtc_zh-cn_40G_alibase_20230811.vhd".to_owned()),
            ],
            vec![
                ("x-acs-version", "2014-05-26".to_owned()),
                ("x-acs-signature-nonce", "3156853299f313e23d1673dc12e1703d".to_owned()),
                ("x-acs-date", Moment::at(1_698_315_752).extended()),
                ("x-acs-content-sha256", empty_body()),
                ("x-acs-action", "RunInstances".to_owned()),
                ("host", "ecs.cn-shanghai.aliyuncs.com".to_owned()),
            ],
        );
        assert_eq!(
            sha256_hex(request.canonical_request().as_bytes()),
            "7ea06492da5221eba5297e897ce16e55f964061054b7695beedaac1145b1e259"
        );

        let host = TestHost::on_loopback().credential("secret", "YourAccessKeySecret");
        let to_sign = vec![request.string_to_sign(&host).unwrap().into_bytes()];
        let signature = host.hmac(&HmacChain::sha256("secret", to_sign));
        assert_eq!(
            request.authorization("YourAccessKeyId", &signature.unwrap()),
            "ACS3-HMAC-SHA256 Credential=YourAccessKeyId,SignedHeaders=host;x-acs-action;\
             x-acs-content-sha256;x-acs-date;x-acs-signature-nonce;x-acs-version,\
             Signature=06563a9e1b43f5dfe96b81484da74bceab24a1d853912eee15083a6f0f3283c0"
        );
    }
}
