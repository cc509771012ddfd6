//! Checks signatures against the vendor's SDK: for generated requests, the SDK and the plugin must sign exactly the
//! same bytes.

use portolan_dnspod::tc3::Unsigned;
use portolan_vendors::oracle;

#[test]
fn generated_requests_are_signed_as_the_official_sdk_signs_them() {
    let vectors = oracle::vectors("dnspod");
    for part in ["\\u", "é", "\"\"", " ", "+", "~", "*", "%", "\\\\", "\\\"", "\\n", "{}"] {
        assert!(
            vectors.iter().any(|vector| vector.body.contains(part)),
            "no `{part}` among the bodies"
        );
    }
    for vector in vectors {
        assert_eq!((&*vector.method, &*vector.path), ("POST", "/"));
        let unsigned = Unsigned {
            content_type: &vector.headers["content-type"],
            authority: &vector.headers["host"],
            service: "dnspod",
            seconds: vector.seconds,
            body: vector.body.as_bytes(),
        };
        assert_eq!(unsigned.canonical_request(), vector.canonical_request);

        let signature = vector.hmac(&unsigned.chain("secret"));
        let authorization = unsigned.authorization(&vector.key_id, &signature);
        assert_eq!(authorization, vector.authorization);
    }
}
