//! Parses JSON with line numbers. `serde_json` does not report positions, but it reads byte by byte, so the input
//! stream can count the lines.

use std::cell::Cell;
use std::{fmt, io};

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use crate::node::{Content, MAX_DEPTH, Node, SyntaxError};

pub(crate) fn parse(text: &str, file: usize) -> Result<Node, SyntaxError> {
    let line = Cell::new(1);
    let mut json = serde_json::Deserializer::from_reader(CountedLines {
        rest: text.as_bytes().iter(),
        current: 1,
        line: &line,
    });
    let reader = NodeReader { file, depth: 0, line: &line };
    let node = reader.deserialize(&mut json);
    let node = node.and_then(|node| json.end().map(|()| node));
    node.map_err(|error| {
        let text = error.to_string();
        let reason = text.split(" at line ").next().unwrap_or_default();
        let message = format!("this is not JSON: {reason} (column {})", error.column());
        SyntaxError::new(error.line().max(1), message)
    })
}

struct CountedLines<'a> {
    rest: std::slice::Iter<'a, u8>,
    current: usize,
    /// The line number of the last byte read that was not white space. White space is excluded because the parser reads
    /// one byte past a number, and that byte may be a line feed.
    line: &'a Cell<usize>,
}

impl io::Read for CountedLines<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(slot) = buffer.first_mut() else {
            return Ok(0);
        };
        let Some(&byte) = self.rest.next() else {
            return Ok(0);
        };
        match byte {
            b'\n' => self.current += 1,
            b' ' | b'\t' => {}
            _ => self.line.set(self.current),
        }
        *slot = byte;
        Ok(1)
    }
}

#[derive(Clone, Copy)]
struct NodeReader<'a> {
    file: usize,
    depth: usize,
    line: &'a Cell<usize>,
}

impl NodeReader<'_> {
    fn scalar<E>(self, value: impl Into<Value>) -> Result<Node, E> {
        Ok(self.node(self.line.get(), Content::Typed(value.into())))
    }

    fn node(self, line: usize, content: Content) -> Node {
        Node { file: self.file, line, content }
    }

    fn deeper(self) -> Self {
        let depth = self.depth + 1;
        Self { depth, ..self }
    }
}

impl<'de> DeserializeSeed<'de> for NodeReader<'_> {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Node, D::Error> {
        if self.depth > MAX_DEPTH {
            return Err(Error::custom(SyntaxError::too_deep(0).message));
        }
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for NodeReader<'_> {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: Error>(self) -> Result<Node, E> {
        self.scalar(Value::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Node, E> {
        self.scalar(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Node, A::Error> {
        let (line, mut items) = (self.line.get(), Vec::new());
        while let Some(item) = list.next_element_seed(self.deeper())? {
            items.push(item);
        }
        Ok(self.node(line, Content::List(items)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let (line, mut fields) = (self.line.get(), Vec::new());
        while let Some(key) = map.next_key::<String>()? {
            let line = self.line.get();
            let value = map.next_value_seed(self.deeper())?;
            fields.push((key, Node { line, ..value }));
        }
        Ok(self.node(line, Content::Map(fields)))
    }
}
