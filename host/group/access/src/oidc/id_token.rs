//! Verifies an ID token. Pure.

use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{
    AlgorithmFamily, DecodingKey, DecodingKeyKind, Validation, dangerous, decode, decode_header,
};
use portolan_types::message;

use super::SignInError;
use super::claims::Claims;

/// The tolerated difference between the issuer's clock and the group's, in seconds.
const LEEWAY_S: f64 = 60.0;

/// Reads a token's issuer without verifying the token. Use it only to choose among the configured issuers.
pub(super) fn unverified_issuer(token: &str) -> Result<String, SignInError> {
    let claims: Claims = dangerous::insecure_decode_claims(token).map_err(refusal)?;
    claims.text("iss").map(str::to_owned).ok_or_else(|| wrong_claim("iss"))
}

pub(super) fn verify(
    token: &str,
    keys: &[Jwk],
    issuer: &str,
    audiences: &[&str],
    now_ms: u64,
) -> Result<Claims, SignInError> {
    let header = decode_header(token).map_err(refusal)?;
    let mut validation = Validation::new(header.alg);
    validation.set_required_spec_claims(&["iss", "sub", "aud", "exp"]);
    validation.set_issuer(&[issuer]);
    validation.set_audience(audiences);
    // Check the expiry below instead: the library would use this machine's clock rather than the group's.
    validation.validate_exp = false;
    let keys = keys.iter().filter(|it| header.kid.is_none() || it.common.key_id == header.kid);
    let keys = keys.filter_map(public_key).filter(|key| key.family() == header.alg.family());
    let mut tried = keys.map(|key| decode::<Claims>(token, &key, &validation));
    let signed = tried
        .find(|it| !matches!(it.as_ref().map_err(Error::kind), Err(ErrorKind::InvalidSignature)));
    let signed = signed.ok_or_else(|| {
        SignInError::Refused(message!(
            "sign-in-signature",
            "no current key of the issuer has signed the identity token"
        ))
    });
    let claims = signed?.map_err(refusal)?.claims;
    let ahead_s = |name: &str| Some(claims.get(name)?.as_f64()? - now_ms as f64 / 1_000.0);
    if ahead_s("exp") < Some(-LEEWAY_S) || ahead_s("nbf") > Some(LEEWAY_S) {
        return Err(SignInError::Refused(message!(
            "sign-in-token-expired",
            "the identity token has expired, or is not valid yet; get a new one, and check the clocks"
        )));
    }
    Ok(claims)
}

/// The issuer's key, unless it is symmetric: everybody can read the issuer's keys, and could sign with such a key.
fn public_key(published: &Jwk) -> Option<DecodingKey> {
    let key = DecodingKey::from_jwk(published).ok()?;
    match key.kind() {
        // Some identity providers write the modulus with a leading sign byte, which AWS-LC refuses.
        DecodingKeyKind::RsaModulusExponent { n, e } => {
            Some(DecodingKey::from_rsa_raw_components(n.strip_prefix(&[0]).unwrap_or(n), e))
        }
        DecodingKeyKind::SecretOrDer(_) => (key.family() != AlgorithmFamily::Hmac).then_some(key),
    }
}

/// Checks that a person's OpenID Connect ID token was issued to this client, for the sign-in attempt with this nonce.
pub(super) fn check_attempt(
    claims: &Claims,
    client_id: &str,
    nonce: &str,
) -> Result<(), SignInError> {
    if claims.text("nonce") != Some(nonce) {
        return Err(wrong_claim("nonce"));
    }
    if claims.text("azp").is_some_and(|it| it != client_id) {
        return Err(wrong_claim("azp"));
    }
    Ok(())
}

pub(super) fn wrong_claim(claim: &str) -> SignInError {
    SignInError::Refused(message!(
        "sign-in-wrong-claim",
        "the claim `{claim}` of the identity token is not what this member expects"
    ))
}

fn refusal(error: Error) -> SignInError {
    match error.kind() {
        ErrorKind::InvalidIssuer => wrong_claim("iss"),
        ErrorKind::InvalidAudience => wrong_claim("aud"),
        ErrorKind::MissingRequiredClaim(claim) => wrong_claim(claim),
        _ => SignInError::Refused(message!(
            "sign-in-no-jwt",
            "the identity token is not a JSON Web Token with a supported signature"
        )),
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::hmac;
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::rsa::KeySize;
    use aws_lc_rs::signature::{
        Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256, RsaKeyPair, RsaPublicKeyComponents,
    };
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
    use serde_json::{Value, json};

    use super::*;

    fn pair(seed: u8) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
    }

    /// Verifies a token with one changed claim against the key with seed 1. Returns the reason for its refusal, or an
    /// empty string if it is accepted.
    fn verdict<S: AsRef<[u8]>>(
        algorithm: &str,
        (claim, value): (&str, Value),
        sign: impl Fn(&[u8]) -> S,
    ) -> String {
        let mut claims = json!({"iss": "idp", "sub": "1", "aud": "us", "exp": 1_000, "nonce": "n"});
        claims[claim] = value;
        let text =
            [json!({"alg": algorithm}), claims].map(|it| BASE64.encode(it.to_string())).join(".");
        let token = format!("{text}.{}", BASE64.encode(sign(text.as_bytes())));
        let public = BASE64.encode(pair(1).public_key());
        let keys =
            json!([{"kty": "oct", "k": public}, {"kty": "OKP", "crv": "Ed25519", "x": public}]);
        let keys: Vec<Jwk> = serde_json::from_value(keys).unwrap();
        let verified = verify(&token, &keys, "idp", &["us"], 1_000_000)
            .and_then(|it| check_attempt(&it, "us", "n"));
        verified.err().map(|it| it.to_string()).unwrap_or_default()
    }

    #[test]
    fn each_wrong_claim_is_refused_by_name() {
        let with = |claim, value| verdict("EdDSA", (claim, value), |it| pair(1).sign(it));
        assert_eq!(with("exp", json!(950)), "");
        for claim in ["iss", "aud", "nonce", "azp", "exp"] {
            assert!(with(claim, json!("other")).contains(&format!("`{claim}`")), "{claim}");
        }
        for claim in ["iss", "aud", "nonce", "sub", "exp"] {
            assert!(with(claim, Value::Null).contains(&format!("`{claim}`")), "{claim}");
        }
        assert!(with("exp", json!(930)).contains("expired"));
        assert!(with("nbf", json!(1_070)).contains("not valid yet"));
    }

    #[test]
    fn an_rsa_modulus_may_have_a_sign_byte() {
        let pair = RsaKeyPair::generate(KeySize::Rsa2048).unwrap();
        let claims = json!({"iss": "idp", "sub": "1", "aud": "us", "exp": 1_000});
        let parts = [json!({"alg": "RS256"}), claims].map(|it| BASE64.encode(it.to_string()));
        let (text, mut signature) = (parts.join("."), [0; 256]);
        pair.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), text.as_bytes(), &mut signature)
            .unwrap();
        let token = format!("{text}.{}", BASE64.encode(signature));
        let RsaPublicKeyComponents::<Vec<u8>> { n, e } = pair.public_key().into();
        for n in [[&[0], &n[..]].concat(), n] {
            let key = json!({"kty": "RSA", "n": BASE64.encode(n), "e": BASE64.encode(&e)});
            let keys = [serde_json::from_value(key).unwrap()];
            verify(&token, &keys, "idp", &["us"], 1_000_000).unwrap();
        }
    }

    #[test]
    fn only_a_signature_by_the_issuers_private_key_is_accepted() {
        let same = || ("sub", json!("1"));
        let published = hmac::Key::new(hmac::HMAC_SHA256, pair(1).public_key().as_ref());
        assert!(verdict("EdDSA", same(), |it| pair(2).sign(it)).contains("no current key"));
        assert!(
            verdict("HS256", same(), |it| hmac::sign(&published, it)).contains("no current key")
        );
        assert!(verdict("none", same(), |_| "").contains("supported signature"));
    }
}
