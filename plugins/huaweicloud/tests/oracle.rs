//! Checks signatures against the vendor's SDK: for generated requests, the SDK and the plugin must sign exactly the
//! same bytes.

use portolan_huaweicloud::sdk_hmac::Unsigned;
use portolan_vendors::oracle::{self, Vector};

const MANIFEST: &str = include_str!("../src/manifest.json");
const TOKEN: &str = "x-security-token";

#[test]
fn generated_requests_are_signed_as_the_official_sdk_signs_them() {
    let vectors = oracle::vectors("huaweicloud");
    let parts: Vec<String> = vectors.iter().flat_map(Vector::path_parts).collect();
    let values = vectors.iter().flat_map(Vector::values);
    oracle::assert_odd(parts.iter().map(String::as_str).chain(values));
    assert!(vectors.iter().any(|vector| !vector.body.is_empty()));
    assert!(vectors.iter().any(|it| it.headers.contains_key(TOKEN)));
    for vector in vectors {
        let path = vector.path_parts();
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        let (query, headers) = (vector.query(), vector.signed_headers());
        let body = vector.body.as_bytes();
        let unsigned = Unsigned::new(&vector.method, &path, query, headers, body);
        assert_eq!(unsigned.canonical_request(), vector.canonical_request);

        let (headers, host) = vector.with_session_token(TOKEN, MANIFEST);
        let unsigned = Unsigned::new(&vector.method, &path, vector.query(), headers, body);
        let to_sign = unsigned.string_to_sign(&host).unwrap().into_bytes();
        let signature = vector.hmac_sha256("", vec![to_sign]);
        let authorization = unsigned.authorization(&vector.key_id, &signature);
        assert_eq!(authorization, vector.authorization);
    }
}
