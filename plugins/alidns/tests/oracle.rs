//! Checks signatures against the vendor's SDK: for generated requests, the SDK and the plugin must sign exactly the
//! same bytes.

use portolan_alidns::acs3::{Unsigned, empty_body};
use portolan_vendors::oracle::{self, Vector};

const MANIFEST: &str = include_str!("../src/manifest.json");
const TOKEN: &str = "x-acs-security-token";

#[test]
fn generated_requests_are_signed_as_the_official_sdk_signs_them() {
    let vectors = oracle::vectors("alidns");
    oracle::assert_odd(vectors.iter().flat_map(Vector::values));
    assert!(vectors.iter().any(|it| it.headers.contains_key(TOKEN)));
    for vector in vectors {
        assert_eq!(vector.path, "/");
        assert_eq!(vector.headers["x-acs-content-sha256"], empty_body());
        let unsigned = Unsigned::new(&vector.method, vector.query(), vector.signed_headers());
        assert_eq!(unsigned.canonical_request(), vector.canonical_request);

        let (headers, host) = vector.with_session_token(TOKEN, MANIFEST);
        let unsigned = Unsigned::new(&vector.method, vector.query(), headers);
        let to_sign = unsigned.string_to_sign(&host).unwrap().into_bytes();
        let signature = vector.hmac_sha256("", vec![to_sign]);
        let authorization = unsigned.authorization(&vector.key_id, &signature);
        assert_eq!(authorization, vector.authorization);
    }
}
