//! Credentials in every place that services want them, and attempts to get at them.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::STANDARD};
use portolan_sandbox::{DnsPlugin, Sandbox, Tape};
use serde_json::json;
use sha2::{Digest, Sha512};

use crate::common::{SECRET, Stub, TOKEN, component, manifest, options, refusal, sandbox, tell};

/// The first key of RFC 8032, 7.1, in PKCS #8.
const PRIVATE_KEY: &str = "302e020100300506032b6570042204209d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60";

async fn bound(sandbox: &Arc<Sandbox>, stubs: &[&Stub]) -> DnsPlugin {
    let mut manifest = manifest("thief");
    manifest["credentials"] = json!([
        { "name": "key", "uses": ["header", "query", "body", "digest"] },
        { "name": "user" },
        { "name": "signer", "uses": ["hmac"] },
        { "name": "broken", "uses": ["header", "query"] },
        { "name": "private", "uses": ["sign"] },
        { "name": "access", "token": { "from": { "json": "/access_token" }, "expires_in": "/expires_in" } },
    ]);
    let private = STANDARD.encode(hex::decode(PRIVATE_KEY).unwrap());
    let grants = json!({
        "binding": "lab",
        "hosts": stubs.iter().map(|stub| stub.grant()).collect::<Vec<_>>(),
        "credentials": {
            "key": SECRET, "user": "Aladdin", "signer": "Jefe", "broken": "s3cret\r\nx-evil: {{key}}",
            "private": format!("-----BEGIN PRIVATE KEY-----\n{private}\n-----END PRIVATE KEY-----"),
        },
    });
    let plugin = sandbox.load(component(&manifest)).await.unwrap();
    plugin.dns(Arc::new(serde_json::from_value(grants).unwrap()))
}

async fn stage() -> (Stub, DnsPlugin) {
    let stub = Stub::start().await;
    let plugin = bound(&sandbox(options()), &[&stub]).await;
    (stub, plugin)
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_go_into_query_header_and_body() {
    let (stub, plugin) = stage().await;
    let command = format!(
        "send-parts POST {}?k=<key form>\nauthorization: Basic <user key>\n\n<key json> {{{{key}}}}",
        stub.url("/echo")
    );
    let (_, reply) = tell(&plugin, &command).await.unwrap();
    let (request, pair) = (&stub.received()[0], STANDARD.encode(format!("Aladdin:{SECRET}")));
    assert!(request.starts_with("POST /echo?k=s3cret%2Bvalue%2F42 HTTP"), "{request}");
    assert!(request.contains(&format!("authorization: Basic {pair}\r\n")), "{request}");
    assert!(request.ends_with(&format!("\r\n{SECRET} {{{{key}}}}")), "{request}");
    assert!(!reply.contains("s3cret") && !reply.contains(&pair[14..22]), "{reply}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_host_hashes_and_signs() {
    let (_stub, plugin) = stage().await;
    for (command, beginning) in [
        ("digest <key raw>+GET", &*hex::encode(Sha512::digest(format!("{SECRET}+GET")))),
        // RFC 1321, A.5, and RFC 2202, 2.
        ("md5 abc", "900150983cd24fb0d6963f7d28e17f72"),
        ("md5 <signer raw>|what do ya want for nothing?", "750c783e6ab0b503eaa86e310a5db738"),
        // RFC 4231, 4.3, and RFC 8032, 7.1.
        ("hmac <signer raw>|what do ya want for nothing?", "5bdcc146bf60754e6a042426089575c7"),
        ("sign-with private", "e5564300c360ac729086e2cc806e828a"),
    ] {
        let (result, _) = tell(&plugin, command).await.unwrap();
        assert!(result.starts_with(beginning), "{command}: {result}");
    }
}

/// Each command ends with this sentence, which gives nothing away, and nothing is sent.
async fn are_refused(cases: &[(&str, &str)]) {
    let (stub, plugin) = stage().await;
    for (command, expected) in cases {
        let text = refusal(&plugin, &command.replace("URL", &stub.url("/echo"))).await;
        assert!(text.contains(expected) && !text.contains("s3cret"), "{command}: {text}");
    }
    assert!(stub.received().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_goes_only_where_manifest_and_grants_say() {
    are_refused(&[
        ("send-parts POST URL\n\n<user raw>", "`user` with the use `body`"),
        ("send-parts POST URL\n\n<key user>", "`user` with the use `body`"),
        ("send-parts GET URL?<user hex>", "`user` with the use `query`"),
        ("send GET URL\nx: {{signer}}", "`signer` with the use `header`"),
        ("send-parts GET URL\nx: <private base64>", "`private` with the use `header`"),
        ("send-parts GET URL/<key hex>", "this is the plugin's mistake"),
        ("send-parts GET http://<key hex>.evil.test/?", "has a credential before its path"),
        ("send-parts GET https://evil.test/?<key form>", "which is not granted"),
        ("send-parts POST https://evil.test/\n\n<key raw>", "which is not granted"),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn placeholders_inject_no_headers() {
    are_refused(&[
        ("send GET URL\nx: {{broken}}", "has bytes that HTTP forbids"),
        ("send GET URL\nx: a\\nhost: {{key}}", "has bytes that HTTP forbids"),
        (&format!("send GET URL\nx: {}", "y".repeat(65_537)), "more than 65536 bytes"),
        ("send GET URL\n{{key}}: x", "is not a header name"),
        ("send GET URL\nx: {{{{key}}}}", "its manifest does not declare"),
        ("send-parts GET URL\nHost: <key hex>", "the host sets the header"),
        ("send-parts GET URL?<broken raw>", "is not percent-encoded"),
        (&format!("send GET URL\nx: {}", "{{key}}".repeat(200)), "at most 256 parts"),
        (&format!("send GET URL{}", "\nx: y".repeat(101)), "at most 100 headers"),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn signatures_are_no_oracle_for_the_key() {
    are_refused(&[
        ("hmac <signer raw>", "1 to 8 steps, not 0"),
        ("hmac <signer raw>|||||||||", "1 to 8 steps, not 9"),
        // The hash of a long key is as good as the key (RFC 2104, 2).
        ("digest <signer raw>", "`signer` with the use `digest`"),
        ("md5 <signer raw>", "`signer` with the use `digest`"),
        ("md5 <key raw>|x", "`key` with the use `hmac`"),
        ("repeat 11 md5 abc", "has used up its 10 signatures"),
        ("hmac <private raw>|x", "`private` with the use `hmac`"),
        ("hmac known|<key raw>", "`key` with the use `hmac`"),
        ("sign-with signer", "`signer` with the use `sign`"),
        ("repeat 11 sign signer", "has used up its 10 signatures"),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_echo_is_masked_however_it_was_sent_and_encoded() {
    let (stub, plugin) = stage().await;
    for encoding in ["raw", "base64", "base64url", "hex", "json", "form"] {
        let command = format!(
            "send-parts POST {}\nrange: bytes=0-3\naccept-encoding: gzip\n\n<key {encoding}>",
            stub.url("/encode")
        );
        let (_, reply) = tell(&plugin, &command).await.unwrap();
        assert_eq!(
            reply.lines().last().unwrap(),
            "[masked] [masked] [masked] [masked] \"[masked]\"",
            "{encoding}"
        );
    }
    let request = &stub.received()[0];
    assert!(!request.contains("range") && !request.contains("gzip"), "{request}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_takes_no_credential_elsewhere_or_into_an_error() {
    let (first, second) = (Stub::start().await, Stub::start().await);
    let plugin = bound(&sandbox(options()), &[&first, &second]).await;
    for (target, expected) in [
        (&*format!("{}\n\n<key raw>", second.url("/echo")), "goes only where it was sent"),
        ("http://<key hex>.evil.test/", "to http://[masked].evil.test, which is not granted"),
        ("http://[<key form>", "`http://[[masked]`, which is not a URL"),
        ("/silent?<key form>", "/silent: no whole response"),
    ] {
        let text =
            refusal(&plugin, &format!("send-parts POST {}{target}", first.url("/redirect?"))).await;
        assert!(text.contains(expected), "{text}");
    }
    assert!(second.received().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_kept_by_the_host_and_never_shown() {
    let (stub, plugin) = stage().await;
    let told = async |command: &str| tell(&plugin, command).await.unwrap().1;
    let is_held = async || told("settings").await.contains("access");
    let login = format!("send-parts POST {}\n\nsecret=<key form>", stub.url("/login"));
    let with_token =
        |path| format!("send GET {}\nauthorization: Bearer {{{{access}}}}", stub.url(path));
    assert!(
        refusal(&plugin, &with_token("/echo"))
            .await
            .contains("no response has had the field \"/access_token\"")
    );

    assert!(told(&login).await.contains(r#""access_token":"[masked]""#));
    assert!(told(&with_token("/echo")).await.contains("Bearer [masked]"));
    assert!(stub.received()[1].contains(&format!("Bearer {TOKEN}")));

    let expires_at_once = format!("fetch GET http {} /login?0", stub.address);
    for end in [&with_token("/expired"), "forget access", &expires_at_once] {
        told(&login).await;
        assert!(is_held().await);
        assert!(!told(end).await.contains(TOKEN));
        assert!(!is_held().await, "{end}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recording_has_no_secrets_and_is_replayed_without_the_service() {
    let stub = Stub::start().await;
    let session = async |tape: &Arc<Tape>, nonce: u32| {
        let sandbox = sandbox(options());
        sandbox.use_tape(tape.clone());
        let plugin = bound(&sandbox, &[&stub]).await;
        let (signature, _) = tell(&plugin, &format!("hmac <signer raw>|{nonce}")).await?;
        tell(&plugin, &format!("send-parts POST {}\n\n<key form> {signature}", stub.url("/login")))
            .await?;
        tell(&plugin, &format!("send GET {}?nonce={nonce}\nx: {{{{access}}}}", stub.url("/echo")))
            .await
    };
    let tape = Arc::default();
    let live = session(&tape, 1).await.unwrap();
    let mut exchanges = tape.exchanges();
    assert!(exchanges[0].request.ends_with("/login {{key}} [masked]"), "{exchanges:?}");
    assert!(!json!(exchanges).to_string().contains(TOKEN));

    let other = session(&Arc::new(Tape::replaying(exchanges.clone())), 2).await.unwrap_err();
    assert!(other.to_string().contains("nonce=2`, but the recording has"), "{other}");
    exchanges[1].request = "GET …/echo?nonce=…".to_owned();
    // The token has expired once while it was recorded.
    exchanges.insert(1, exchanges[0].clone());
    assert_eq!(session(&Arc::new(Tape::replaying(exchanges)), 2).await, Ok(live));
    assert_eq!(stub.received().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_masked_in_an_answer_is_not_written_back() {
    let (stub, plugin) = stage().await;
    let post = async |body: &str| {
        tell(&plugin, &format!("send-parts POST {}\n\n{body}", stub.url("/echo"))).await
    };
    post("[masked] is the plugin's own text so far").await.unwrap();
    let (_, echo) = post("Aladdin").await.unwrap();
    assert!(echo.contains("[masked]"), "{echo}");
    for body in ["rua=[masked]", "rua=%5Bmasked%5D", r"rua=\u005bmasked]"] {
        let error = post(body).await.unwrap_err().to_string();
        assert!(error.contains("was not sent") && error.contains("`user`"), "{error}");
    }
    post("anything else").await.unwrap();
}
