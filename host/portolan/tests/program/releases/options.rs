//! Checks that the options of every release are still read. A release's example file lists them all, with those that
//! have no default commented out.

use std::fs;

use portolan::{Config, ConfigError, Loaded, env_name, load};
use toml::Value;

use super::{OPTIONS, of_releases};

/// The path of each option in an example file, and its value in TOML.
fn options(example: &str) -> Vec<(String, &str)> {
    let (mut section, mut options) = (String::new(), Vec::new());
    for line in example.lines() {
        if let Some(name) = line.strip_prefix('[') {
            section = name.replace(']', ".");
        } else if let Some((key, value)) = line.trim_start_matches("# ").split_once(" = ")
            && key.chars().all(|it| it.is_ascii_alphanumeric() || it == '_')
            && value.parse::<Value>().is_ok()
        {
            options.push((format!("{section}{key}"), value));
        }
    }
    options
}

fn from_file(text: &str) -> Result<Loaded, ConfigError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    load(Some(file.path()), [], vec![])
}

/// Returns the configuration loader's warning or error if it did not recognise an option or could not parse the file or
/// a value. Other errors, such as one option requiring another, give `None`.
fn unread(loaded: Result<Loaded, ConfigError>) -> Option<String> {
    match loaded {
        Ok(loaded) => loaded.warnings.into_iter().find(|it| it.contains("sets no option")),
        Err(
            error @ (ConfigError::UnknownKey { .. }
            | ConfigError::File { .. }
            | ConfigError::Value { .. }),
        ) => Some(error.to_string()),
        Err(_) => None,
    }
}

#[test]
fn the_options_and_variables_of_every_release_are_read() {
    for (file, example) in of_releases(OPTIONS) {
        let at = file.display();
        load(Some(&file), [], vec![]).unwrap_or_else(|error| panic!("{error}"));
        let options = options(&example);
        assert!(options.len() > 80, "{at} has {} options", options.len());
        for (path, value) in options {
            assert_eq!(unread(from_file(&format!("{path} = {value}"))), None, "{at}");
            let text = match value.parse().unwrap() {
                Value::String(text) => text,
                _ => value.to_owned(),
            };
            let by_variable = load(None, [(env_name(&path), text)], vec![]);
            assert_eq!(unread(by_variable), None, "{at}");
        }
    }
}

#[test]
fn an_option_that_is_gone_is_noticed() {
    assert!(unread(from_file("sandbox.gone = 1")).is_some());
    let variable = (env_name("sandbox.gone"), "1".to_owned());
    assert!(unread(load(None, [variable], vec![])).is_some());
}

#[test]
fn an_old_name_sets_the_new_option_and_names_it() {
    let old = "https://m.example/p/api/v1/dns/providers/";
    let variable = |name: &str, value: &str| (format!("PORTOLAN_SANDBOX_{name}"), value.to_owned());
    let (by_old, by_new) = (variable("GRANT_URL", old), variable("SERVER", "https://new.example"));
    let default = Config::default().sandbox.server;
    for (loaded, server, note) in [
        (
            from_file(&format!("[sandbox]\ngrant_url = '{old}'")),
            "https://m.example/p",
            ":2: sandbox.grant_url still works, but its name is now sandbox.server",
        ),
        (
            from_file("sandbox = { grant_url = 'http://127.0.0.1:8420/api/v1/dns/providers/' }"),
            &*default,
            "its name is now sandbox.server",
        ),
        (
            from_file(&format!("[sandbox]\nserver = 'https://new.example'\ngrant_url = '{old}'")),
            "https://new.example",
            "sandbox.grant_url is ignored",
        ),
        (
            load(None, [by_old.clone()], vec![]),
            "https://m.example/p",
            "its name is now PORTOLAN_SANDBOX_SERVER",
        ),
        (
            load(None, [by_new, by_old], vec![]),
            "https://new.example",
            "PORTOLAN_SANDBOX_GRANT_URL is ignored",
        ),
    ] {
        let loaded = loaded.unwrap();
        assert_eq!(loaded.config.sandbox.server, server);
        assert!(matches!(&loaded.warnings[..], [it] if it.contains(note)), "{:?}", loaded.warnings);
    }
    let wrong = from_file("\n[sandbox]\ngrant_url = 1").unwrap_err().to_string();
    assert!(wrong.contains(":3:13: "), "{wrong}");
}
