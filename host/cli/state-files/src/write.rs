//! A desired state as the text of a file. The same state always gives the same bytes.

use std::collections::HashMap;
use std::fmt::{self, Write as _};

use serde_json::{Map, Value};
use xxhash_rust::xxh3::xxh3_64;

use crate::StateFormat;
use crate::secret::SecretReference;
use crate::shape::Shape;

/// Keys that come first in YAML, in this order. The others follow alphabetically.
const FIRST: [&str; 16] = [
    "plugins",
    "line_sources",
    "providers",
    "sites",
    "services",
    "plugin",
    "zones",
    "zone",
    "record",
    "name",
    "type",
    "line",
    "set_id",
    "ttl",
    "values",
    "scope",
];

/// The maximum length, in bytes, at which a map or a list of scalars is written on one line.
const SHORT: usize = 100;

/// Formats the desired state that the API has exported as the text of a state file. Each secret is written as a
/// reference to a variable.
///
/// # Errors
/// If the format is TOML and a plugin's settings have a value that TOML cannot represent.
pub fn write(
    state: Map<String, Value>,
    schema: &Value,
    format: StateFormat,
) -> Result<String, toml::ser::Error> {
    let mut state = Value::Object(state);
    refer_to_secrets(&mut state, &Shape::of(schema));
    Ok(match format {
        StateFormat::Json => format!("{state:#}\n"),
        StateFormat::Toml => toml::to_string(&state)?,
        StateFormat::Yaml => {
            let mut text = String::new();
            for (key, value) in state.as_object().map(ordered).unwrap_or_default() {
                field(&mut text, key, value, 0);
            }
            text
        }
    })
}

/// Replaces each secret with a reference to a variable: `providers.main.credentials.api-key` gets
/// `PROVIDER_MAIN_API_KEY`. If several secrets would get the same name, each also gets a hash of its path, so that none
/// takes another's value.
fn refer_to_secrets(state: &mut Value, shape: &Shape) {
    let variable = |path: &str| {
        let name = path.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        name.to_ascii_uppercase()
    };
    let mut secrets = Vec::new();
    find_secrets(state, shape, String::new(), &mut secrets);
    let mut uses: HashMap<String, usize> = HashMap::new();
    for (path, _) in &secrets {
        *uses.entry(variable(path)).or_default() += 1;
    }
    for (path, place) in secrets {
        let mut name = variable(&path);
        if uses[&name] > 1 {
            name.push_str(&format!("_{:08X}", xxh3_64(path.as_bytes()) >> 32));
        }
        *place = SecretReference::exported(&name);
    }
}

fn find_secrets<'a>(
    value: &'a mut Value,
    shape: &Shape,
    path: String,
    found: &mut Vec<(String, &'a mut Value)>,
) {
    if shape.is_secret {
        return found.push((path, value));
    }
    for (key, inner) in value.as_object_mut().into_iter().flatten() {
        let path = match (path.as_str(), key.as_str()) {
            ("", section) => section.trim_end_matches('s').to_owned(),
            (path, "credentials") if path.contains('/') => path.to_owned(),
            (path, key) => format!("{path}/{key}"),
        };
        find_secrets(inner, shape.field(key), path, found);
    }
}

fn ordered(fields: &Map<String, Value>) -> Vec<(&String, &Value)> {
    let mut fields = Vec::from_iter(fields);
    let rank = |key: &str| FIRST.iter().position(|it| *it == key);
    fields.sort_by_key(|(key, _)| rank(key).unwrap_or(FIRST.len()));
    fields
}

/// Writes a field of a map in YAML. Each item of a long list has one line, so that a record set is one line of a diff.
fn field(out: &mut String, key: &str, value: &Value, depth: usize) {
    let indent = "  ".repeat(depth);
    out.push_str(&format!("{indent}{}:", Text(key)));
    let is_flat = match value {
        Value::Object(fields) => fields.is_empty() || fields.contains_key("env") && depth > 1,
        Value::Array(items) => !items.iter().any(Value::is_object),
        _ => true,
    };
    let flat = is_flat.then(|| Flow(value).to_string());
    match (flat.filter(|it| it.len() <= SHORT), value) {
        (None, Value::Object(fields)) => {
            out.push('\n');
            for (key, value) in ordered(fields) {
                field(out, key, value, depth + 1);
            }
        }
        (None, Value::Array(items)) => {
            out.push('\n');
            for item in items {
                out.push_str(&format!("{indent}  - {}\n", Flow(item)));
            }
        }
        (None, Value::String(text)) if is_pem(text) => {
            out.push_str(" |\n");
            for line in text.lines() {
                out.push_str(&format!("{indent}  {line}\n"));
            }
        }
        _ => out.push_str(&format!(" {}\n", Flow(value))),
    }
}

/// Whether a text is PEM that survives being written as a YAML literal block.
fn is_pem(text: &str) -> bool {
    let is_plain = text.bytes().all(|it| matches!(it, b' '..=b'~' | b'\n'));
    is_plain && text.starts_with("-----BEGIN ") && text.ends_with("-----\n")
}

/// Formats a value in YAML's flow style, on a single line.
struct Flow<'a>(&'a Value);

impl fmt::Display for Flow<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |index: usize| if index > 0 { ", " } else { "" };
        match self.0 {
            Value::String(text) => Text(text).fmt(f),
            Value::Array(items) => {
                f.write_char('[')?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{}", comma(index), Flow(item))?;
                }
                f.write_char(']')
            }
            Value::Object(fields) => {
                f.write_char('{')?;
                for (index, (key, value)) in ordered(fields).into_iter().enumerate() {
                    write!(f, "{}{}: {}", comma(index), Text(key), Flow(value))?;
                }
                f.write_char('}')
            }
            scalar => scalar.fmt(f),
        }
    }
}

/// A string in YAML. It is quoted unless parsers of both YAML 1.1 and 1.2 read it as a string without quotes.
struct Text<'a>(&'a str);

impl Text<'_> {
    fn is_plain(&self) -> bool {
        const WORDS: [&str; 9] = ["true", "false", "yes", "no", "on", "off", "y", "n", "null"];
        let text = self.0;
        let is_word = text.starts_with(|it: char| it.is_alphabetic())
            && !WORDS.iter().any(|it| it.eq_ignore_ascii_case(text));
        let is_name = text.starts_with('_') && text.contains(char::is_alphabetic);
        let is_safe = |it: char| it.is_alphanumeric() || "-_./".contains(it);
        (is_word || is_name || text.parse::<std::net::Ipv4Addr>().is_ok())
            && text.chars().all(is_safe)
    }
}

impl fmt::Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.0;
        // Escape control characters, line separators, characters that reorder text, and noncharacters.
        let needs_escape = |it: char| {
            it.is_control()
                || matches!(it, '\u{2028}'..='\u{202e}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
        };
        if self.is_plain() {
            return f.write_str(text);
        }
        if text.contains(['"', '\\']) && !text.contains(needs_escape) {
            return write!(f, "'{}'", text.replace('\'', "''"));
        }
        f.write_char('"')?;
        for character in text.chars() {
            match character {
                '"' | '\\' => write!(f, "\\{character}")?,
                _ if needs_escape(character) => write!(f, "\\u{:04x}", u32::from(character))?,
                _ => f.write_char(character)?,
            }
        }
        f.write_char('"')
    }
}
