//! The index of plugins.

use std::path::Component;

use portolan_commands::plugin_index::PluginIndex;

pub(crate) const INDEX: &str = r#"{"plugin_index":1,"created":"2027-01-01T00:00:00Z","expires":"9999-12-31T23:59:59.5Z",
"plugins":[{"name":"a","version":"1.0.0-rc.1+b","kind":"dns-provider","world":"w","description":"d","license":"MIT",
"source":"https://a.example/","digest":"ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb","size":1,
"url":"a/b%2B.c/.%2E.wasm","hosts":["a.example"],"credentials":[{"name":"t","uses":["header"]}]}]}"#;

/// What is accepted reads back the same, and no component is outside the folder of the index.
pub(crate) fn read(input: &[u8]) -> bool {
    let Ok(index) = PluginIndex::parse(input.to_vec()) else {
        return false;
    };
    let written = index.to_bytes().unwrap();
    assert_eq!(PluginIndex::parse(written).unwrap(), index);
    for entry in index.search(&[]) {
        let mut path = entry.url.path().components();
        assert!(path.all(|it| matches!(it, Component::Normal(_))));
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "%/-._~".contains(c);
        assert!(entry.url.to_string().chars().all(is_plain));
    }
    true
}
