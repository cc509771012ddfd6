use std::fs;
use std::path::Path;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use crate::{Resolved, Resolver, StateFiles, StateFormat, write};

fn schema() -> Value {
    let map = |entry: Value| json!({"additionalProperties": {"properties": entry}});
    let typed = |name: &str| json!({"type": name});
    let mut providers = map(json!({
        "credentials": {"additionalProperties": {"$ref": "#/$defs/Secret"}},
        "url": {"anyOf": [typed("string"), {"$ref": "#/$defs/Secret"}]},
    }));
    providers["additionalProperties"]["x-plugin"] = "plugin".into();
    json!({
        "$defs": {"Secret": {"x-secret": true}},
        "properties": {
            "sites": map(json!({
                "names": {"items": typed("string")},
                "numbers": {"items": typed("number")},
                "flags": {"items": typed("boolean")},
            })),
            "providers": providers,
        },
    })
}

fn files(texts: &[(&str, &str)]) -> StateFiles {
    let mut files = StateFiles::default();
    for (name, text) in texts {
        files.add(Path::new(name), text).unwrap();
    }
    files
}

fn resolved(files: &StateFiles) -> Resolved {
    let mut resolver = Resolver::new(&schema(), true);
    let settings = json!({"properties": {"project": {"type": "string"}, "again": {"$ref": "#"}}});
    resolver.add_plugin("cloud".to_owned(), &settings);
    resolver.resolve(files)
}

fn state(yaml: &str) -> Value {
    let resolved = resolved(&files(&[("a.yaml", yaml)]));
    assert_eq!(resolved.mistakes, []);
    resolved.state.into()
}

fn mistakes(files: &StateFiles) -> Vec<String> {
    let mistakes = resolved(files).mistakes;
    mistakes.iter().map(ToString::to_string).collect()
}

#[test]
fn an_unquoted_scalar_gets_the_type_of_its_field() {
    let read = state(
        "sites:\n  010:\n    names: [no, 010, 1.10, true, 12]\n    numbers: [12, 1.10, 010, '3']\n    \
         flags: [no, On, true]\n    other: [no, true, 12, 1.10, 010, ~]\n\
         providers:\n  a: {plugin: cloud, settings: {project: 123, size: 123}}",
    );
    let site = json!({
        "names": ["no", "010", "1.10", "true", "12"],
        "numbers": [12, 1.1, "010", "3"],
        "flags": [false, true, true],
        "other": ["no", true, 12, "1.10", "010", null],
    });
    assert_eq!(read["sites"]["010"], site);
    let settings = json!({"project": "123", "size": 123});
    assert_eq!(read["providers"]["a"]["settings"], settings);
}

#[test]
fn anchors_merge_keys_and_documents_are_resolved() {
    let read = state(
        "x-base: &base {a: 1, b: 1}\nsites:\n  one: {b: 2, <<: *base}\nroles:\n---\n---\nsites: {two: {}}\n",
    );
    let sites = json!({"one": {"a": 1, "b": 2}, "two": {}});
    assert_eq!(read, json!({"sites": sites}));
}

#[test]
fn a_field_is_found_in_each_format_and_a_zone_may_be_spread() {
    let files = files(&[
        ("a.yaml", "zones:\n  z.cn:\n    records:\n      - name: a\n        ttl: 1\n"),
        ("b.json", "{\"zones\": {\"z.cn\": {\"records\": [\n\n{\"name\": 1\n,\n\"ttl\":\n1}]}}}"),
        ("-", "# TOML\n\n[[zones.\"z.cn\".records]]\nname = 'c'\n\n\nttl = 1\n"),
    ]);
    let found = |path: &str| {
        let path = Vec::from_iter(path.split('/').map(str::to_owned));
        files.mistake(&path, "no").to_string()
    };
    for (index, file, start, ttl) in [(0, "a.yaml", 4, 5), (1, "b.json", 3, 5), (2, "stdin", 3, 7)]
    {
        for (field, line) in [("ttl", ttl), ("missing", start)] {
            assert_eq!(
                found(&format!("zones/z.cn/records/{index}/{field}")),
                format!("{file}:{line}: zones.z.cn.records[{index}].{field}: no")
            );
        }
    }
}

#[test]
fn a_duplicate_key_is_reported_with_both_locations() {
    let files = files(&[
        ("a.yaml", "sites:\n  a:\n    weight: 1\n    weight: 2\n"),
        ("b.json", "{\"sites\": {\n\"a\": {}},\n\"sites\": {}}"),
    ]);
    let expected = [
        "a.yaml:4: sites.a.weight: is defined twice; the first is at a.yaml:3",
        "b.json:2: sites.a: is defined twice; the first is at a.yaml:2",
        "b.json:3: sites: is defined twice; the first is at a.yaml:1",
    ];
    assert_eq!(mistakes(&files), expected);
}

#[test]
fn a_text_that_cannot_be_read_is_refused_at_its_line_and_not_quoted() {
    let deep = format!("a: 1\nb: {}", "[".repeat(40) + &"]".repeat(40));
    let large = "x".repeat(1 << 20);
    let bomb = format!("a: &a {large}\nb: [{}]", "*a, ".repeat(70));
    for (name, text, cause) in [
        ("a.yaml", "a: 1\nname: *.s3cret\n", "needs quotation marks"),
        ("a.yaml", "a: 1\nb: !s3cret x\n", "tags are not read"),
        ("a.yaml", "a: 1\nb: &b [*b]\n", "its own anchor"),
        ("a.yaml", "\n- s3cret\n", "expected sections"),
        ("a.yaml", &deep, "more than 32 deep"),
        ("a.yaml", &bomb, "more than 64 MiB"),
        ("a.json", "{\n\"a\": s3cret}", "this is not JSON"),
        ("a.toml", "a = 1\nb = s3cret\n", "this is not TOML"),
        ("a.toml", "a = 1\na = 's3cret'\n", "duplicate key"),
    ] {
        let mistake = StateFiles::default().add(Path::new(name), text);
        let mistake = mistake.unwrap_err().to_string();
        assert!(mistake.starts_with(&format!("{name}:2: ")), "{mistake}");
        assert!(mistake.contains(cause) && !mistake.contains("s3cret"), "{mistake}");
    }
}

#[test]
fn a_directory_with_stray_files_is_read_and_its_secrets_resolved() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    fs::create_dir_all(root.join("dns/.git")).unwrap();
    let yaml = "\u{feff}providers:\r\n  a:\r\n    url: https://a.example\r\n    credentials:\r\n      \
                key: {file: key.txt}\r\n      old: {file: gone, keep_if_missing: true}\r\n      \
                new: {file: gone}\r\n      bare: s3cret\r\n      empty:\r\n";
    let utf16 = Vec::from_iter(yaml.encode_utf16().flat_map(u16::to_le_bytes));
    fs::write(root.join("dns/a.YML"), utf16).unwrap();
    fs::write(root.join("dns/key.txt"), "k3y\r\n").unwrap();
    for litter in [".#a.yaml", "a.yaml~", "a.yaml.orig", "a.schema.json", ".git/a.yaml"] {
        fs::write(root.join("dns").join(litter), "[").unwrap();
    }
    std::os::unix::fs::symlink(root, root.join("dns/loop")).unwrap();

    let files = StateFiles::read(&[root.to_owned(), root.join("dns/a.YML")]).unwrap();
    let credentials =
        json!({"key": "k3y", "old": "set", "new": "set", "bare": "set", "empty": "set"});
    assert_eq!(
        resolved(&files).state["providers"]["a"],
        json!({"url": "https://a.example", "credentials": credentials})
    );
    let mistakes = mistakes(&files);
    assert_eq!(mistakes.len(), 3);
    assert!(mistakes[0].contains("a.YML:7: providers.a.credentials.new: cannot read the file"));
    assert!(mistakes[1].contains(":8: ") && !mistakes[1].contains("s3cret"));
    assert!(StateFiles::read(&[root.join("dns/.git/none")]).is_err());
}

#[test]
fn each_exported_secret_has_a_variable_of_its_own() {
    let provider = |key: &str| json!({"credentials": {key: "set"}});
    let state = json!({"a": provider("b-c"), "a-b": provider("c"), "d": provider("e")});
    let state = [("providers".to_owned(), state)].into_iter().collect();
    let text = write(state, &schema(), StateFormat::Yaml).unwrap();
    assert!(text.contains("      e: {env: PROVIDER_D_E, keep_if_missing: true}\n"));
    let suffixes = Vec::from_iter(text.split("PROVIDER_A_B_C_").skip(1).map(|it| &it[..8]));
    assert!(suffixes.len() == 2 && suffixes[0] != suffixes[1], "{text}");
}

fn any_value() -> impl Strategy<Value = Value> {
    let text = || prop_oneof!["(?s).{0,6}", "[-0-9._:#*'\" \\\\eny~<]{0,5}", "no|null|true|<<"];
    let leaf = prop_oneof![
        text().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<bool>().prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 16, 4, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::vec((text(), inner), 0..4).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_written_state_reads_back_in_each_format(value in any_value()) {
        let state: serde_json::Map<_, _> = [("roles".to_owned(), value)].into_iter().collect();
        for format in [StateFormat::Yaml, StateFormat::Json, StateFormat::Toml] {
            let text = write(state.clone(), &schema(), format).unwrap();
            prop_assert_eq!(&resolved(&files(&[("-", &text)])).state, &state, "{}", text);
        }
    }
}
