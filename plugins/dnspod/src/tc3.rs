//! Tencent Cloud's signature version 3, TC3-HMAC-SHA256, for requests that post a body to `/`.
//!
//! The request is written in canonical form and hashed. The hash, the time and the scope are signed by a chain of
//! HMACs. The first key is `TC3` plus the SecretKey. The messages are, in order, the date, the service, `tc3_request`
//! and the string to sign. Only the daemon knows the secret. So this module describes the chain, and the daemon
//! computes the signature.

use portolan_plugin::{
    HmacChain,
    signing::{Moment, hex, sha256_hex},
};

const ALGORITHM: &str = "TC3-HMAC-SHA256";
/// The headers that are signed: only those that the service requires.
const SIGNED_HEADERS: &str = "content-type;host";

/// A request to sign.
#[derive(Clone, Debug)]
pub struct Unsigned<'a> {
    /// The `content-type` header.
    pub content_type: &'a str,
    /// The `host` header.
    pub authority: &'a str,
    /// The first label of the service's host: `dnspod`.
    pub service: &'a str,
    /// The request's timestamp in seconds since 1970, as sent in the header `x-tc-timestamp`.
    pub seconds: u64,
    /// The request's body.
    pub body: &'a [u8],
}

impl Unsigned<'_> {
    /// The request in canonical form.
    pub fn canonical_request(&self) -> String {
        let Self { content_type, authority, .. } = self;
        format!(
            "POST\n/\n\ncontent-type:{content_type}\nhost:{authority}\n\n{SIGNED_HEADERS}\n{}",
            sha256_hex(self.body)
        )
    }

    /// The string to sign, which is the last input of the HMAC chain.
    pub fn string_to_sign(&self) -> String {
        format!(
            "{ALGORITHM}\n{}\n{}\n{}",
            self.seconds,
            self.scope(),
            sha256_hex(self.canonical_request().as_bytes())
        )
    }

    /// The chain of HMACs whose result is the signature. `credential` names the credential that holds the account's
    /// `SecretKey`.
    pub fn chain(&self, credential: &str) -> HmacChain {
        let steps = vec![
            self.date().into_bytes(),
            self.service.as_bytes().to_vec(),
            b"tc3_request".to_vec(),
            self.string_to_sign().into_bytes(),
        ];
        HmacChain::sha256(credential, steps).prefixed("TC3")
    }

    /// The `authorization` header for a signature.
    pub fn authorization(&self, secret_id: &str, signature: &[u8]) -> String {
        format!(
            "{ALGORITHM} Credential={secret_id}/{}, SignedHeaders={SIGNED_HEADERS}, Signature={}",
            self.scope(),
            hex(signature)
        )
    }

    fn date(&self) -> String {
        Moment::at(self.seconds).date()
    }

    fn scope(&self) -> String {
        format!("{}/{}/tc3_request", self.date(), self.service)
    }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::{Host, testing::TestHost};

    use super::*;

    /// The example of the vendor's documentation, "Signature v3".
    #[test]
    fn signature_matches_the_published_example() {
        let body = br#"{"Limit": 1, "Filters": [{"Values": ["\u672a\u547d\u540d"], "Name": "instance-name"}]}"#;
        let request = Unsigned {
            content_type: "application/json; charset=utf-8",
            authority: "cvm.tencentcloudapi.com",
            service: "cvm",
            seconds: 1_551_113_065,
            body,
        };
        assert_eq!(
            request.string_to_sign(),
            "TC3-HMAC-SHA256\n1551113065\n2019-02-25/cvm/tc3_request\n\
             5ffe6a04c0664d6b969fab9a13bdab201d63ee709638e2749d62a09ca18d7031"
        );
        let host = TestHost::on_loopback().credential("key", "Gu5t9xGARNpq86cd98joQYCN3EXAMPLE");
        let signature = host.hmac(&request.chain("key")).unwrap();
        assert_eq!(
            request.authorization("AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE", &signature),
            "TC3-HMAC-SHA256 Credential=AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE/2019-02-25/cvm/\
             tc3_request, SignedHeaders=content-type;host, \
             Signature=72e494ea809ad7a8c8f7a4507b9bddcbaa8e581f516e8da2f66e2c5a96525168"
        );
    }
}
