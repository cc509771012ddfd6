//! The vendors' own SDKs as the reference: `tests/stand-ins/oracle`.

use std::collections::BTreeMap;
use std::path::Path;

use portolan_plugin::testing::TestHost;
use portolan_plugin::{HmacChain, Host};
use serde::Deserialize;

use crate::python::python;
use crate::text::unescape;

/// With fewer requests the comparison would prove little.
const FEWEST: usize = 200;
/// Characters that implementations often encode wrongly in canonical requests, beside empty values and
/// other scripts.
const MARKS: [char; 5] = [' ', '+', '~', '*', '%'];

/// Runs `tests/stand-ins/oracle/{vendor}.py`, which uses the vendor's SDK, and returns its output.
pub fn run(vendor: &str, arguments: &[&str]) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../oracle");
    let script = folder.join(format!("{vendor}.py"));
    let output = python(&folder, &[]).arg(&script).args(arguments).output();
    let output = output.expect("run Python");
    let said = String::from_utf8_lossy(&output.stderr);
    let script = script.display();
    assert!(output.status.success(), "{script} failed: {said}");
    String::from_utf8(output.stdout).expect("text in UTF-8")
}

/// A generated request, as a vendor's package signed and sent it.
#[derive(Deserialize)]
pub struct Vector {
    /// The method.
    pub method: String,
    /// The path as it was sent.
    pub path: String,
    query: Vec<(String, String)>,
    /// The headers that were signed.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: String,
    /// The canonical form of the request.
    pub canonical_request: String,
    /// The header `authorization`.
    pub authorization: String,
    /// The public half of the key.
    pub key_id: String,
    secret: String,
    /// When it was signed, in seconds since 1970, where the signature says so.
    #[serde(default)]
    pub seconds: u64,
    /// The region, where the signature has one.
    #[serde(default)]
    pub region: String,
}

/// What a package signed.
pub fn vectors(vendor: &str) -> Vec<Vector> {
    let vector = |line| serde_json::from_str(line).expect("a vector");
    let vectors: Vec<Vector> = run(vendor, &[]).lines().map(vector).collect();
    assert!(vectors.len() >= FEWEST, "only {} vectors", vectors.len());
    vectors
}

impl Vector {
    /// The query's names and values, in reverse order: whoever signs has to sort them.
    pub fn query(&self) -> Vec<(&str, String)> {
        let pairs = self.query.iter().rev();
        pairs.map(|(name, value)| (&**name, value.clone())).collect()
    }

    /// The signed headers, in reverse order too.
    pub fn signed_headers(&self) -> Vec<(&str, String)> {
        let headers = self.headers.iter().rev();
        headers.map(|(name, value)| (&**name, value.clone())).collect()
    }

    /// The signed headers as a plugin has them, with a placeholder for the session token in `header`, and a host that
    /// holds that token by the plugin's manifest.
    pub fn with_session_token(
        &self,
        header: &str,
        manifest: &str,
    ) -> (Vec<(&str, String)>, TestHost) {
        let mut host = TestHost::on_loopback().manifest(manifest).unwrap();
        let mut headers = self.signed_headers();
        if let Some((_, token)) = headers.iter_mut().find(|(name, _)| *name == header) {
            host = host.credential("session-token", token);
            "{{session-token}}".clone_into(token);
        }
        (headers, host)
    }

    /// The values of the query.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.query.iter().map(|(_, value)| &**value)
    }

    /// The parts of the path, decoded.
    pub fn path_parts(&self) -> Vec<String> {
        self.path.split('/').skip(1).map(unescape).collect()
    }

    /// A host's result for a chain of HMACs that begins with the secret half of the key, as the credential `secret`.
    pub fn hmac(&self, chain: &HmacChain) -> Vec<u8> {
        let host = TestHost::on_loopback().credential("secret", &self.secret);
        host.hmac(chain).unwrap()
    }

    /// The same for a chain with SHA-256 and a prefix before the secret.
    pub fn hmac_sha256(&self, prefix: &str, steps: Vec<Vec<u8>>) -> Vec<u8> {
        self.hmac(&HmacChain::sha256("secret", steps).prefixed(prefix))
    }
}

/// Panics if the values of all requests together have too few special cases to prove anything.
pub fn assert_odd<'a>(values: impl IntoIterator<Item = &'a str>) {
    let values: Vec<&str> = values.into_iter().collect();
    let any = |has: &dyn Fn(&str) -> bool| values.iter().any(|value| has(value));
    assert!(any(&str::is_empty), "no empty value");
    assert!(any(&|value| !value.is_ascii()), "nothing but ASCII");
    for mark in MARKS {
        assert!(any(&|value| value.contains(mark)), "no `{mark}`");
    }
}
