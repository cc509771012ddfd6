//! Tests of the server's side of TSIG, against this crate's client.

use proptest::prelude::*;

use super::{FINE, ID, NOW, Server, answer, key, question, sealed};
use crate::{Algorithm, Dialogue, Expect, Fault, Key, Rejection, SignedRequest};

fn signed_with(key: Key, now: u64) -> (Dialogue, Vec<u8>) {
    Dialogue::open(&question(), Some(key), ID, now, Expect::Zone).unwrap()
}

fn rejection(request: &[u8]) -> Option<Rejection> {
    let request = SignedRequest::read(request).unwrap();
    request.verify([&key()], NOW).rejection()
}

#[test]
fn each_message_of_a_zone_is_signed_in_one_chain() {
    let (mut dialogue, bytes) = signed_with(key(), NOW - 300);
    let request = SignedRequest::read(&bytes).unwrap();
    assert_eq!(request.message()[2..], question()[2..]);
    let key = key();
    let mut signer = request.verify([&key], NOW);
    assert_eq!(signer.rejection(), None);
    for (types, is_last) in [([6, 1], false), ([1, 1], false), ([1, 6], true)] {
        let plain = answer(0, &types);
        let (mut signed, overhead) = (plain.clone(), signer.overhead());
        signer.sign(&mut signed, NOW);
        assert_eq!(signed.len(), plain.len() + overhead);
        let heard = dialogue.hear(&signed, NOW).unwrap();
        assert_eq!((heard.message, heard.last), (plain, is_last));
    }
}

#[test]
fn a_client_learns_why_its_signature_is_rejected() {
    let ours = key();
    let other = |name, algorithm| Key::new(name, algorithm, "b3RoZXI=").unwrap();
    for (key, now, words) in [
        (other("key.example", Algorithm::HmacSha256), NOW, "BADSIG"),
        (other("key.example", Algorithm::HmacSha512), NOW, "BADKEY"),
        (other("other", Algorithm::HmacSha256), NOW, "BADKEY"),
        (key(), NOW + 301, "server's clock said 1700000000"),
        (key(), NOW - 301, "BADTIME"),
    ] {
        let (mut dialogue, bytes) = signed_with(key, now);
        let mut signer = SignedRequest::read(&bytes).unwrap().verify([&ours], NOW);
        assert!(signer.rejection().is_some(), "{words}");
        let mut refusal = answer(9, &[]);
        signer.sign(&mut refusal, NOW);
        let fault = dialogue.hear(&refusal, now).unwrap_err();
        assert!(matches!(&fault, Fault::KeyRefused(text) if text.contains(words)), "{fault}");
    }
}

#[test]
fn truncated_mac_is_rejected() {
    let mac = Server::accept(&signed_with(key(), NOW).1).last_mac;
    let cut = |length| rejection(&sealed(&question(), FINE, &mac[..length]));
    assert_eq!(cut(32), None);
    assert_eq!(cut(16), Some(Rejection::Truncated));
    assert_eq!([cut(15), cut(0)], [Some(Rejection::Signature); 2]);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    // The message ID is not mutated in this test, because a forwarder may change it without invalidating the signature.
    #[test]
    fn no_octet_of_a_signed_request_can_be_changed(at in 0..2_000_usize, flip in 1..=255_u8) {
        let mut bytes = signed_with(key(), NOW).1;
        let at = 2 + at % (bytes.len() - 2);
        bytes[at] ^= flip;
        let is_case = flip == 0x20 && bytes[at].is_ascii_alphabetic() && at >= question().len();
        let is_accepted = SignedRequest::read(&bytes).is_some() && rejection(&bytes).is_none();
        prop_assert!(!is_accepted || is_case, "octet {at}");
    }
}
