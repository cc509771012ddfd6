//! What must hold for any input from a plugin, a server, a client or a file. `make fuzz` looks for exceptions.

#![allow(clippy::unwrap_used, reason = "a panic is a finding")]

mod dyndns;
mod files;
mod forms;
mod networks;
mod pages;
mod plugin_index;
mod search;
mod sentinel;
mod sites;
mod state_files;
mod times;
mod zone_files;

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Instant;

use portolan_cocoa::wire::NodeInfo;
use portolan_credentials::Credentials;
use portolan_lines::{Service, Site};
use portolan_sandbox::{MANIFEST_SECTION, Manifest, ProxyUrl, admitted_url, inspect};
use portolan_tsig::{Algorithm, Dialogue, Expect, Key, SignedRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use wasm_encoder::{CustomSection, Section as _};

/// A parser, and inputs to start from.
pub struct Target {
    /// Its name in `make fuzz TARGETS=…`.
    pub name: &'static str,
    /// Returns whether the input is accepted, and panics if a rule is broken.
    pub check: fn(&[u8]) -> bool,
    /// Inputs that are accepted.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All of them.
pub static TARGETS: [Target; 21] = [
    Target { name: "site", check: sites::body, seeds: || sites::BODIES.map(Into::into).into() },
    Target {
        name: "sentinel",
        check: sentinel::command,
        seeds: || sentinel::COMMANDS.map(Into::into).into(),
    },
    Target {
        name: "proxy",
        check: proxy,
        seeds: || vec!["socks5h://[::1]:1080".into(), "HTTP://a.example:3128/".into()],
    },
    Target { name: "hello", check: sentinel::hello, seeds: || vec![sentinel::HELLO.into()] },
    Target { name: "index", check: plugin_index::read, seeds: || vec![plugin_index::INDEX.into()] },
    Target { name: "form", check: forms::form, seeds: || forms::FORMS.map(Into::into).into() },
    Target {
        name: "search",
        check: search::search,
        seeds: || search::TEXTS.map(Into::into).into(),
    },
    Target {
        name: "networks",
        check: networks::read,
        seeds: || networks::FILES.map(Into::into).into(),
    },
    Target { name: "time", check: times::time, seeds: || times::TIMES.map(Into::into).into() },
    Target {
        name: "state",
        check: state_files::read,
        seeds: || state_files::FILES.map(Into::into).into(),
    },
    Target { name: "manifest", check: manifest, seeds: || vec![MANIFEST.into()] },
    Target {
        name: "component",
        check: |input| inspect(input).is_ok(),
        seeds: || vec![packed(MANIFEST.as_bytes())],
    },
    Target { name: "url", check: url, seeds: || URLS.map(Into::into).into() },
    Target { name: "dns", check: dns, seeds: || vec![QUERY.into()] },
    Target { name: "dyndns", check: dyndns::update, seeds: || vec![dyndns::QUERY.into()] },
    Target { name: "page", check: pages::front_page, seeds: || vec![pages::PAGE.into()] },
    Target { name: "json", check: body, seeds: || BODIES.map(Into::into).into() },
    Target { name: "text", check: files::text, seeds: || files::TEXTS.map(Into::into).into() },
    Target { name: "zone", check: files::zone, seeds: || vec![files::ZONE.into()] },
    Target { name: "import", check: zone_files::import, seeds: zone_files::seeds },
    Target {
        name: "lines",
        check: lines,
        seeds: || vec!["ct 203.0.113.0/24; 2001:db8::/32 # a\n203.0.113.7,联通\n".into()],
    },
];

const MANIFEST: &str = r##"{"manifest":1,"name":"a","version":"1","world":"portolan:dns/dns-provider@0.3.0",
"homepage":"https://a.example/","license":"MIT",
"hosts":["*.a.example:8443",{"url":"dns://[::1]","private":true}],"rates":[{"requests":1,"seconds":1}],
"credentials":[{"name":"t","uses":["body"],"token":{"from":{"json":"/token"},"expires_in":"/ttl"}}],
"settings":{"$defs":{"n":{"pattern":"^a+$"}},"properties":{"n":{"allOf":[{"$ref":"#/$defs/n"}]}}}}"##;

const URLS: [&str; 2] =
    ["https://api.example.com/a/%2F?b=c@d&e=//f", "HTTPS://API.example.com.:443"];

/// The SOA of `example.com`, for the client subnet 192.0.2.0/24.
const QUERY: &[u8] = b"\0\x07\0\0\0\x01\0\0\0\0\0\x01\x07example\x03com\0\0\x06\0\x01\
    \0\0\x29\x04\xd0\0\0\0\0\0\x0b\0\x08\0\x07\0\x01\x18\0\xc0\0\x02";

const BODIES: [&str; 4] = [
    r#"{"name":"a","zone":"b.cn","record":"@","fail_back":"23:00-04:00 Asia/Shanghai","overrides":{"sh":{"fallback":null}}}"#,
    r#"{"code":"sh","member":1,"lines":["default",{"line":"CT","priority":10}],"addresses":{"ipv6":["2001:db8::1"]}}"#,
    r#"{"name":"shop","zone":"example.com","record":"www","types":["A"],"ttl":60,"lines":["CT"]}"#,
    r#"{"token":"a\u002Bbcd","ttl":"60"}"#,
];

fn packed(manifest: &[u8]) -> Vec<u8> {
    static EMPTY: LazyLock<Vec<u8>> = LazyLock::new(|| {
        let text = r#"(component (import "wasi:io/poll@0.2.6" (instance)) (core module (memory 1)) (component)
            (instance $it) (export "portolan:dns/provider@0.3.0" (instance $it)))"#;
        wat::parse_str(text).unwrap()
    });
    let mut component = EMPTY.clone();
    let section = CustomSection { name: MANIFEST_SECTION.into(), data: manifest.into() };
    section.append_to(&mut component);
    component
}

/// Verification asks as a client that the server takes to be on the line.
fn lines(input: &[u8]) -> bool {
    let agree = portolan_nameserver::fuzzing::lines(&String::from_utf8_lossy(input));
    assert_ne!(agree, Some(false));
    agree.is_some()
}

/// What an operator is shown asks for the same as what was read.
fn manifest(input: &[u8]) -> bool {
    let Ok(plugin) = inspect(&packed(input)) else {
        return false;
    };
    let shown = Manifest::parse(json!(plugin.manifest).to_string().as_bytes()).unwrap();
    assert_eq!(
        (shown.hosts, shown.credentials),
        (plugin.manifest.hosts, plugin.manifest.credentials)
    );
    true
}

/// The HTTP client, which has another parser, connects to the granted host or to none.
fn url(input: &[u8]) -> bool {
    let grant = "api.example.com".parse().unwrap();
    let admitted = admitted_url(&String::from_utf8_lossy(input), &grant);
    let Some(sent) = admitted.and_then(|url| url.as_str().parse::<http::Uri>().ok()) else {
        return false;
    };
    let authority = sent.authority().unwrap().as_str().trim_end_matches('.');
    assert_eq!((sent.scheme_str(), authority), (Some("https"), "api.example.com"));
    true
}

/// The stored form of a proxy names the same one, and has no login.
fn proxy(input: &[u8]) -> bool {
    let Ok(url) = String::from_utf8_lossy(input).parse::<ProxyUrl>() else {
        return false;
    };
    let stored = url.to_string();
    assert!(!stored.contains('@'));
    assert_eq!(stored.parse(), Ok(url));
    true
}

/// A packet as a plugin's message, as a server's answer, as record data, and as a client's query.
fn dns(input: &[u8]) -> bool {
    let key = || Key::new("key", Algorithm::HmacSha256, "c2VjcmV0").ok();
    let _ = Dialogue::open(input, key(), 7, 0, Expect::Zone);
    let heard = |key| Dialogue::open(QUERY, key, 7, 0, Expect::Answer).unwrap().0.hear(input, 0);
    let _ = heard(None);
    assert!(heard(key()).is_err(), "a signature was forged");
    if let (Some(request), Some(key)) = (SignedRequest::read(input), key()) {
        let mut signer = request.verify([&key], 0);
        assert!(signer.rejection().is_some(), "a request was forged");
        signer.sign(&mut request.message().to_vec(), 0);
    }
    for rtype in ["MX", "TXT", "CAA", "HTTPS", "NAPTR", "SOA", "LOC"] {
        portolan_rdata::decode(rtype, input);
        portolan_rdata::expand(rtype, input, input.len() / 2, input.len());
    }
    let Some(answer) = portolan_nameserver::fuzzing::answer(input, 512) else {
        return false;
    };
    assert!(answer.len() <= 512 && answer.starts_with(&input[..2]), "{answer:?}");
    true
}

/// JSON as the body of a client's request, and as a service's response to a login.
fn body(input: &[u8]) -> bool {
    let asks = Manifest::parse(MANIFEST.as_bytes()).unwrap().credentials;
    let (credentials, now) = (Credentials::new(asks, BTreeMap::new()), Instant::now());
    credentials.take_tokens(&mut [], &mut input.to_vec(), now);
    credentials.mask();
    let _ = serde_json::from_slice::<NodeInfo>(input);
    survives_the_store(input, |site: &Site| site.check().is_ok())
        | survives_the_store(input, |service: &Service| service.check().is_ok())
        | !credentials.names(now).is_empty()
}

/// A document that is accepted can be read back once it is stored.
fn survives_the_store<T: Serialize + DeserializeOwned>(
    input: &[u8],
    is_valid: fn(&T) -> bool,
) -> bool {
    let Some(document) = serde_json::from_slice(input).ok().filter(is_valid) else {
        return false;
    };
    let read: T = serde_json::from_value(json!(document)).unwrap();
    assert!(is_valid(&read) && json!(read) == json!(document));
    true
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_are_accepted_and_damaged_ones_break_no_rule() {
        for target in &super::TARGETS {
            for seed in (target.seeds)() {
                assert!((target.check)(&seed), "{}: {}", target.name, seed.escape_ascii());
                for at in 0..seed.len() {
                    (target.check)(&[&seed[..at], &seed[at + 1..]].concat());
                }
            }
        }
    }
}
