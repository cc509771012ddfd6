//! AWS Signature Version 4, AWS4-HMAC-SHA256, for whole requests.
//!
//! The request is written in canonical form and hashed. The hash is signed with a key that is derived in
//! four steps from the secret access key, the day, the region and the service. Only the daemon knows the
//! secret, so this module produces the steps, and takes the signature back.

use portolan_plugin::{
    CredentialError, Host,
    http::encode,
    signing::{self, Moment, hex, in_order, sha256_hex, sha256_hex_with},
};

/// The name of the signature algorithm.
pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// The prefix that is put before the secret key in the first HMAC step.
pub const PREFIX: &str = "AWS4";
/// The last component of every credential scope.
const TERMINATOR: &str = "aws4_request";

/// The credential scope of a signature: its time, region and service.
#[derive(Clone, Copy, Debug)]
pub struct Scope<'a> {
    /// When the request is signed.
    pub moment: Moment,
    /// The AWS region, such as `us-east-1`.
    pub region: &'a str,
    /// The AWS service, such as `route53`.
    pub service: &'a str,
}

impl Scope<'_> {
    fn text(&self) -> String {
        let day = self.moment.basic_date();
        format!("{day}/{}/{}/{TERMINATOR}", self.region, self.service)
    }

    /// The messages that the chain of HMACs signs in turn: the day, the region, the service, the terminator and the
    /// string to sign. The first HMAC's key is [`PREFIX`] followed by the secret access key.
    pub fn steps(&self, string_to_sign: String) -> Vec<Vec<u8>> {
        let day = self.moment.basic_date();
        [&day, self.region, self.service, TERMINATOR, &string_to_sign]
            .map(|step| step.as_bytes().to_vec())
            .to_vec()
    }
}

/// A request to sign.
#[derive(Clone, Debug)]
pub struct Unsigned<'a> {
    method: &'a str,
    path: &'a str,
    /// The query parameters, URL-encoded and sorted as the signature needs them.
    query: Vec<(String, String)>,
    /// The headers to sign, sorted as the signature needs them.
    headers: Vec<(&'a str, String)>,
    body_hash: String,
}

impl<'a> Unsigned<'a> {
    /// A request with these parts. The path is as it is sent: already encoded, and without `.` and `..`.
    /// The parameters of the query are not encoded. The headers have names in lower case, and are
    /// `host`, `x-amz-date` and any others to sign.
    pub fn new(
        method: &'a str,
        path: &'a str,
        query: &[(&str, String)],
        headers: Vec<(&'a str, String)>,
        body: &[u8],
    ) -> Self {
        let encoded = query.iter().map(|(name, value)| (encode(name), encode(value)));
        Self {
            method,
            path,
            query: in_order(encoded),
            headers: in_order(headers),
            body_hash: sha256_hex(body),
        }
    }

    /// The query as it is signed and must be sent.
    pub fn query(&self) -> String {
        let pair = |(name, value): &(String, String)| format!("{name}={value}&");
        let mut query: String = self.query.iter().map(pair).collect();
        query.pop();
        query
    }

    /// The request in canonical form.
    pub fn canonical_request(&self) -> String {
        // The canonical request URL-encodes the path a second time.
        let segments: Vec<String> = self.path.split('/').map(encode).collect();
        let mut headers = String::new();
        for (name, value) in &self.headers {
            let words: Vec<&str> = value.split_ascii_whitespace().collect();
            headers.push_str(&format!("{name}:{}\n", words.join(" ")));
        }
        format!(
            "{}\n{}\n{}\n{headers}\n{}\n{}",
            self.method,
            segments.join("/"),
            self.query(),
            signing::names(&self.headers),
            self.body_hash
        )
    }

    /// The string to sign.
    ///
    /// # Errors
    /// If a header is `{{session-token}}` and the daemon refuses to hash that credential.
    pub fn string_to_sign(
        &self,
        host: &dyn Host,
        scope: &Scope,
    ) -> Result<String, CredentialError> {
        let hash = sha256_hex_with(host, &self.canonical_request(), "session-token")?;
        let (moment, scope) = (scope.moment.basic(), scope.text());
        Ok(format!("{ALGORITHM}\n{moment}\n{scope}\n{hash}"))
    }

    /// Builds the value of the `Authorization` header that carries the request's signature.
    pub fn authorization(&self, access_key_id: &str, scope: &Scope, signature: &[u8]) -> String {
        format!(
            "{ALGORITHM} Credential={access_key_id}/{}, SignedHeaders={}, Signature={}",
            scope.text(),
            signing::names(&self.headers),
            hex(signature)
        )
    }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::{HmacChain, testing::TestHost};

    use super::*;

    /// Signs like the vectors of AWS's test suite for Signature Version 4.
    fn signed(method: &str, query: &[(&str, String)]) -> String {
        let headers = vec![
            ("x-amz-date", "20150830T123600Z".to_owned()),
            ("host", "example.amazonaws.com".to_owned()),
        ];
        let request = Unsigned::new(method, "/", query, headers, b"");
        let scope =
            Scope { moment: Moment::at(1_440_938_160), region: "us-east-1", service: "service" };
        let host = TestHost::on_loopback()
            .credential("secret", "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY");
        let steps = scope.steps(request.string_to_sign(&host, &scope).unwrap());
        let signature = host.hmac(&HmacChain::sha256("secret", steps).prefixed(PREFIX));
        request.authorization("AKIDEXAMPLE", &scope, &signature.unwrap())
    }

    fn published(signature: &str) -> String {
        format!(
            "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/service/aws4_request, \
             SignedHeaders=host;x-amz-date, Signature={signature}"
        )
    }

    /// Checks the vectors `get-vanilla`, `get-vanilla-query-order-key-case` and `post-vanilla` of AWS's test suite for
    /// Signature Version 4.
    #[test]
    fn signatures_match_the_published_vectors() {
        assert_eq!(
            signed("GET", &[]),
            published("5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31")
        );
        let query = [("Param2", "value2".to_owned()), ("Param1", "value1".to_owned())];
        assert_eq!(
            signed("GET", &query),
            published("b97d918cfa904a5beff61c982a1b6f458b799221646efd99d3219ec94cdf2500")
        );
        assert_eq!(
            signed("POST", &[]),
            published("5da7c1a2acd57cee7505fc6676e4e544621c30862966e37dddb68e92efbe5d6b")
        );
    }
}
