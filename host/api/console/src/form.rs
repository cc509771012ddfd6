//! Turns an HTML form into a request to the API. The names of the fields say where their values go.
//!
//! | Field | Meaning |
//! |---|---|
//! | `request` | method and path, with placeholders: `PUT /api/v1/dns/sites/{code}` |
//! | `path:code` | the value of a placeholder; without the field, the page's query has it |
//! | `query:force`, `header:if-match` | a parameter, a header |
//! | `body`, `file` | the whole body, as text or as bytes; `{file}` is the file's name |
//! | `text:a/b` and others | a member of a JSON body: see [`document`] |
//! | `required:NAME` | the field `NAME` must be filled in |
//! | `secret:NAME` | the field `NAME` is a password: see [`secrets`] |
//! | `case`, `end-of-case` | the fields between them count only for some options: `[SELECT, STORED_OPTION, OPTION…]` |
//!
//! Empty form fields are left out of the API request, except for `body`. Forging a form gains nothing, because its
//! sender could call the API directly with the same rights.

mod document;
mod draft;
mod grants;
mod places;
mod read;
mod secrets;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use http::{HeaderValue, header};
use portolan_types::text::{MAX_FIELD_BYTES, tree_bytes};
use portolan_types::{Message, message};
use serde_json::Value;
use tokio::sync::SemaphorePermit;

pub(crate) use self::draft::{Draft, register};
pub(crate) use self::places::Places;
pub(crate) use self::read::SMALL;
use crate::failure::Failure;
use crate::url;
use crate::visitor::Visitor;

/// The maximum number of fields in a form. It is enough for a record set with a thousand values.
const MOST_FIELDS: usize = 8192;
/// The maximum length of a field's name, in bytes.
const LONGEST_NAME: usize = 512;
/// The maximum nesting depth in a console form. It applies to the JSON built from the form, and to conditional groups
/// of fields (`Case`). No real form is this deep. The limit prevents a stack overflow, because writing and dropping
/// JSON is recursive.
const DEEPEST: usize = 12;

/// The request headers that a form may set. None of them affects authentication or authorization.
const HEADERS: [&str; 5] =
    ["content-type", "if-match", "if-none-match", "last-event-id", "portolan-signature"];

#[derive(Default)]
pub(crate) struct Form {
    /// The names and values as they were sent.
    pairs: Vec<(String, String)>,
    /// The value of each field, by name. The values of fields with the same name are joined by spaces.
    values: BTreeMap<String, String>,
    /// The form's fields in page order, each name once.
    inputs: Vec<Input>,
    cases: Vec<Case>,
    upload: Option<Upload>,
    _room: Option<SemaphorePermit<'static>>,
}

struct Input {
    name: String,
    /// The index of the innermost conditional group of fields (`Case`) that contains this field.
    case: Option<usize>,
}

/// A conditional group of form fields: they are used only if a `<select>` has one of certain options chosen.
struct Case {
    select: String,
    is_chosen: bool,
    /// Whether this group of form fields was active before the edit. A `<select>` turns the group on or off. The value
    /// of that `<select>` in the stored document decides this flag.
    was_chosen: bool,
    /// The index of the enclosing group, if this conditional group of form fields is nested in another.
    within: Option<usize>,
}

struct Upload {
    name: String,
    bytes: Bytes,
}

impl Input {
    /// Splits the field's name, `KIND:PATH`, into kind and path. A name without a colon has an empty kind.
    fn parts(&self) -> (&str, &str) {
        self.name.split_once(':').unwrap_or(("", &self.name))
    }
}

impl Form {
    fn new(pairs: Vec<(String, String)>) -> Result<Self, Failure> {
        let wrong = || {
            Failure::field(
                "form",
                message!("console-fields-not-those-page", "its fields are not those of a page"),
            )
        };
        let mut form = Self::default();
        let mut open = Vec::new();
        for (name, value) in &pairs {
            let is_deep = open.len() > DEEPEST || name.matches('/').count() >= DEEPEST;
            if is_deep || name.len() > LONGEST_NAME {
                return Err(wrong());
            }
            let within = open.last().copied();
            match name.as_str() {
                "case" => {
                    let words: Vec<String> = serde_json::from_str(value).map_err(|_| wrong())?;
                    let [select, stored, options @ ..] = words.as_slice() else {
                        return Err(wrong());
                    };
                    open.push(form.cases.len());
                    form.cases.push(Case {
                        select: select.clone(),
                        is_chosen: options.iter().any(|option| option == form.text(select)),
                        was_chosen: options.contains(stored),
                        within,
                    });
                }
                "end-of-case" => {
                    open.pop();
                }
                _ => form.add(name, value, within),
            }
        }
        form.pairs = pairs;
        form.check_weight()?;
        Ok(form)
    }

    /// Refuses fields that would take much memory once they are read as JSON or as lists.
    fn check_weight(&self) -> Result<(), Failure> {
        let weights = self.inputs.iter().map(|input| {
            let text = self.text(&input.name);
            match input.parts().0 {
                "text" | "body" => 0,
                "list" | "numbers" | "rows" => {
                    size_of::<Value>() * text.split([',', ' ', '\t', '\n']).count()
                }
                _ => tree_bytes(text.as_bytes()),
            }
        });
        match weights.sum::<usize>() <= MAX_FIELD_BYTES {
            true => Ok(()),
            false => {
                Err(Failure::field("form", message!("console-too-many-values", "too many values")))
            }
        }
    }

    fn add(&mut self, name: &str, value: &str, case: Option<usize>) {
        if !self.has(name) {
            let name = name.to_owned();
            self.inputs.push(Input { name, case });
        }
        let joined = self.values.entry(name.to_owned()).or_default();
        if !joined.is_empty() && !value.is_empty() {
            joined.push(' ');
        }
        joined.push_str(value);
    }

    /// Whether the form has this field, even an empty one.
    fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Whether the form has a field whose name is `kind` and `name` joined by a colon, such as `secret:password`.
    fn is(&self, kind: &str, name: &str) -> bool {
        self.has(&format!("{kind}:{name}"))
    }

    fn text(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    /// The value of a field, or `None` if the field is missing or empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|value| !value.is_empty())
    }

    /// The conditional groups of fields (`Case`) that contain this form field, innermost first. Such a group applies
    /// only if the user has chosen it.
    fn cases_of(&self, input: &Input) -> impl Iterator<Item = &Case> {
        let case = |index: Option<usize>| self.cases.get(index?);
        std::iter::successors(case(input.case), move |inner| case(inner.within))
    }

    fn counts(&self, input: &Input) -> bool {
        self.cases_of(input).all(|case| case.is_chosen)
    }

    /// The path and value of each non-empty field whose name starts with `kind:`. Skips fields that the chosen option
    /// of a `<select>` disables.
    pub(crate) fn filled(&self, kind: &str) -> Vec<(&str, &str)> {
        let inputs = self.inputs.iter();
        let inputs = inputs.filter(|input| input.parts().0 == kind && self.counts(input));
        let filled = inputs.filter_map(|input| Some((input.parts().1, self.get(&input.name)?)));
        filled.collect()
    }

    pub(crate) fn placeholder(&self, visitor: &Visitor, name: &str) -> String {
        match (self.get(&format!("path:{name}")), &self.upload) {
            (Some(value), _) => value.to_owned(),
            (None, Some(upload)) if name == "file" => upload.name.clone(),
            (None, _) => visitor.parameter(name),
        }
    }

    /// The stored JSON document that the form edits, as it was when the page was rendered.
    fn original(&self) -> Option<Value> {
        serde_json::from_str(self.get("original")?).ok()
    }

    /// Whether the form edits a stored document and would save it unchanged.
    pub(crate) fn changes_nothing(&self, document: &Value) -> bool {
        self.get("header:if-match").is_some()
            && self.filled("path").is_empty()
            && self.filled("query").is_empty()
            && self.original().as_ref() == Some(document)
    }

    /// Builds the API request for a submitted form. The method and path come from its `preview` field, or else from its
    /// `request` field. The body is the JSON value `document`, unless the form has an uploaded file or a `body` field.
    pub(crate) fn request(&self, visitor: &Visitor, document: &Value) -> Result<Request, Failure> {
        let wrong = || {
            Failure::field(
                "request",
                message!("console-expected-method-path", "expected a method and a path"),
            )
        };
        let line = self.get("preview").or(self.get("request"));
        let (method, path) = line
            .and_then(|line| line.split_once(' '))
            .filter(|(_, path)| path.starts_with('/'))
            .ok_or_else(wrong)?;
        let mut path = url::fill(path, |name| self.placeholder(visitor, name));
        for (name, value) in self.filled("query") {
            path = url::with(&path, name, value);
        }
        let mut request = visitor.request(method.parse().map_err(|_| wrong())?, &path)?;
        if let Some((media_type, body)) = self.body(document) {
            let media_type = HeaderValue::from_static(media_type);
            request.headers_mut().insert(header::CONTENT_TYPE, media_type);
            *request.body_mut() = body;
        }
        for name in HEADERS {
            if let Some(value) = self.get(&format!("header:{name}")) {
                let value = value
                    .parse()
                    .map_err(|error| Failure::field(name, Message::verbatim(error)))?;
                request.headers_mut().insert(name, value);
            }
        }
        Ok(request)
    }

    /// The media type and the body of the form's API request.
    fn body(&self, document: &Value) -> Option<(&'static str, Body)> {
        const JSON: &str = "application/json";
        match (&self.upload, self.values.get("body")) {
            (Some(upload), _) => Some(("application/octet-stream", upload.bytes.clone().into())),
            (None, Some(text)) => Some((JSON, text.clone().into())),
            (None, None) => (!document.is_null()).then(|| (JSON, document.to_string().into())),
        }
    }
}

/// Builds the JSON document of a form with these fields. If the form is invalid, returns the field at which the error
/// is shown.
#[cfg(feature = "fuzzing")]
pub fn document_of(pairs: Vec<(String, String)>) -> Result<Value, Option<String>> {
    let (form, mut places) = (Form::new(pairs).or(Err(None))?, Places::default());
    let document = form.document(&mut places);
    document.map_err(|failure| places.field_of(&form, &failure).map(str::to_owned))
}
