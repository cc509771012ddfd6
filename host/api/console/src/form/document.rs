//! Makes the JSON body from the fields of a form. Pure.
//!
//! | Field | The member `b` of the member `a` |
//! |---|---|
//! | `text:a/b`, `number:a/b`, `json:a/b` | is a string, a natural number, any JSON |
//! | `list:a/b`, `rows:a/b` | is an array of words, or of lines |
//! | `numbers:a/b` | is an array of natural numbers |
//! | `duration:a/b` | is the milliseconds of a text such as `1h 30m` |
//! | `fixed:a/b` | is JSON that the page has in a hidden field |
//! | `object:a/b` | is an object, even if it has no members |
//! | `clear:a/b` | is removed, if the field is not empty |
//! | `pick:a/b` | is what the cases of this select are about |
//! | `array:a/b` | has an item for each row. The value names the member without which a row is blank |
//! | `map:a/b` | has a member for each row, from the row's `key` and `value` |
//! | `item:a/b/0` | has this row, which was made from the JSON in the field. Its fields are below `a/b/0` |
//!
//! A form carries its starting JSON in the field `base` or `original`. The other fields add to `base`, or edit
//! `original`. An edit of `original`, or of a row of an array or map, can remove a JSON property. That happens if the
//! property's field is empty, or if a `<select>` has just disabled it. Properties that have no form field are kept.

use std::collections::BTreeMap;

use portolan_types::{Message, message};
use serde_json::{Map, Value, json};

use super::read::LARGEST_FILE;
use super::{Form, Input, LONGEST_NAME, Places};
use crate::failure::Failure;

/// The kinds of form fields that the user types into. Each such field sets one property of the JSON request body.
const TYPED: [&str; 7] = ["text", "number", "numbers", "duration", "list", "rows", "json"];
/// The kinds of hidden form fields that set a property of the JSON request body to a fixed value, or declare it as an
/// object, array or map.
const STRUCTURAL: [&str; 4] = ["fixed", "object", "array", "map"];
/// The kinds of visible form fields that are not copied into the JSON request body, such as those for the URL's path
/// and query.
const OTHERS: [&str; 3] = ["pick", "path", "query"];
fn required() -> Message {
    message!("console-is-empty-fill-it-in", "is empty; fill it in")
}

struct Builder<'a> {
    form: &'a Form,
    places: &'a mut Places,
    /// The form's fields, keyed by the path of their row (the fields of one array item or map entry). The key is empty
    /// for fields outside of rows.
    inputs: BTreeMap<&'a str, Vec<&'a Input>>,
    /// The paths of the form's rows (one row for each array item or map entry), keyed by the path of their array or
    /// map.
    rows: BTreeMap<&'a str, Vec<&'a str>>,
}

/// A part of the form that becomes one JSON value: either one row (the fields of an array item or map entry), or all
/// fields outside of rows.
#[derive(Default)]
struct Part<'a> {
    /// The common prefix of the paths of the fields in this part of the form.
    row: &'a str,
    /// The path of this part of the form in the request's JSON, in the notation of the API's errors.
    place: String,
    is_edit: bool,
    /// Whether this part of the form is a map entry, with the fields `key` and `value`.
    is_entry: bool,
}

impl Form {
    /// Builds the form's JSON document, which is null if the form has none. Records each field that was read in
    /// `places`, even on failure.
    pub(crate) fn document(&self, places: &mut Places) -> Result<Value, Failure> {
        if let Some(upload) = &self.upload
            && upload.bytes.len() > LARGEST_FILE
        {
            places.add("file", "file");
            let reason = message!(
                "console-larger-than-mib",
                "is larger than {largest_file} MiB",
                largest_file = LARGEST_FILE >> 20
            );
            return Err(Failure::field("file", reason));
        }
        let mut builder =
            Builder { form: self, places, inputs: BTreeMap::new(), rows: BTreeMap::new() };
        for input in &self.inputs {
            let (kind, path) = input.parts();
            let mut above = path.rmatch_indices('/').map(|(end, _)| &path[..end]);
            if kind == "item" {
                let collection = above.next().unwrap_or_default();
                builder.rows.entry(collection).or_default().push(path);
            } else {
                let row = above.find(|row| self.is("item", row)).unwrap_or_default();
                builder.inputs.entry(row).or_default().push(input);
            }
        }
        let start = self.get("original").or(self.get("base"));
        let whole = Part { is_edit: self.has("original"), ..Part::default() };
        builder.fill(&whole, &parse("form", start.unwrap_or("null"))?)
    }
}

impl<'a> Builder<'a> {
    fn fill(&mut self, part: &Part<'a>, original: &Value) -> Result<Value, Failure> {
        let form = self.form;
        let mut document = original.clone();
        let (mut objects, mut values, mut cleared) = (Vec::new(), Vec::new(), Vec::new());
        for input in self.inputs.remove(part.row).unwrap_or_default() {
            let (kind, path) = input.parts();
            let member = path[part.row.len()..].trim_start_matches('/');
            let is_member = TYPED.contains(&kind) || STRUCTURAL.contains(&kind);
            let mut value = None;
            if form.counts(input) {
                let place = part.place_of(member);
                self.check(input, &place)?;
                match kind {
                    "object" => {
                        objects.push(member);
                        continue;
                    }
                    "clear" => cleared.extend(form.get(&input.name).map(|_| member)),
                    _ if is_member => {
                        let old = find(original, member).filter(|_| part.is_edit);
                        value = self.value(input, &place, old)?;
                    }
                    _ => {}
                }
            } else if !form.cases_of(input).all(|case| case.was_chosen) {
                continue;
            }
            match value {
                Some(value) => values.push((member, value)),
                None if is_member && part.is_edit => {
                    remove(&mut document, member);
                }
                None => {}
            }
        }
        // Set values only after all removals. When the user picks another option in a `<select>`, the form fields of
        // the new option may set the same JSON property that the fields of the old option remove.
        for member in objects {
            let object = reach(&mut document, member)?;
            if !object.is_object() {
                *object = json!({});
            }
        }
        for (member, value) in values {
            match (reach(&mut document, member)?, value) {
                (Value::Array(items), Value::Array(more)) if !part.is_edit => items.extend(more),
                (old, value) => *old = value,
            }
        }
        for member in cleared {
            // Keep the parent object even if it becomes empty. For example, an empty `credentials` clears a provider's
            // stored credentials, while a missing one keeps them.
            let (above, name) = member.rsplit_once('/').unwrap_or(("", member));
            if let Value::Object(members) = reach(&mut document, above)? {
                members.remove(name);
            }
        }
        Ok(document)
    }

    /// Records the field's position in the request, and fails if the field is empty but required.
    fn check(&mut self, input: &Input, place: &str) -> Result<(), Failure> {
        let (form, name, kind) = (self.form, input.name.as_str(), input.parts().0);
        let is_body = matches!(name, "body" | "file");
        if is_body || TYPED.contains(&kind) || OTHERS.contains(&kind) {
            self.places.add(place, name);
        }
        if form.get(name).is_some() || is_body && form.upload.is_some() {
            Ok(())
        } else if form.get(&format!("secret:{name}")).is_some() {
            let reason = message!("console-could-not-kept", "could not be kept; enter it again");
            Err(Failure::field(place, reason))
        } else if form.is("required", name) {
            Err(Failure::field(place, required()))
        } else {
            Ok(())
        }
    }

    /// Converts the text of a form field to a JSON value, or `None` if the field is empty. If the user did not edit the
    /// field, returns its stored value `old` exactly.
    fn value(
        &mut self,
        input: &'a Input,
        place: &str,
        old: Option<&Value>,
    ) -> Result<Option<Value>, Failure> {
        let (form, (kind, path)) = (self.form, input.parts());
        let text = form.text(&input.name);
        let value = match kind {
            "array" | "map" => self.collection(kind == "map", path, text, place)?,
            "list" | "rows" => items(kind, text),
            "text" => text.into(),
            _ if text.trim().is_empty() => "".into(),
            "number" => number(place, text)?,
            "numbers" => {
                words("list", text).map(|it| number(place, it)).collect::<Result<Value, _>>()?
            }
            "duration" => milliseconds(place, text)?,
            _ => parse(place, text)?,
        };
        let is_literal = matches!(kind, "json" | "fixed") && !text.trim().is_empty();
        if is_literal || !is_empty(&value) {
            let old = old.filter(|old| as_shown(kind, old).as_ref() == Some(&value));
            return Ok(Some(old.cloned().unwrap_or(value)));
        }
        // An unchecked checkbox stands for `false`, or for `true` if it is marked as inverted.
        let unset = Value::Bool(form.is("inverted", &input.name));
        let is_secret = form.is("secret", &input.name);
        Ok(old.filter(|old| is_secret || is_empty(old) || **old == unset).cloned())
    }

    /// Builds a JSON array or map from the form's rows, one row for each item. `options` holds the name of the field
    /// that identifies an item, optionally followed by `short`. With `short`, an item that has only that field is
    /// written as a plain string.
    fn collection(
        &mut self,
        is_map: bool,
        path: &str,
        options: &str,
        place: &str,
    ) -> Result<Value, Failure> {
        let (key, is_short) = match options.strip_suffix(" short") {
            Some(key) => (key, true),
            None => (options, false),
        };
        let form = self.form;
        let (mut items, mut members) = (Vec::new(), Map::new());
        let rows = self.rows.remove(path).unwrap_or_default();
        for (index, row) in rows.into_iter().enumerate() {
            let key_field = format!("text:{row}/{key}");
            if key_field.len() > LONGEST_NAME {
                return Err(Failure::field(
                    place,
                    message!("console-document-no-such-place", "the document has no such place"),
                ));
            }
            if index == 0 {
                self.places.add(place, &key_field);
            }
            let original = match parse(place, form.text(&format!("item:{row}")))? {
                Value::String(text) => json!({key: text}),
                item => item,
            };
            let name = form.text(&key_field);
            if name.is_empty() && (!original[key].is_null() || self.is_blank(row)) {
                continue;
            }
            let refusal = match name.len() {
                0 => Some(required()),
                length if is_map && length > LONGEST_NAME => {
                    Some(message!("console-is-too-long", "is too long"))
                }
                _ if members.contains_key(name) => {
                    Some(message!("console-is-listed-twice", "is listed twice"))
                }
                _ => None,
            };
            let part = Part {
                row,
                place: match is_map && refusal.is_none() {
                    true => format!("{place}.{name}"),
                    false => format!("{place}[{}]", items.len() + members.len()),
                },
                is_edit: true,
                is_entry: is_map,
            };
            self.places.add(&part.place, &key_field);
            if let Some(reason) = refusal {
                return Err(Failure::field(&part.place, reason));
            }
            let item = self.fill(&part, &original)?;
            if is_map {
                let value = item.get("value").cloned();
                members.insert(name.to_owned(), value.unwrap_or_else(|| json!({})));
            } else if is_short && item.as_object().is_some_and(|it| it.len() == 1) {
                items.push(item[key].clone());
            } else {
                items.push(item);
            }
        }
        Ok(match is_map {
            true => members.into(),
            false => items.into(),
        })
    }

    /// Whether nothing is typed into a row. Checkboxes are ignored, because they may be checked by default.
    fn is_blank(&self, row: &str) -> bool {
        let mut inputs = self.inputs.get(row).into_iter().flatten();
        inputs.all(|input| {
            let kind = input.parts().0;
            kind == "json" || !TYPED.contains(&kind) || self.form.get(&input.name).is_none()
        })
    }
}

impl Part<'_> {
    fn place_of(&self, member: &str) -> String {
        // The form addresses the two parts of a map entry as `key` and `value`. Skip that first path segment, because
        // it does not appear in the JSON document.
        let names = member.split('/').skip(usize::from(self.is_entry));
        let names = [self.place.as_str()].into_iter().chain(names);
        Vec::from_iter(names.filter(|name| !name.is_empty())).join(".")
    }
}

/// Simulates showing `value` in a form field and submitting it unedited, which can change it: line endings are
/// normalized, for example. Returns `None` for kinds of fields that preserve every value.
fn as_shown(kind: &str, value: &Value) -> Option<Value> {
    match kind {
        "text" => Some(value.as_str()?.replace("\r\n", "\n").replace('\r', "\n").into()),
        "list" | "rows" => {
            let texts: Option<Vec<_>> = value.as_array()?.iter().map(Value::as_str).collect();
            Some(items(kind, &texts?.join("\n")))
        }
        _ => None,
    }
}

fn number(place: &str, text: &str) -> Result<Value, Failure> {
    let number = text.trim().parse::<u64>().map(Value::from);
    number.map_err(|_| {
        Failure::field(
            place,
            message!("console-not-whole-number-more", "is not a whole number of 0 or more"),
        )
    })
}

fn milliseconds(place: &str, text: &str) -> Result<Value, Failure> {
    let duration = humantime::parse_duration(text.trim()).ok();
    let ms = duration.and_then(|it| u64::try_from(it.as_millis()).ok());
    ms.map(Value::from).ok_or_else(|| {
        Failure::field(
            place,
            message!(
                "console-not-duration-unit-such-h",
                "is not a duration with its unit, such as `30s` or `1h 30m`"
            ),
        )
    })
}

fn items(kind: &str, text: &str) -> Value {
    words(kind, text).collect()
}

fn words<'a>(kind: &str, text: &'a str) -> impl Iterator<Item = &'a str> {
    let separators: &[char] = match kind {
        "list" => &[',', '，', '、', ' ', '\n'],
        _ => &['\n'],
    };
    let items = text.split(separators).map(str::trim);
    items.filter(|item| !item.is_empty())
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.is_empty(),
        _ => false,
    }
}

fn parse(place: &str, text: &str) -> Result<Value, Failure> {
    serde_json::from_str(text)
        .map_err(|error| Failure::field(place, message!("console-not-json", "not JSON: {error}")))
}

pub(super) fn find<'a>(document: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('/').try_fold(document, |value, name| value.get(name))
}

/// Returns the JSON member at `path`, and inserts null there if it is missing.
fn reach<'a>(document: &'a mut Value, path: &str) -> Result<&'a mut Value, Failure> {
    let mut member = document;
    for name in path.split_terminator('/') {
        if !(member.is_object() || member.is_null()) {
            return Err(Failure::field(
                path,
                message!("console-document-no-such-place", "the document has no such place"),
            ));
        }
        member = &mut member[name];
    }
    Ok(member)
}

/// Removes the JSON property at `path`, and each parent object that this leaves empty. Returns whether `document`
/// itself became empty.
fn remove(document: &mut Value, path: &str) -> bool {
    let Value::Object(members) = document else {
        return false;
    };
    let name = match path.split_once('/') {
        None => path,
        Some((name, below)) => match members.get_mut(name).map(|it| remove(it, below)) {
            Some(true) => name,
            _ => return false,
        },
    };
    members.remove(name).is_some() && members.is_empty()
}
