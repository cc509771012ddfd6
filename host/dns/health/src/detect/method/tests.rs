//! Tests of valid and invalid address detection methods, as operators write them.

use serde_json::{Value, json};

use super::*;

fn checked(family: Family, method: Value) -> Result<(), String> {
    let methods: Vec<Detection> =
        serde_json::from_value(json!([method])).map_err(|error| error.to_string())?;
    assert_eq!(
        serde_json::to_value(&methods).unwrap(),
        json!([method]),
        "is shown as it was given"
    );
    validate_methods(family, &methods).map_err(|error| error.to_string())
}

#[test]
fn methods_are_read_as_documented() {
    for method in [
        json!({"method": "interface", "name": "eth0"}),
        json!({"method": "interface", "name": "eth0", "index": 1, "suffix": "::1234",
                   "prefix_length": 56, "allow_private": true}),
        json!({"method": "sources"}),
        json!({"method": "sources", "urls": ["https://a.example.com", "http://b.example.com/x"]}),
        json!({"method": "dns"}),
        json!({"method": "dns", "resolvers": [
                {"server": "resolver1.opendns.com", "name": "myip.opendns.com"},
                {"server": "[2001:db8::1]:5353", "name": "whoami.example.com.", "record": "txt"}]}),
        json!({"method": "command", "command": "router"}),
        json!({"method": "sources", "via": "ppp0"}),
        json!({"method": "dns", "via": "2001:db8::1"}),
        json!({"method": "push"}),
    ] {
        assert_eq!(checked(Family::Ipv6, method.clone()), Ok(()), "{method}");
    }
}

#[test]
fn invalid_method_is_refused_with_the_path_of_the_field() {
    let interface = |field: &str, value: Value| {
        let mut method = json!({"method": "interface", "name": "eth0"});
        method[field] = value;
        method
    };
    let sources = |urls: Value| json!({"method": "sources", "urls": urls});
    let server = |server: &str| {
        json!({"method": "dns", "resolvers": [
                {"server": server, "name": "x.example.com"}, {"server": "b", "name": "x.example.com"}]})
    };
    let (a, b) = ("https://a.example.com/1", "https://b.example.com");
    let cases = [
        (json!({"method": "magic"}), "unknown variant `magic`"),
        (json!({"method": "sources", "url": []}), "unknown field `url`"),
        (json!({"method": "dns", "via": "192.0.2.1"}), "[0].via: 192.0.2.1 cannot be"),
        (json!({"method": "dns", "via": "::"}), "[0].via: :: cannot be"),
        (interface("name", json!("")), "[0].name"),
        (interface("name", json!("a-very-long-interface")), "[0].name"),
        (interface("suffix", json!("::")), "[0].suffix: is all zeros"),
        (interface("suffix", json!("::1:0:0:0:1")), "[0].suffix: reaches into the first 64 bits"),
        (interface("prefix_length", json!(64)), "[0].prefix_length: goes with"),
        (sources(json!([])), "[0].urls: holds 0"),
        (sources(json!([a])), "[0].urls: holds 1; give 2 to 16"),
        (sources(json!([a, "x"])), "[0].urls[1]: is not a URL"),
        (sources(json!([a, "ftp://x.example.com"])), "[0].urls[1]: is neither http"),
        (
            sources(json!([a, b, "https://a.example.com/2"])),
            "[0].urls[2]: has the same server as urls[0]",
        ),
        (server("a b"), "[0].resolvers[0].server"),
        (server("a:port"), "[0].resolvers[0].server"),
        (server("[::1"), "[0].resolvers[0].server"),
        (server("B:53"), "[0].resolvers[1].server: is the same as in resolvers[0]"),
        (json!({"method": "command", "command": ""}), "[0].command: is empty"),
    ];
    for (method, expected) in cases {
        let error = checked(Family::Ipv6, method.clone()).unwrap_err();
        assert!(error.contains(expected), "{method}: {error}");
    }
    let error = checked(Family::Ipv4, interface("suffix", json!("::1"))).unwrap_err();
    assert!(error.contains("[0].suffix: is for ipv6"), "{error}");
}

#[test]
fn all_methods_of_a_list_must_use_the_same_uplink() {
    let check = |second: Value| {
        let methods = json!([{"method": "sources", "via": "ppp0"}, second]);
        let methods: Vec<Detection> = serde_json::from_value(methods).unwrap();
        validate_methods(Family::Ipv4, &methods).err().map(|it| it.at)
    };
    assert_eq!(check(json!({"method": "dns", "via": "ppp0"})), None);
    assert_eq!(check(json!({"method": "interface", "name": "ppp0"})), None);
    assert_eq!(check(json!({"method": "dns"})).unwrap(), "[1].via");
    assert_eq!(check(json!({"method": "dns", "via": "ppp1"})).unwrap(), "[1].via");
    assert_eq!(check(json!({"method": "push"})).unwrap(), "[1].method");
}

#[test]
fn default_sources_and_resolvers_are_valid() {
    for family in Family::ALL {
        let by = BySources { urls: None, via: None, allow_private: false };
        let urls = Some(by.urls_for(family));
        assert_eq!(BySources { urls, ..by }.validate(), Ok(()));
    }
    let by = ByDns { resolvers: None, via: None, allow_private: false };
    let resolvers = Some(by.reflectors());
    assert_eq!(ByDns { resolvers, ..by }.validate(), Ok(()));
}
