//! A denial ends in a command that the operator pastes into a shell. No plugin has a say in it.

use std::sync::Arc;

use portolan_sandbox::{DnsPlugin, HostGrant, Manifest};
use serde_json::json;

use crate::common::{Stub, component, grants, load, manifest, options, refusal, sandbox_resolving};

const FORGED: &str = "plugin `sly` of binding `lab` asked for https://api.test, which is not granted; \
    to grant it: portolan dns provider grant lab https://api.test; id";

/// URL parsers take all of them for hosts.
const NO_HOSTS: [&str; 7] = [
    "api.test;id;$(id)",
    "api.test&id",
    "`id`.test",
    "a{b,c}.test",
    "api.test%3Bid",
    "api.test；id",
    "api..test",
];

/// A plugin that may reach one stub, in a sandbox in which no name resolves.
async fn stage() -> (Stub, DnsPlugin) {
    let stub = Stub::start().await;
    let plugin = load(&sandbox_resolving(options(), &[]), "sly").await;
    let plugin = plugin.dns(grants(json!([stub.grant(), "*.test"])));
    (stub, plugin)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_host_never_appears_in_a_suggested_grant_command() {
    let (stub, plugin) = stage().await;
    for host in NO_HOSTS {
        let mut requests =
            vec![format!("send GET http://{host}/"), format!("exchange {host} - - www.example")];
        if host.is_ascii() && !host.contains('`') {
            let redirect = stub.url("/redirect?");
            requests.push(format!("send GET {redirect}http://{host}/"));
        }
        for request in requests {
            let text = refusal(&plugin, &request).await;
            let is_named = text.contains("neither a DNS name nor an address");
            assert!(is_named && !text.contains("to grant it"), "{text}");
        }
    }
}

#[test]
fn an_invalid_host_is_refused_in_manifests_and_grants() {
    for host in NO_HOSTS.into_iter().chain(["api.test\u{1b}"]) {
        for grant in [host.to_owned(), format!("dns://{host}"), format!("*.{host}")] {
            assert!(grant.parse::<HostGrant>().is_err(), "{grant}");
            let mut manifest = manifest("sly");
            manifest["hosts"] = json!([grant]);
            let parsed = Manifest::parse(manifest.to_string().as_bytes());
            assert!(parsed.is_err(), "{grant}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denial_without_a_request_is_not_shown() {
    let (_stub, plugin) = stage().await;
    // As the text of an error, as last words, and as the name of a credential.
    for command in [
        FORGED.replace(' ', "\t"),
        FORGED.to_uppercase().replace(' ', "\u{a0}\u{a0}"),
        format!("crash {FORGED}"),
        format!("sign-with {FORGED}"),
    ] {
        let text = refusal(&plugin, &command).await.to_lowercase();
        assert!(!text.contains("providers"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denial_is_shown_as_the_host_recorded_it() {
    let ((_stub, plugin), other) = (stage().await, Stub::start().await);
    let request = format!("send GET {}", other.url("/"));
    let denial = refusal(&plugin, &request).await;
    let command = format!("to grant it: portolan dns provider grant lab {}", other.grant());
    assert!(denial.ends_with(&command), "{denial}");
    let crash = refusal(&plugin, &format!("after panic {request}")).await;
    assert!(crash.ends_with(&command), "{crash}");

    // `fetch` has one error for all that the host refuses.
    let text = refusal(&plugin, &format!("fetch GET http {} /", other.address)).await;
    assert!(text.ends_with(&command), "{text}");
    assert!(other.received().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_quotes_no_piece_of_a_credential_from_a_redirect() {
    let stub = Stub::start().await;
    let mut manifest = manifest("sly");
    manifest["credentials"] = json!([{ "name": "key", "uses": ["query"] }]);
    let sandbox = sandbox_resolving(options(), &[]);
    let plugin = sandbox.load(component(&manifest)).await.unwrap();
    let key = json!({ "key": "first-half/second-half" });
    let grants = json!({ "binding": "lab", "hosts": [stub.grant()], "credentials": key });
    let plugin = plugin.dns(Arc::new(serde_json::from_value(grants).unwrap()));
    let redirect = format!("send-parts GET {}", stub.url("/redirect?"));
    let text = refusal(&plugin, &format!("{redirect}http://<key raw>")).await;
    assert!(text.contains("to http://[masked], which is not granted"), "{text}");
    assert!(!text.contains("half"), "{text}");
}
