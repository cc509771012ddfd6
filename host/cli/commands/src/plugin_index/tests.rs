use std::time::Duration;

use portolan_plugins::Digest;
use portolan_sandbox::SecretKey;
use serde_json::{Value, json};

use super::*;

const DAY: Duration = Duration::from_secs(86_400);

fn entry(name: &str, version: &str) -> Value {
    let url = format!("{name}/{version}.wasm");
    json!({
        "name": name, "version": version, "kind": "of-a-later-release", "world": "w", "description": "Acme 云解析",
        "digest": Digest::of(url.as_bytes()), "size": 1, "url": url, "hosts": [format!("api.{name}.example")],
        "credentials": [], "of_a_later_release": true,
    })
}

fn document(plugins: &[Value]) -> Value {
    json!({"plugin_index": 1, "created": "2027-01-01T00:00:00Z", "expires": "2027-01-08T00:00:00Z", "plugins": plugins})
}

fn parse(document: &Value) -> Result<PluginIndex, String> {
    PluginIndex::parse(document.to_string().into_bytes()).map_err(|error| error.to_string())
}

#[test]
fn an_index_opens_only_with_a_valid_signature_and_while_it_is_current() {
    let key = || SecretKey::parse(&SecretKey::generate().unwrap()).unwrap();
    let (publisher, stranger) = (key(), key());
    let index = parse(&document(&[entry("a", "1")])).unwrap();
    let file = index.to_bytes().unwrap();
    let open = |file: &[u8], signature: Option<String>, days: u32, max_age| {
        let (keys, now) = ([publisher.public()], index.created.after(DAY * days));
        let opened = PluginIndex::open(file.to_vec(), signature, &keys, now, max_age);
        opened.map(|it| it.0).map_err(|error| error.to_string())
    };
    let signed = || Some(publisher.sign(&file, ""));
    assert_eq!(open(&file, signed(), 6, Some(DAY * 6)).as_ref(), Ok(&index));
    for (opened, reason) in [
        (open(&file, None, 0, None), "it has no signature"),
        (open(&file, Some(stranger.sign(&file, "")), 0, None), "which is not trusted"),
        (open(b"no JSON", signed(), 0, None), "it is not what the key"),
        (open(&file, signed(), 7, None), "expired at 2027-01-08T00:00:00Z"),
        (open(&file, signed(), 2, Some(DAY)), "written at 2027-01-01T00:00:00Z"),
    ] {
        let error = opened.unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn a_component_is_below_the_folder_of_its_index() {
    let at = |url: &str| {
        let mut entry = entry("a", "1");
        entry["url"] = json!(url);
        parse(&document(&[entry])).map(|index| index.plugins[0].url.to_string())
    };
    assert_eq!(at("a/it's $(b).wasm").unwrap(), "a/it%27s%20%24%28b%29.wasm");
    for url in [
        "https://b.example/a",
        "//b.example/a",
        "/a",
        "../a",
        "a/%2E%2E/%2e%2e/b",
        "..%2Fa",
        "..\\a",
        "a?b",
        "a%0Ab",
        "",
    ] {
        assert!(at(url).is_err(), "{url}");
    }
}

#[test]
fn a_malformed_index_is_refused_with_the_reason() {
    let mut twin = entry("a", "2");
    twin["version"] = json!("1");
    let mut linked = entry("a", "1");
    linked["homepage"] = json!("javascript:1");
    for (document, reason) in [
        (json!({"plugin_index": 2, "plugins": {}}), "it has format 2"),
        (json!({"manifest": 1}), "it is no index of plugins"),
        (document(&[entry("a;b", "1")]), "`name` is \"a;b\""),
        (document(&[linked]), "`homepage` must be"),
        (document(&[entry("a", "1"), twin]), "both are a 1"),
        (document(&vec![entry("a", "1"); 10_001]), "more than 10000"),
    ] {
        let error = parse(&document).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn a_search_needs_all_words_and_has_the_highest_release_first() {
    let versions = ["0.9.0", "1.0.0-rc.2", "0.10.0", "0.9.0", "1.0.0-rc.10"];
    let mut entries = Vec::from(versions.map(|version| entry("b", version)));
    entries.push(entry("a", "1"));
    let index = parse(&document(&entries)).unwrap();
    let found = |words: &str| {
        let found = index.search(&[words.to_owned()]).into_iter();
        Vec::from_iter(found.map(|it| it.version.as_str())).join(" ")
    };
    assert_eq!(found(""), "1 0.10.0 0.9.0 1.0.0-rc.10 1.0.0-rc.2");
    assert_eq!(found("ACME 解析 api.a."), "1");
    assert_eq!(found("acme other"), "");
}
