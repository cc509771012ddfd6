//! TOML, whose parser gives each value its range of bytes.

use serde_json::Value;
use toml::de::{DeTable, DeValue};

use crate::node::{Content, MAX_DEPTH, Node, SyntaxError};

pub(crate) fn parse(text: &str, file: usize) -> Result<Node, SyntaxError> {
    let line_ends = text.match_indices('\n').map(|(at, _)| at).collect();
    let reader = Reader { file, line_ends };
    let table = DeTable::parse(text).map_err(|error| {
        let line = reader.line(error.span().map_or(0, |span| span.start));
        SyntaxError::new(line, format!("this is not TOML: {}", error.message()))
    })?;
    reader.node(DeValue::Table(table.into_inner()), 0, 0)
}

struct Reader {
    file: usize,
    line_ends: Vec<usize>,
}

impl Reader {
    fn line(&self, offset: usize) -> usize {
        1 + self.line_ends.partition_point(|end| *end < offset)
    }

    fn node(&self, value: DeValue<'_>, offset: usize, depth: usize) -> Result<Node, SyntaxError> {
        let line = self.line(offset);
        if depth > MAX_DEPTH {
            return Err(SyntaxError::too_deep(line));
        }
        let number = |value: Option<Value>| {
            let value = value.filter(Value::is_number).map(Content::Typed);
            value.ok_or_else(|| SyntaxError::new(line, "the number is out of range"))
        };
        let content = match value {
            DeValue::String(text) => Content::Typed(text.into_owned().into()),
            DeValue::Boolean(value) => Content::Typed(value.into()),
            DeValue::Datetime(time) => Content::Typed(time.to_string().into()),
            DeValue::Float(it) => number(it.as_str().parse::<f64>().ok().map(Value::from))?,
            DeValue::Integer(it) => {
                let whole = i64::from_str_radix(it.as_str(), it.radix());
                number(whole.ok().map(Value::from))?
            }
            DeValue::Array(items) => {
                let items = items.into_iter().map(|item| {
                    let offset = item.span().start;
                    self.node(item.into_inner(), offset, depth + 1)
                });
                Content::List(items.collect::<Result<_, _>>()?)
            }
            DeValue::Table(table) => {
                let fields = table.into_iter().map(|(key, value)| {
                    let node = self.node(value.into_inner(), key.span().start, depth + 1)?;
                    Ok((key.into_inner().into_owned(), node))
                });
                Content::Map(fields.collect::<Result<_, SyntaxError>>()?)
            }
        };
        Ok(Node { file: self.file, line, content })
    }
}
