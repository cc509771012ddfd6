//! The answer to a successful call.

use std::borrow::Cow;
use std::marker::PhantomData;

use portolan_types::from_json;
use reqwest::header::{ETAG, HeaderMap};
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::{Error, Path, Segment};

use crate::client::error::CallError;

/// The answer to a successful call: an `A`, and the JSON that it is read from.
#[derive(Debug)]
pub struct Reply<A> {
    json: Value,
    tag: Option<String>,
    answer: PhantomData<fn() -> A>,
}

impl Reply<()> {
    pub(crate) fn parse(headers: &HeaderMap, body: &[u8]) -> Result<Self, CallError> {
        let tag = headers.get(ETAG).and_then(|tag| tag.to_str().ok());
        let json = match body {
            [] => Value::Null,
            body => serde_json::from_slice(body)?,
        };
        Ok(Self { json, tag: tag.map(str::to_owned), answer: PhantomData })
    }
}

impl<A> Reply<A> {
    /// The same JSON as the answer of another call.
    pub(crate) fn cast<B>(self) -> Reply<B> {
        Reply { json: self.json, tag: self.tag, answer: PhantomData }
    }

    /// The answer as the server has sent it; null if its body is empty.
    pub fn json(&self) -> &Value {
        &self.json
    }

    /// The document's `ETag`, if it has one.
    pub fn tag(&self) -> Option<&str> {
        self.tag.as_deref()
    }

    /// The same answer with other JSON, such as the same texts made safe for a terminal.
    #[must_use]
    pub fn map(&self, change: impl FnOnce(&Value) -> Value) -> Self {
        let tag = self.tag.clone();
        Self { tag, ..change(&self.json).into() }
    }
}

impl<A> From<Value> for Reply<A> {
    /// An answer without an `ETag`.
    fn from(json: Value) -> Self {
        Self { json, tag: None, answer: PhantomData }
    }
}

impl<A: DeserializeOwned> Reply<A> {
    /// The answer. Fields of a later release are left out, even by types that refuse unknown fields in requests. So
    /// a document that is to be changed and sent back must be taken from [`Self::json`].
    pub fn read(&self) -> Result<A, CallError> {
        read(&self.json)
    }
}

/// Reads an answer or a part of one, as [`Reply::read`] does.
pub fn read<A: DeserializeOwned>(json: &Value) -> Result<A, CallError> {
    let mut known = Cow::Borrowed(json);
    loop {
        match from_json(&known) {
            Ok(answer) => return Ok(answer),
            Err(error) => leave_out_unknown(known.to_mut(), error)?,
        }
    }
}

/// Removes the field that an error calls unknown. Any other error is returned.
fn leave_out_unknown(json: &mut Value, error: Error<serde_json::Error>) -> Result<(), CallError> {
    let text = error.inner().to_string();
    let field = text.split_once("unknown field `").and_then(|(_, rest)| rest.split_once('`'));
    match field.is_some_and(|(field, _)| remove(at(json, error.path(), field), field)) {
        true => Ok(()),
        false => Err(error.into_inner().into()),
    }
}

/// The value in which the unknown `field` was found. serde's path ends early at a flattened struct.
fn at<'a>(json: &'a mut Value, path: &Path, field: &str) -> &'a mut Value {
    let mut segments: Vec<&Segment> = path.iter().collect();
    segments.pop_if(|last| matches!(last, Segment::Map { key } if key == field));
    segments.into_iter().fold(json, |json, segment| match segment {
        Segment::Seq { index } if json.get(index).is_some() => &mut json[index],
        Segment::Map { key } if json.get(key).is_some() => &mut json[key],
        _ => json,
    })
}

/// Removes the first field with this name, from the value itself if it has one. False if there is none.
fn remove(json: &mut Value, field: &str) -> bool {
    match json {
        Value::Object(fields) => {
            fields.remove(field).is_some() || fields.values_mut().any(|it| remove(it, field))
        }
        Value::Array(items) => items.iter_mut().any(|it| remove(it, field)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Check {
        port: u16,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Site {
        check: Check,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct View {
        #[serde(flatten)]
        site: Site,
    }

    fn read<A: DeserializeOwned>(body: &str) -> Result<A, CallError> {
        Reply::parse(&HeaderMap::new(), body.as_bytes())?.cast().read()
    }

    #[test]
    fn fields_of_a_later_release_are_left_out() {
        let body = r#"[{"check":{"port":1,"sni":"a"}}, {"check":{"port":2,"sni":"b","check":3}}]"#;
        let site = |port| Site { check: Check { port } };
        assert_eq!(read::<Vec<Site>>(body).unwrap(), [site(1), site(2)]);
        let flattened = read::<View>(r#"{"check":{"port":1,"sni":"a"}}"#);
        assert_eq!(flattened.unwrap().site, site(1));
    }

    #[test]
    fn an_answer_of_another_shape_is_an_error() {
        for body in ["<html>", "", r#"{"check":{"port":"unknown field `x`"}}"#] {
            assert!(matches!(read::<Site>(body), Err(CallError::Unreadable(_))), "{body}");
        }
    }
}
