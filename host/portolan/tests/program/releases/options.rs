//! Checks that the options of the last release are still read. A release's example file lists them all, with those that
//! have no default commented out.

use std::fs;

use portolan::{ConfigError, Loaded, env_name, load};
use toml::Value;

use super::{OPTIONS, released};
use crate::changelog::removed;

/// The path of each option in an example file, and its value in TOML.
pub(super) fn options(example: &str) -> Vec<(String, &str)> {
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
fn the_options_and_variables_of_the_last_release_are_read() {
    let (example, removed) = (released(OPTIONS), removed());
    let options = options(&example);
    assert!(options.len() > 80, "only {} options were found", options.len());
    for (path, value) in options.into_iter().filter(|(path, _)| !removed.contains(path)) {
        assert_eq!(unread(from_file(&format!("{path} = {value}"))), None);
        let text = match value.parse().unwrap() {
            Value::String(text) => text,
            _ => value.to_owned(),
        };
        assert_eq!(unread(load(None, [(env_name(&path), text)], vec![])), None);
    }
}

#[test]
fn an_option_that_is_gone_is_noticed() {
    assert!(unread(from_file("sandbox.gone = 1")).is_some());
    let variable = (env_name("sandbox.gone"), "1".to_owned());
    assert!(unread(load(None, [variable], vec![])).is_some());
}
