//! Checks signatures against AWS's own SDK: for generated requests, the SDK and the plugin must sign exactly the same
//! bytes.

use portolan_plugin::signing::Moment;
use portolan_route53::sigv4::{PREFIX, Scope, Unsigned};
use portolan_vendors::oracle::{self, Vector};

const MANIFEST: &str = include_str!("../src/manifest.json");
const TOKEN: &str = "x-amz-security-token";

#[test]
fn generated_requests_are_signed_as_the_official_sdk_signs_them() {
    let vectors = oracle::vectors("route53");
    oracle::assert_odd(vectors.iter().flat_map(Vector::values));
    assert!(vectors.iter().any(|vector| !vector.body.is_empty()));
    assert!(vectors.iter().any(|vector| vector.path.contains('%')));
    assert!(vectors.iter().any(|it| it.headers.contains_key(TOKEN)));
    for vector in vectors {
        let (query, headers) = (vector.query(), vector.signed_headers());
        let body = vector.body.as_bytes();
        let unsigned = Unsigned::new(&vector.method, &vector.path, &query, headers, body);
        assert_eq!(unsigned.canonical_request(), vector.canonical_request);

        let (headers, host) = vector.with_session_token(TOKEN, MANIFEST);
        let unsigned = Unsigned::new(&vector.method, &vector.path, &query, headers, body);
        let scope = Scope {
            moment: Moment::at(vector.seconds),
            region: &vector.region,
            service: "route53",
        };
        let steps = scope.steps(unsigned.string_to_sign(&host, &scope).unwrap());
        let signature = vector.hmac_sha256(PREFIX, steps);
        let authorization = unsigned.authorization(&vector.key_id, &scope, &signature);
        assert_eq!(authorization, vector.authorization);
    }
}
