//! Converts the parsed state files to the JSON that the server takes.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value};

use crate::node::{Content, Node};
use crate::secret::{EXPECTED, KEEP, SecretReference};
use crate::shape::Shape;
use crate::{Mistake, StateFiles};

/// Converts the values in state files to the types that the schema expects, and reads the secrets that they refer to.
pub struct Resolver {
    state: Shape,
    /// The field types of each plugin's settings, by plugin name.
    plugins: BTreeMap<String, Shape>,
    reads_secrets: bool,
}

/// The desired state as JSON. It has no `Debug`, because the secrets are in it.
#[derive(Default)]
pub struct Resolved {
    /// The contents of the state files, by section. A secret that was not read is replaced by the word `set`.
    pub state: Map<String, Value>,
    /// The errors: duplicate keys, and secrets that cannot be read.
    pub mistakes: Vec<Mistake>,
    /// Warnings about values that are valid but probably unintended.
    pub warnings: Vec<Mistake>,
}

impl Resolver {
    /// Creates a resolver for files with this JSON Schema. Without `reads_secrets`, no secret is read, and the stored
    /// ones are kept.
    pub fn new(schema: &Value, reads_secrets: bool) -> Self {
        Self { state: Shape::of(schema), plugins: BTreeMap::new(), reads_secrets }
    }

    /// Registers the JSON Schema of a plugin's settings.
    pub fn add_plugin(&mut self, name: String, settings: &Value) {
        self.plugins.insert(name, Shape::of(settings));
    }

    /// Converts the parsed state files to the desired state that the server takes.
    pub fn resolve(&self, files: &StateFiles) -> Resolved {
        let mut pass = Pass { resolver: self, files, path: Vec::new(), out: Resolved::default() };
        let state = pass.map(&files.sections, &self.state);
        Resolved { state, ..pass.out }
    }
}

/// One segment of the path to a value in a state file: a map key or a list index.
enum PathSegment<'a> {
    Key(&'a str),
    Index(usize),
}

struct Pass<'a> {
    resolver: &'a Resolver,
    files: &'a StateFiles,
    path: Vec<PathSegment<'a>>,
    out: Resolved,
}

impl<'a> Pass<'a> {
    fn value(&mut self, node: &'a Node, shape: &'a Shape) -> Value {
        match &node.content {
            // Report an empty secret field as an error instead of deleting the stored secret. The field's value may
            // just be commented out in the file, and a deleted secret cannot be recovered.
            Content::Plain(word) if shape.is_secret && ["", "~"].contains(&word.as_str()) => {
                self.secret(node, shape)
            }
            _ if node.is_null() => Value::Null,
            _ if shape.is_secret => self.secret(node, shape),
            Content::Plain(word) => shape.read(word),
            Content::Typed(value) => value.clone(),
            Content::Map(fields) => self.map(fields, shape).into(),
            Content::List(items) => {
                let items = items.iter().enumerate().map(|(index, item)| {
                    self.path.push(PathSegment::Index(index));
                    let value = self.value(item, shape.item());
                    self.path.pop();
                    value
                });
                items.collect()
            }
        }
    }

    fn map(&mut self, fields: &'a [(String, Node)], shape: &'a Shape) -> Map<String, Value> {
        let resolver = self.resolver;
        let settings = shape.plugin_field.as_ref().and_then(|field| {
            let (_, plugin) = fields.iter().find(|(key, _)| key == field)?;
            resolver.plugins.get(plugin.text()?)
        });
        let mut map = Map::new();
        for (key, node) in fields {
            self.path.push(PathSegment::Key(key));
            if map.contains_key(key) {
                let first = self.files.mistake(&self.path(), "").place();
                self.refuse(node, format!("is defined twice; the first is at {first}"));
            } else {
                let own = settings.filter(|_| key == "settings");
                let value = self.value(node, own.unwrap_or_else(|| shape.field(key)));
                map.insert(key.clone(), value);
            }
            self.path.pop();
        }
        map
    }

    fn secret(&mut self, node: &Node, shape: &Shape) -> Value {
        // Some secret fields, such as URLs, also accept plain text.
        if let Some(text) = node.text().filter(|_| shape.takes_text) {
            if text.contains('?') {
                self.warn(
                    "has a query; if a token is in it, write {env: VARIABLE} or {file: PATH}",
                );
            }
            return text.into();
        }
        let directory = self.files.paths[node.file].parent();
        let read = match SecretReference::parse(node) {
            None => Err(EXPECTED.to_owned()),
            Some(_) if !self.resolver.reads_secrets => Ok(None),
            Some(reference) => reference.read(directory.unwrap_or(Path::new(""))),
        };
        match read {
            Ok(Some(secret)) => {
                if secret.is_padded() {
                    self.warn("begins or ends with white space, which counts as part of it");
                }
                return secret.expose().into();
            }
            Ok(None) => {}
            Err(message) => self.refuse(node, message),
        }
        KEEP.into()
    }

    fn warn(&mut self, message: &str) {
        let warning = self.files.mistake(&self.path(), message);
        self.out.warnings.push(warning);
    }

    fn refuse(&mut self, node: &Node, message: String) {
        let mistake = self.files.mistake_at(node, &self.path(), message);
        self.out.mistakes.push(mistake);
    }

    fn path(&self) -> Vec<String> {
        let steps = self.path.iter().map(|step| match step {
            PathSegment::Key(key) => (*key).to_owned(),
            PathSegment::Index(index) => index.to_string(),
        });
        steps.collect()
    }
}
