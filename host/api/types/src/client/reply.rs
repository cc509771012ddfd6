//! The answer to a successful call.

use std::borrow::Cow;
use std::marker::PhantomData;

use portolan_types::from_json;
use reqwest::header::{ETAG, HeaderMap};
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::{Error, Segment};

use crate::client::error::CallError;

/// The answer to a successful call: an `A`, and the JSON that it is read from.
#[derive(Debug)]
pub struct Reply<A> {
    json: Value,
    tag: Option<String>,
    warning: Option<String>,
    answer: PhantomData<fn() -> A>,
}

impl Reply<()> {
    pub(crate) fn parse(headers: &HeaderMap, body: &[u8]) -> Result<Self, CallError> {
        let tag = headers.get(ETAG).and_then(|tag| tag.to_str().ok());
        let json = match body {
            [] => Value::Null,
            body => serde_json::from_slice(body)?,
        };
        let warning =
            headers.get(http::header::WARNING).and_then(|it| it.as_bytes().strip_prefix(b"299 - "));
        let warning = warning.and_then(|text| serde_json::from_slice(text).ok());
        Ok(Self { json, tag: tag.map(str::to_owned), warning, answer: PhantomData })
    }
}

impl<A> Reply<A> {
    /// Changes the type that the JSON is read as.
    pub(crate) fn cast<B>(self) -> Reply<B> {
        Reply { json: self.json, tag: self.tag, warning: self.warning, answer: PhantomData }
    }

    /// The answer as the server has sent it; null if its body is empty.
    pub fn json(&self) -> &Value {
        &self.json
    }

    /// The document's `ETag`, if it has one.
    pub fn tag(&self) -> Option<&str> {
        self.tag.as_deref()
    }

    /// The server's warning about why a stored change cannot work yet, if any.
    pub fn warning(&self) -> Option<&str> {
        self.warning.as_deref()
    }

    /// A copy of the reply with transformed JSON, for example with its texts escaped for a terminal.
    #[must_use]
    pub fn map(&self, change: impl FnOnce(&Value) -> Value) -> Self {
        let tag = self.tag.clone();
        Self { tag, ..change(&self.json).into() }
    }
}

impl<A> From<Value> for Reply<A> {
    /// Wraps JSON as a reply without an `ETag`.
    fn from(json: Value) -> Self {
        Self { json, tag: None, warning: None, answer: PhantomData }
    }
}

impl<A: DeserializeOwned> Reply<A> {
    /// Deserializes the response. Fields from a later release are dropped, even for types that refuse unknown fields.
    /// To edit a document and send it back without losing such fields, take it from [`Self::json`] instead.
    pub fn read(&self) -> Result<A, CallError> {
        read(&self.json)
    }
}

/// Deserializes the JSON of an API response, or a part of it, and skips unknown fields as [`Reply::read`] does.
pub fn read<A: DeserializeOwned>(json: &Value) -> Result<A, CallError> {
    let mut known = Cow::Borrowed(json);
    loop {
        match from_json(&known) {
            Ok(answer) => return Ok(answer),
            Err(error) => leave_out_unknown(known.to_mut(), error)?,
        }
    }
}

/// If `error` is about an unknown field, removes that field from `json`. Any other error is returned.
fn leave_out_unknown(json: &mut Value, error: Error<serde_json::Error>) -> Result<(), CallError> {
    let text = error.inner().to_string();
    let field = text.split_once("unknown field `").and_then(|(_, rest)| rest.split_once('`'));
    let is_removed = field.is_some_and(|(field, _)| {
        let mut path: Vec<&Segment> = error.path().iter().collect();
        path.pop_if(|last| matches!(last, Segment::Map { key } if key == field));
        remove_at(json, &path, field)
    });
    match is_removed {
        true => Ok(()),
        false => Err(error.into_inner().into()),
    }
}

/// Removes from `json` a `field` that serde rejected as unknown. `path` is the location that serde reported; with
/// `#[serde(flatten)]` it may point only to an ancestor of the field. If the path crosses an array, the field is also
/// removed from later items of the same shape, to avoid parsing again for each item.
fn remove_at(json: &mut Value, path: &[&Segment], field: &str) -> bool {
    match (path, json) {
        ([], json) => remove(json, field),
        ([Segment::Seq { index }, rest @ ..], Value::Array(items)) if *index < items.len() => {
            let first = items[*index].clone();
            let alike = items[*index..].iter_mut().filter(|it| have_one_shape(it, &first));
            alike.fold(false, |any, it| remove_at(it, rest, field) | any)
        }
        ([Segment::Map { key }, rest @ ..], json) if json.get(key).is_some() => {
            remove_at(&mut json[key], rest, field)
        }
        ([_, rest @ ..], json) => remove_at(json, rest, field),
    }
}

/// Whether two JSON values have the same fields at every level, and the same values in the fields that name an enum
/// variant (`type` and `kind`).
fn have_one_shape(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            let is_alike = |(key, it): (&String, &Value)| match other.get(key) {
                Some(its) if key == "type" || key == "kind" => it == its,
                its => its.is_some_and(|its| have_one_shape(it, its)),
            };
            one.len() == other.len() && one.iter().all(is_alike)
        }
        _ => one.is_object() == other.is_object(),
    }
}

/// Removes the first field with this name, searching the value itself and then its children. Returns false if there is
/// none.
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
    fn an_unknown_field_is_removed_from_all_list_items_of_the_same_shape() {
        let item = |kind| serde_json::json!({"check": {"port": 1, "type": kind}});
        let mut json = Value::from_iter(["a", "b", "a"].map(item));
        let error = from_json::<Vec<Site>>(&json).unwrap_err();
        leave_out_unknown(&mut json, error).unwrap();
        assert_eq!([0, 1, 2].map(|it| json[it]["check"]["type"].as_str()), [None, Some("b"), None]);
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
