//! The layers of the configuration: flags win over `PORTOLAN_*` variables, variables over the file, the file
//! over the defaults.
//!
//! Each layer is a set of TOML values under dotted paths (`raft.heartbeat_ms`). The paths come from [`Config`] itself,
//! so an option that another crate adds gets its file key and its variable without a change here.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use portolan_commands::session::{CONTEXT_VARIABLE, SERVER_VARIABLE};
use portolan_commands::{
    CA_VARIABLE, PASSWORD_VARIABLE, TOKEN_FILE_VARIABLE, TOKEN_IN_CLEAR_VARIABLE, TOKEN_VARIABLE,
};
use portolan_consensus::Invitation;
use portolan_types::messages::in_plain_words;
use serde::Deserialize as _;
use serde_json::Value as Json;
use toml::de::{DeTable, DeValue, Deserializer};
use toml::{Spanned, Table, Value};

use crate::config::{Config, ConfigError};
use crate::source::Source;

/// The variable that names the configuration file.
pub(crate) const CONFIG_VARIABLE: &str = "PORTOLAN_CONFIG";

/// Variables that set no option: the one that names the configuration file, and those of the client commands.
const NOT_OPTIONS: [&str; 11] = [
    CONFIG_VARIABLE,
    SERVER_VARIABLE,
    CONTEXT_VARIABLE,
    CA_VARIABLE,
    TOKEN_VARIABLE,
    TOKEN_FILE_VARIABLE,
    TOKEN_IN_CLEAR_VARIABLE,
    PASSWORD_VARIABLE,
    portolan_commands::SENTINEL_PASSWORD_VARIABLE,
    portolan_commands::INDEX_VARIABLE,
    portolan_commands::INDEX_KEY_VARIABLE,
];

/// An option that the command line sets.
#[derive(Debug, Clone, PartialEq)]
pub struct Flag {
    /// The option's path.
    pub path: &'static str,
    /// The flag's name.
    pub name: &'static str,
    /// The value that the flag gives the option.
    pub value: Value,
}

/// A validated configuration, with the source of each option.
#[derive(Debug)]
pub struct Loaded {
    /// The options.
    pub config: Config,
    /// Warnings about the configuration that do not keep it from being used.
    pub warnings: Vec<String>,
    sources: BTreeMap<String, Source>,
}

/// Loads the configuration from the file, the environment variables and the command-line flags, and validates the
/// result.
pub fn load(
    file: Option<&Path>,
    variables: impl IntoIterator<Item = (String, String)>,
    flags: Vec<Flag>,
) -> Result<Loaded, ConfigError> {
    let mut layers = Layers { known: options(), ..Layers::default() };
    if let Some(path) = file {
        layers.add_file(path)?;
    }
    layers.add_variables(variables)?;
    for flag in flags {
        let source = Source::Flag(flag.name);
        fits(flag.path, flag.value.clone())
            .map_err(|reason| ConfigError::Value { source_: source.clone(), reason })?;
        layers.set(flag.path, flag.value, source);
    }
    let config = parse(layers.table)?;
    config.check()?;
    Ok(Loaded { config, warnings: layers.warnings, sources: layers.sources })
}

/// The variable that sets an option: `raft.heartbeat_ms` is `PORTOLAN_RAFT_HEARTBEAT_MS`.
pub fn env_name(option: &str) -> String {
    format!("PORTOLAN_{}", option.replace('.', "_").to_uppercase())
}

/// The path of every option with its default; null for an option without one.
fn options() -> BTreeMap<String, Json> {
    fn collect(prefix: &str, value: Json, into: &mut BTreeMap<String, Json>) {
        match value {
            // Descend only into objects that have keys. An empty object in the default configuration is not a section
            // but one option, a map whose keys the operator chooses.
            Json::Object(section) if !section.is_empty() => {
                for (key, value) in section {
                    collect(&join(prefix, &key), value, into);
                }
            }
            leaf => {
                into.insert(prefix.to_owned(), leaf);
            }
        }
    }
    let mut known = BTreeMap::new();
    // `Config` holds only numbers, strings, lists and maps, so it always serialises. If a part ever did not,
    // there would be no options, and every test of this module would fail.
    let defaults = serde_json::to_value(Config::default()).unwrap_or_default();
    collect("", defaults, &mut known);
    known
}

#[derive(Default)]
struct Layers {
    known: BTreeMap<String, Json>,
    table: Table,
    sources: BTreeMap<String, Source>,
    warnings: Vec<String>,
}

impl Layers {
    fn add_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let read = |source| ConfigError::Read { path: path.to_owned(), source };
        let text = portolan_state_files::read_toml(path).map_err(read)?;
        let wrong = |error: toml::de::Error| {
            let (line, column) = position(&text, error.span().map_or(0, |span| span.start));
            let reason = in_plain_words(error.message());
            ConfigError::File { path: path.to_owned(), line, column, reason }
        };
        let document = DeTable::parse(&text).map_err(wrong)?;
        let mut found = Vec::new();
        keys("", document.get_ref(), &self.known, &mut found);
        for (key, at) in &found {
            if !self.known.contains_key(key) {
                return Err(ConfigError::UnknownKey {
                    path: path.to_owned(),
                    line: position(&text, *at).0,
                    key: key.clone(),
                    nearest: nearest(key, self.known.keys()).to_owned(),
                });
            }
        }
        Config::deserialize(Deserializer::from(document.clone())).map_err(wrong)?;
        let mut table = Table::deserialize(Deserializer::from(document)).map_err(wrong)?;
        for (key, at) in found {
            if let Some(value) = take(&mut table, &key) {
                let (path, line) = (path.to_owned(), position(&text, at).0);
                self.set(&key, value, Source::File { path, line });
            }
        }
        Ok(())
    }

    fn add_variables(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), ConfigError> {
        let paths = self.known.keys();
        let by_name = BTreeMap::from_iter(paths.map(|path| (env_name(path), path.clone())));
        let variables: BTreeMap<String, String> = variables.into_iter().collect();
        for (name, text) in variables {
            if !name.starts_with("PORTOLAN_") || NOT_OPTIONS.contains(&name.as_str()) {
                continue;
            }
            let Some(path) = by_name.get(&name) else {
                // An unknown `PORTOLAN_*` variable is only a warning, because orchestrators set variables such as
                // `PORTOLAN_SERVICE_HOST`.
                let nearest = nearest(&name, by_name.keys());
                self.warnings.push(format!(
                    "the variable {name} sets no option; the nearest that does is {nearest}"
                ));
                continue;
            };
            // As in most daemons, an empty variable counts as not set.
            if !text.is_empty() {
                let source = Source::Variable(name);
                let value = read_text(path, &text, &source)?;
                self.set(path, value, source);
            }
        }
        Ok(())
    }

    fn set(&mut self, path: &str, value: Value, source: Source) {
        put(&mut self.table, path, value);
        self.sources.insert(path.to_owned(), source);
    }
}

/// Parses a variable as its option's type. A TOML value, a plain string and a comma-separated list are tried
/// in this order; the first that [`Config`] accepts is taken.
fn read_text(path: &str, text: &str, source: &Source) -> Result<Value, ConfigError> {
    let plain = Value::String(text.to_owned());
    let toml = |text: &str| text.parse::<Value>().ok();
    let list = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    let texts = Value::Array(list.clone().map(Value::from).collect());
    let values = Value::Array(list.filter_map(toml).collect());
    let readings = [toml(text), Some(plain.clone()), Some(texts), Some(values)];
    for reading in readings.into_iter().flatten() {
        if fits(path, reading.clone()).is_ok() {
            return Ok(reading);
        }
    }
    let reason = fits(path, plain).err().unwrap_or_default();
    Err(ConfigError::Value { source_: source.clone(), reason })
}

/// Checks that the option accepts the value. The error says what it expects.
fn fits(path: &str, value: Value) -> Result<(), String> {
    let mut table = Table::new();
    put(&mut table, path, value);
    match table.try_into::<Config>() {
        Ok(_) => Ok(()),
        Err(error) => Err(in_plain_words(error.message())),
    }
}

fn parse(table: Table) -> Result<Config, ConfigError> {
    // This cannot fail, because every layer was checked against `Config` when it was added.
    table.try_into().map_err(|error: toml::de::Error| ConfigError::Value {
        source_: Source::Default,
        reason: in_plain_words(error.message()),
    })
}

/// Every key of a TOML configuration file that is not a section, with its offset in bytes.
fn keys(
    prefix: &str,
    table: &DeTable<'_>,
    known: &BTreeMap<String, Json>,
    into: &mut Vec<(String, usize)>,
) {
    for (key, value) in table {
        let path = join(prefix, key.get_ref());
        match Spanned::get_ref(value) {
            DeValue::Table(section) if !section.is_empty() && !known.contains_key(&path) => {
                keys(&path, section, known, into);
            }
            // A section without keys sets nothing.
            DeValue::Table(section) if section.is_empty() => {}
            _ => into.push((path, key.span().start)),
        }
    }
}

fn join(prefix: &str, key: &str) -> String {
    if prefix.is_empty() { key.to_owned() } else { format!("{prefix}.{key}") }
}

fn put(table: &mut Table, path: &str, value: Value) {
    match path.split_once('.') {
        None => {
            table.insert(path.to_owned(), value);
        }
        Some((section, rest)) => {
            let section =
                table.entry(section.to_owned()).or_insert_with(|| Value::Table(Table::new()));
            if let Value::Table(section) = section {
                put(section, rest, value);
            }
        }
    }
}

fn take(table: &mut Table, path: &str) -> Option<Value> {
    match path.split_once('.') {
        None => table.remove(path),
        Some((section, rest)) => take(table.get_mut(section)?.as_table_mut()?, rest),
    }
}

/// Line and column, both from 1, of an offset in bytes.
fn position(text: &str, offset: usize) -> (usize, usize) {
    let before = text.get(..offset).unwrap_or(text);
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|it| *it != '\n').count() + 1;
    (line, column)
}

/// The known option name that is most similar to `name`, by edit distance. Dotted names are compared both in full and
/// by the part after the last dot.
fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a String>) -> &'a str {
    let last = |path: &str| path.rsplit('.').next().unwrap_or_default().to_owned();
    known
        .min_by_key(|candidate| {
            let whole = strsim::damerau_levenshtein(name, candidate);
            let by_last = strsim::damerau_levenshtein(&last(name), &last(candidate));
            (whole.min(by_last), whole)
        })
        .map_or("", String::as_str)
}

/// The effective configuration as TOML, each option with its source. Secrets are masked.
impl fmt::Display for Loaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = Table::try_from(&self.config).map_err(|_| fmt::Error)?;
        let known = options();
        let split = |path: &'_ String| match path.rsplit_once('.') {
            Some((section, key)) => (section.to_owned(), key.to_owned()),
            None => (String::new(), path.clone()),
        };
        // Options outside of any section come first, and each section is printed once.
        let mut paths: Vec<(String, String)> = known.keys().map(split).collect();
        paths.sort();
        let mut section = String::new();
        for (of, key) in paths {
            let path = join(&of, &key);
            if of != section {
                write!(f, "\n[{of}]\n")?;
                section = of;
            }
            let source = self.sources.get(&path).unwrap_or(&Source::Default);
            match find(&values, &path) {
                Some(value) => writeln!(f, "{key} = {}  # {source}", shown(&key, value))?,
                None => writeln!(f, "# {key}: not set")?,
            }
        }
        Ok(())
    }
}

/// Formats an option's value as TOML. The value is masked if the option's name ends in a word such as `secret` or
/// `password`, or if it contains an invitation to join the group.
fn shown(key: &str, value: &Value) -> String {
    const SECRETS: [&str; 5] = ["secret", "password", "token", "credential", "private_key"];
    let is_invitation = value.to_string().contains(Invitation::PREFIX);
    if is_invitation || SECRETS.iter().any(|word| key.ends_with(word)) {
        return r#""***""#.to_owned();
    }
    value.to_string()
}

fn find<'a>(table: &'a Table, path: &str) -> Option<&'a Value> {
    match path.split_once('.') {
        None => table.get(path),
        Some((section, rest)) => find(table.get(section)?.as_table()?, rest),
    }
}

#[cfg(test)]
mod tests;
