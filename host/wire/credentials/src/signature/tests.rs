//! Tests of signatures against published examples, and against OpenSSL as an independent implementation.

use std::fs;
use std::path::Path;
use std::process::Command;

use base64::{Engine, engine::general_purpose::STANDARD};

use super::*;
use crate::{CredentialAsk, Word};

fn holding(key: &str) -> Credentials {
    let ask = CredentialAsk {
        uses: [Use::Hmac, Use::Digest, Use::Sign].into(),
        ..CredentialAsk::named("key")
    };
    Credentials::new(vec![ask], [("key".into(), key.into())].into())
}

fn parts(template: &str) -> Vec<Part> {
    Part::of_template(template.as_bytes()).unwrap()
}

fn chain(hash: Hash, steps: &[&str], encoding: Encoding) -> HmacChain {
    let steps = steps.iter().map(|step| (parts(step), encoding)).collect();
    HmacChain { hash, key: parts("{{key}}"), steps }
}

fn signed(hash: Hash, key: &str, steps: &[&str]) -> Vec<u8> {
    holding(key).hmac(&chain(hash, steps, Encoding::Raw)).unwrap()
}

fn shell(folder: &Path, line: &str) -> Vec<u8> {
    let output = Command::new("sh").args(["-c", line]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    output.stdout
}

#[test]
fn md5_of_rfc_1321() {
    let digits = "1234567890".repeat(8);
    for (secret, template, expected) in [
        ("", "", "d41d8cd98f00b204e9800998ecf8427e"),
        ("b", "a{{key}}c", "900150983cd24fb0d6963f7d28e17f72"),
        ("digest", "message {{key}}", "f96b697d7cb7938d525a2f31aaf161d0"),
        (&digits, "{{key}}", "57edf4a22be3c955ac49da2e2107b67a"),
    ] {
        let digest = holding(secret).digest(Hash::Md5, &parts(template));
        assert_eq!(hex::encode(digest.unwrap()), expected, "{template}");
    }
}

#[test]
fn hmac_md5_of_rfc_2202() {
    assert_eq!(
        hex::encode(signed(Hash::Md5, "Jefe", &["what do ya want for nothing?"])),
        "750c783e6ab0b503eaa86e310a5db738"
    );
    let message = "Test Using Larger Than Block-Size Key - Hash Key First";
    let long = HmacChain {
        key: vec![Part::Plain(vec![0xaa; 80])],
        ..chain(Hash::Md5, &[message], Encoding::Hex)
    };
    assert_eq!(holding("").hmac(&long).unwrap(), b"6b1ab7fe4bd7bf8f0b62e6ce61b9d0cd");
}

#[test]
fn hmac_md5_of_a_credential_after_a_long_prefix_needs_the_use_digest() {
    let mut usual = Credentials::default();
    usual.give("key", "sesame");
    let refused = Err(CredentialError::OtherUse("key".into(), Use::Digest));
    assert_eq!(usual.digest(Hash::Md5, &parts("{{key}}")), refused);

    let behind = |bytes| parts(&("x".repeat(bytes) + "{{key}}"));
    let in_key = |hash, key| HmacChain { key, ..chain(hash, &["text"], Encoding::Raw) };
    let in_message = |hash, message| HmacChain {
        hash,
        key: parts("known"),
        steps: vec![(message, Encoding::Raw)],
    };
    let pair = Part::BasicPair([Word::Text("x".repeat(99)), Word::Credential("key".into())]);
    for place in [in_key, in_message] as [fn(Hash, Vec<Part>) -> HmacChain; 2] {
        assert!(usual.hmac(&place(Hash::Md5, behind(32))).is_ok());
        assert_eq!(usual.hmac(&place(Hash::Md5, behind(33))), refused);
        assert_eq!(usual.hmac(&place(Hash::Md5, vec![pair.clone()])), refused);
        assert!(usual.hmac(&place(Hash::Sha256, behind(33))).is_ok());
        assert!(holding("sesame").hmac(&place(Hash::Md5, behind(33))).is_ok());
    }
}

#[test]
fn hmacs_match_the_examples_of_rfc_2202_and_4231() {
    let what = "what do ya want for nothing?";
    assert_eq!(
        hex::encode(signed(Hash::Sha1, "Jefe", &[what])),
        "effcdf6ae5eb2fa2d27416d5f184df9c259a7c79"
    );
    assert_eq!(
        hex::encode(signed(Hash::Sha256, "Jefe", &[what])),
        "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
    );
}

/// Checks one published example of each kind of request signature that the plugin interface supports. Each example
/// consists of the key (a credential with its prefix and suffix), the messages of the chained HMAC steps, and the
/// expected signature.
#[test]
fn request_signatures_match_published_examples() {
    use Hash::{Sha1, Sha256};
    let rpc = "GET&%2F&AccessKeyId%3Dtestid%26Action%3DDescribeDomainRecords%26DomainName%3Dexample.com\
            %26Format%3DXML%26SignatureMethod%3DHMAC-SHA1\
            %26SignatureNonce%3Df59ed6a9-83fc-473b-9cc6-99c95df3856e%26SignatureVersion%3D1.0\
            %26Timestamp%3D2016-03-24T16%253A41%253A54Z%26Version%3D2015-01-09";
    let signature = signed(Sha1, "testsecret&", &[rpc]);
    assert_eq!(STANDARD.encode(signature), "uRpHwaSEt3J+6KQD//svCh/x+pI=", "Alibaba RPC v1");

    let examples: [(&str, &str, &[&str], &str); 4] = [
        (
            "Alibaba ACS3",
            "YourAccessKeySecret",
            &["ACS3-HMAC-SHA256\n\
                   7ea06492da5221eba5297e897ce16e55f964061054b7695beedaac1145b1e259"],
            "06563a9e1b43f5dfe96b81484da74bceab24a1d853912eee15083a6f0f3283c0",
        ),
        (
            "Tencent TC3",
            "TC3Gu5t9xGARNpq86cd98joQYCN3EXAMPLE",
            &[
                "2019-02-25",
                "cvm",
                "tc3_request",
                "TC3-HMAC-SHA256\n1551113065\n2019-02-25/cvm/tc3_request\n\
                     5ffe6a04c0664d6b969fab9a13bdab201d63ee709638e2749d62a09ca18d7031",
            ],
            "72e494ea809ad7a8c8f7a4507b9bddcbaa8e581f516e8da2f66e2c5a96525168",
        ),
        (
            "Huawei SDK-HMAC-SHA256",
            "MFyfvK41ba2giqM7Uio6PznpdUKGpownRZlmVmHc",
            &["SDK-HMAC-SHA256\n20191115T033655Z\n\
                   b25362e603ee30f4f25e7858e8a7160fd36e803bb2dfe206278659d71a9bcd7a"],
            "7be6668032f70418fcc22abc52071e57aff61b84a1d2381bb430d6870f4f6ebe",
        ),
        (
            "AWS SigV4",
            "AWS4wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY",
            &[
                "20150830",
                "us-east-1",
                "iam",
                "aws4_request",
                "AWS4-HMAC-SHA256\n20150830T123600Z\n20150830/us-east-1/iam/aws4_request\n\
                     f536975d06c0309214f805bb90ccff089219ecd68b2577efef23edd43b7e1a59",
            ],
            "5d672d79c15b13162d9279b0855cfba6789a8edb4c82c400e06b5924a6f2b5d7",
        ),
    ];
    for (name, key, steps, expected) in examples {
        assert_eq!(hex::encode(signed(Sha256, key, steps)), expected, "{name}");
    }
}

#[test]
fn hashes_and_encoded_steps_are_those_of_openssl() {
    let credentials = holding("sesame");
    let run = |line: String| shell(Path::new("/"), &line);
    for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha384, Hash::Sha512] {
        let dgst = format!("openssl dgst -binary -{hash:?}").to_lowercase();
        let digest = credentials.digest(hash, &parts("{{key}}+GET")).unwrap();
        assert_eq!(digest, run(format!("printf sesame+GET | {dgst}")));

        let step =
            |text, key: &str| format!("printf {text} | {dgst} -hmac {key} | openssl base64 -A");
        let expected = run(step("two", &format!("$({})", step("one", "sesame"))));
        assert_eq!(credentials.hmac(&chain(hash, &["one", "two"], Encoding::Base64)), Ok(expected));
    }
}

#[test]
fn openssl_accepts_the_signatures_of_its_keys() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("data"), "claims").unwrap();
    for (algorithm, generate, options) in [
        (Algorithm::Rs256, "genrsa 2048", "-digest sha256"),
        (Algorithm::Rs512, "genrsa -traditional 2048", "-digest sha512"),
        (Algorithm::Ps256, "genrsa 2048", "-digest sha256 -pkeyopt rsa_padding_mode:pss"),
        (Algorithm::Es256, "genpkey -algorithm ec -pkeyopt group:P-256", "-digest sha256"),
        (Algorithm::Es384, "genpkey -algorithm ec -pkeyopt group:P-384", "-digest sha384"),
        (Algorithm::Ed25519, "genpkey -algorithm ed25519", ""),
    ] {
        let key =
            String::from_utf8(shell(folder, &format!("openssl {generate} | tee key"))).unwrap();
        let signature = holding(&key).sign("key", algorithm, b"claims").unwrap();
        fs::write(folder.join("signature"), &signature).unwrap();
        if let Algorithm::Es256 | Algorithm::Es384 = algorithm {
            // Convert the ECDSA signature's two numbers to ASN.1, which OpenSSL expects.
            let (r, s) = signature.split_at(signature.len() / 2);
            let (r, s) = (hex::encode(r), hex::encode(s));
            let pair = format!("asn1=SEQUENCE:pair\n[pair]\nr=INTEGER:0x{r}\ns=INTEGER:0x{s}\n");
            fs::write(folder.join("pair"), pair).unwrap();
            shell(folder, "openssl asn1parse -genconf pair -out signature");
        }
        let verify = "openssl pkeyutl -verify -rawin -inkey key -in data -sigfile signature";
        shell(folder, &format!("{verify} {options}"));
    }
    let wrong = holding("sesame").sign("key", Algorithm::Rs256, b"").unwrap_err();
    assert!(wrong.to_string().contains("no private key"), "{wrong}");
}
