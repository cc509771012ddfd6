//! The state of a submitted form, for showing it again on its page, and the template functions that read this state.

use std::collections::{BTreeMap, BTreeSet};

use minijinja::value::Serde;
use minijinja::{Environment, State};
use serde_json::{Value, json};

use super::Form;
use super::document::find;

/// The key of a template state variable: whether the form being rendered is the one that was submitted.
const IS_SENT: &str = "form-is-sent";

/// The state of a submitted form, kept so that the page can show the form again with the user's input. Templates see
/// the input (`values`) as the variable `form`, and the rest of this struct as `draft`.
pub(crate) struct Draft<'a> {
    form: &'a Form,
    /// The field names and values with which a page can resubmit the form unchanged.
    pairs: Vec<(&'a str, String)>,
    values: BTreeMap<&'a str, String>,
    /// The rows of each JSON array or map that the form edits. A row is the group of fields for one item, and is kept
    /// as its path and the item's JSON.
    rows: BTreeMap<&'a str, Vec<(String, Value)>>,
    /// The field to focus: the first field of an added row, or the array or map from which a row was removed.
    focus: Option<String>,
    /// The hosts that the DNS provider form suggests adding to the allowlist of the provider's plugin.
    offers: BTreeSet<String>,
    pub(crate) keeps_file: bool,
}

impl<'a> Draft<'a> {
    /// Captures a submitted form so that its page can show it again. The form's passwords are encrypted so that they
    /// open only with `token`, the visitor's token.
    pub(crate) fn new(form: &'a Form, token: Option<&str>) -> Self {
        let concealed =
            |name: &'a String, value: &String| (name.as_str(), form.concealed(token, name, value));
        let mut rows = BTreeMap::<_, Vec<_>>::new();
        for (row, item) in form.inputs.iter().filter_map(|input| {
            let row = input.name.strip_prefix("item:")?;
            Some((row, serde_json::from_str(form.text(&input.name)).ok()?))
        }) {
            let collection = rows.entry(collection_of(row)).or_default();
            collection.push((row.to_owned(), item));
        }
        // A field named `secret:NAME` carries an encrypted password. Drop duplicates of such a field, so that the page
        // contains the encrypted password only once.
        let mut sealed = BTreeSet::new();
        let pairs = form.pairs.iter();
        let pairs = pairs.filter(|(name, _)| !name.starts_with("secret:") || sealed.insert(name));
        let values = form.values.iter();
        Self {
            form,
            pairs: pairs.map(|(name, value)| concealed(name, value)).collect(),
            values: values.map(|(name, value)| concealed(name, value)).collect(),
            rows,
            focus: None,
            offers: BTreeSet::new(),
            keeps_file: true,
        }
    }

    /// Adds or removes a row if the form was submitted by the button `add-row` or `remove-row`. Returns whether it was.
    pub(crate) fn change_rows(&mut self) -> bool {
        let form = self.form;
        let marker = |collection: &str| match form.is("map", collection) {
            true => format!("map:{collection}"),
            false => format!("array:{collection}"),
        };
        if let Some(collection) = form.get("add-row") {
            let row = self.add_row(collection, json!({}));
            let key = form.text(&marker(collection)).trim_end_matches(" short");
            self.focus = Some(format!("text:{row}/{key}"));
        } else if let Some(row) = form.get("remove-row") {
            let collection = collection_of(row);
            let rows = self.rows.entry(collection).or_default();
            rows.retain(|(known, _)| known != row);
            self.focus = Some(marker(collection));
        }
        self.focus.is_some()
    }

    /// Adds a row of fields to a list in the form, and returns the row's path. The row gets a number that no submitted
    /// row has, or it would inherit that row's values.
    fn add_row(&mut self, collection: &'a str, item: Value) -> String {
        let rows = self.rows.entry(collection).or_default();
        let numbers = rows.iter().map(|(row, _)| row.rsplit('/').next());
        let last: Option<u32> = numbers.filter_map(|number| number?.parse().ok()).max();
        let row = format!("{collection}/{}", last.map_or(0, |it| u64::from(it) + 1));
        rows.push((row.clone(), item));
        row
    }

    /// Adds proposed hosts as new rows to the form's list of hosts that the provider's plugin may contact, and drops
    /// blank rows.
    pub(crate) fn offer(&mut self, hosts: BTreeSet<String>) {
        let form = self.form;
        for host in &hosts {
            self.add_row("hosts", host.as_str().into());
        }
        let is_blank =
            |row: &str| form.is("item", row) && form.text(&format!("text:{row}/url")).is_empty();
        let rows = self.rows.entry("hosts").or_default();
        rows.retain(|(row, _)| !is_blank(row));
        self.offers = hosts;
    }

    /// Drops the form fields that the console's user has not changed. The page then fills them from the latest stored
    /// document.
    pub(crate) fn keep_only_changes(&mut self, document: &Value) {
        let form = self.form;
        let Some(original) = form.original() else {
            return;
        };
        let (mut changed, mut selects) = (BTreeMap::new(), BTreeSet::new());
        // Go through the form's fields in reverse. A `<select>` is kept only if a field that depends on it is kept, and
        // those fields come after it.
        for input in form.inputs.iter().rev() {
            let (kind, path) = input.parts();
            let mut above = path.match_indices('/').map(|(end, _)| &path[..end]);
            let collection = above.find(|it| form.is("array", it) || form.is("map", it));
            let member = collection.unwrap_or(path);
            let differs = || find(&original, member) != find(document, member);
            let is_kept = match kind {
                "" | "path" | "query" | "header" | "secret" => continue,
                "pick" if collection.is_none() => selects.contains(&input.name),
                _ => *changed.entry(member).or_insert_with(differs),
            };
            if is_kept {
                selects.extend(form.cases_of(input).map(|case| &case.select));
            } else {
                self.values.remove(input.name.as_str());
            }
        }
    }

    pub(crate) fn add_to(self, context: &mut Value) {
        let file = self.keeps_file.then(|| self.form.file_to_keep());
        context["form"] = json!(self.values);
        context["draft"] = json!({
            "pairs": self.pairs,
            "rows": self.rows,
            "focus": self.focus,
            "offers": self.offers,
            "file": file.flatten(),
        });
    }
}

fn collection_of(row: &str) -> &str {
    row.rsplit_once('/').map_or("", |(above, _)| above)
}

/// Gives templates the functions that `parts/forms.html` needs.
pub(crate) fn register(templates: &mut Environment<'static>) {
    templates.add_function("enter_form", enter_form);
    templates.add_function("is_sent", is_sent);
    templates.add_function("changes", changes);
    templates.add_global("trouble_kinds", portolan_types::TroubleKind::NAMES.to_vec());
}

/// Tells the fields that are rendered next whether their form is the one that the user has submitted. A template calls
/// this with `None` when it leaves the form.
fn enter_form(state: &mut State, is_sent: Option<bool>) {
    state.set_temp(IS_SENT, is_sent.into());
}

/// Whether the form being rendered is the one that the user has just submitted, as recorded by `enter_form`. None if
/// the template is not inside a form.
fn is_sent(state: &State) -> minijinja::Value {
    state.get_temp(IS_SENT).unwrap_or(().into())
}

/// Lists the differences between two JSON texts, each as its path, its old value and its new value.
fn changes(before: &str, after: &str) -> minijinja::Value {
    let [before, after] = [before, after].map(serde_json::from_str::<Value>);
    let mut found = Vec::new();
    compare("", &before.unwrap_or_default(), &after.unwrap_or_default(), &mut found);
    minijinja::Value::from(Serde(found))
}

fn compare(place: &str, before: &Value, after: &Value, found: &mut Vec<[String; 3]>) {
    if let (Value::Object(old), Value::Object(new)) = (before, after) {
        for name in BTreeSet::from_iter(old.keys().chain(new.keys())) {
            let place = format!("{place}.{name}");
            compare(&place, &before[name], &after[name], found);
        }
    } else if before != after {
        let place = place.trim_start_matches('.').to_owned();
        found.push([place, before.to_string(), after.to_string()]);
    }
}
