//! YAML, from the events of its parser. Aliases and merge keys are resolved here.

use std::collections::{HashMap, HashSet};

use granit_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::Value;

use crate::node::{Content, MAX_DEPTH, Node, SyntaxError};

/// The most bytes that anchors and aliases may copy in one file, so that a few lines cannot fill the memory.
const MAX_COPIED_BYTES: usize = 64 << 20;

pub(crate) fn parse(text: &str, file: usize) -> Result<Vec<Node>, SyntaxError> {
    let mut reader = Reader {
        text,
        file,
        events: Parser::new_from_str(text),
        anchors: HashMap::new(),
        copied_bytes: 0,
    };
    let mut documents = Vec::new();
    while let Some(document) = reader.next_node(0)? {
        documents.push(document);
    }
    Ok(documents)
}

struct Reader<'a> {
    text: &'a str,
    file: usize,
    events: Parser<'a, StrInput<'a>>,
    anchors: HashMap<usize, (Node, Size)>,
    copied_bytes: usize,
}

#[derive(Clone, Copy)]
struct Size {
    bytes: usize,
    depth: usize,
}

impl Size {
    fn of(node: &Node) -> Self {
        let leaf = |bytes: usize| Self { bytes: size_of::<Node>() + bytes, depth: 0 };
        let with = |size: Self, key: &str, child: &Node| {
            let child = Self::of(child);
            Self {
                bytes: size.bytes + key.len() + child.bytes,
                depth: size.depth.max(child.depth + 1),
            }
        };
        match &node.content {
            Content::List(items) => items.iter().fold(leaf(0), |size, it| with(size, "", it)),
            Content::Map(fields) => {
                fields.iter().fold(leaf(0), |size, (key, it)| with(size, key, it))
            }
            Content::Plain(_) | Content::Typed(_) => leaf(node.text().map_or(0, str::len)),
        }
    }
}

impl Reader<'_> {
    /// Parses the next value. None at the end of the enclosing list, map or stream.
    fn next_node(&mut self, depth: usize) -> Result<Option<Node>, SyntaxError> {
        while let Some(next) = self.events.next() {
            let (event, span) = next.map_err(|it| self.explain(it.marker().line(), &it.info()))?;
            let line = span.start.line();
            if depth > MAX_DEPTH {
                return Err(SyntaxError::too_deep(line));
            }
            if event.tag().is_some_and(|tag| !tag.is_yaml_core_schema()) {
                let message =
                    "tags are not read; a text that begins with `!` needs quotation marks";
                return Err(SyntaxError::new(line, message));
            }
            let is_text = event.tag().is_some_and(|it| it.is_yaml_core_schema_tag("str"));
            let anchor = event.anchor_id();
            let content = match event {
                Event::Scalar { value, style: ScalarStyle::Plain { .. }, .. } if !is_text => {
                    Content::Plain(value.into_owned())
                }
                Event::Scalar { value, .. } => Content::Typed(Value::String(value.into_owned())),
                Event::SequenceStart { .. } => self.list(depth + 1)?,
                Event::MappingStart { .. } => self.map(depth + 1)?,
                Event::Alias { anchor_id, .. } => self.alias(anchor_id, depth, line)?,
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } => return Ok(None),
                _ => continue,
            };
            let file = self.file;
            let node = Node { file, line, content };
            if let Some(anchor) = anchor {
                let size = Size::of(&node);
                self.charge(size, line)?;
                self.anchors.insert(anchor, (node.clone(), size));
            }
            return Ok(Some(node));
        }
        Ok(None)
    }

    fn list(&mut self, depth: usize) -> Result<Content, SyntaxError> {
        let mut items = Vec::new();
        while let Some(item) = self.next_node(depth)? {
            items.push(item);
        }
        Ok(Content::List(items))
    }

    fn map(&mut self, depth: usize) -> Result<Content, SyntaxError> {
        let (mut fields, mut merged) = (Vec::new(), Vec::new());
        while let Some(Node { line, content, .. }) = self.next_node(depth)? {
            let Some(value) = self.next_node(depth)? else {
                break;
            };
            match content {
                Content::Plain(key) if key == "<<" => match value.content {
                    Content::List(maps) => merged.extend(maps),
                    _ => merged.push(value),
                },
                Content::Plain(key) | Content::Typed(Value::String(key)) => {
                    fields.push((key, Node { line, ..value }));
                }
                _ => {
                    let message =
                        "a key is a list or a map; a text with `{` or `[` needs quotation marks";
                    return Err(SyntaxError::new(line, message));
                }
            }
        }
        // The map's own fields win over merged ones, and the first merged map over later ones.
        for other in merged {
            let Content::Map(mut others) = other.content else {
                let message = "`<<` takes a map, or a list of maps";
                return Err(SyntaxError::new(other.line, message));
            };
            let taken: HashSet<&String> = fields.iter().map(|(key, _)| key).collect();
            others.retain(|(key, _)| !taken.contains(key));
            fields.extend(others);
        }
        Ok(Content::Map(fields))
    }

    fn alias(&mut self, anchor: usize, depth: usize, line: usize) -> Result<Content, SyntaxError> {
        let Some(&(_, size)) = self.anchors.get(&anchor) else {
            return Err(SyntaxError::new(line, "the alias is within its own anchor"));
        };
        if depth + size.depth > MAX_DEPTH {
            return Err(SyntaxError::too_deep(line));
        }
        self.charge(size, line)?;
        Ok(self.anchors[&anchor].0.content.clone())
    }

    fn charge(&mut self, size: Size, line: usize) -> Result<(), SyntaxError> {
        self.copied_bytes += size.bytes;
        if self.copied_bytes > MAX_COPIED_BYTES {
            let limit = MAX_COPIED_BYTES >> 20;
            let message = format!("anchors and aliases copy more than {limit} MiB");
            return Err(SyntaxError::new(line, message));
        }
        Ok(())
    }

    /// Builds a syntax error from the parser's message, with a hint if the line has an unquoted `@` or `*`, the usual
    /// mistake with DNS names.
    fn explain(&self, line: usize, error: &str) -> SyntaxError {
        let text = self.text.lines().nth(line.saturating_sub(1));
        let has_bare_name = [" @", " *.", " *,", " *}", ": *\n"]
            .iter()
            .any(|it| format!("{}\n", text.unwrap_or_default()).contains(it));
        let hint = match has_bare_name {
            true => "; a name that begins with `@` or `*` needs quotation marks",
            false => "",
        };
        SyntaxError::new(line, format!("this is not YAML: {error}{hint}"))
    }
}
