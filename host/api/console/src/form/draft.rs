//! A form that was sent, as its page shows it again, and the functions with which templates do that.

use std::collections::{BTreeMap, BTreeSet};

use minijinja::{Environment, State};
use serde_json::{Value, json};

use super::Form;
use super::document::find;

/// In the state of a template: inside of a form, whether that is the one that was sent.
const IS_SENT: &str = "form-is-sent";

/// Templates have `values` as `form`, and the rest as `draft`.
pub(crate) struct Draft<'a> {
    form: &'a Form,
    /// The names and values for a form that sends the same again.
    pairs: Vec<(&'a str, String)>,
    values: BTreeMap<&'a str, String>,
    /// By array or map: the path of each row, and the item that it was made from.
    rows: BTreeMap<&'a str, Vec<(String, Value)>>,
    /// The name of the first field of a new row, or that of the array or map that has lost one.
    focus: Option<String>,
    /// Hosts that have just become rows of grants.
    offers: BTreeSet<String>,
    pub(crate) keeps_file: bool,
}

impl<'a> Draft<'a> {
    /// `token` is the visitor's.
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
        // A repeated `secret:NAME` would repeat its password.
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

    /// Does what the buttons `add-row` and `remove-row` ask for. Returns whether one of them has sent the form.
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

    /// Returns its path. The number is one that no row of the sent form has, or the row would get that one's values.
    fn add_row(&mut self, collection: &'a str, item: Value) -> String {
        let rows = self.rows.entry(collection).or_default();
        let numbers = rows.iter().map(|(row, _)| row.rsplit('/').next());
        let last: Option<u32> = numbers.filter_map(|number| number?.parse().ok()).max();
        let row = format!("{collection}/{}", last.map_or(0, |it| u64::from(it) + 1));
        rows.push((row.clone(), item));
        row
    }

    /// Shows hosts as new rows of a provider's grants, in place of blank ones.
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

    /// Forgets the fields that the visitor has not changed, so that they show what somebody else has stored since.
    pub(crate) fn keep_only_changes(&mut self, document: &Value) {
        let form = self.form;
        let Some(original) = form.original() else {
            return;
        };
        let (mut changed, mut selects) = (BTreeMap::new(), BTreeSet::new());
        // From the end, because a select comes before its cases.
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

/// Notes for the fields that follow whether their form is the one that was sent. None ends the form.
fn enter_form(state: &State, is_sent: Option<bool>) {
    state.set_temp(IS_SENT, is_sent.into());
}

/// What `enter_form` has noted; none outside of a form.
fn is_sent(state: &State) -> minijinja::Value {
    state.get_temp(IS_SENT).unwrap_or(().into())
}

/// The differences between two texts in JSON: for each, the place and the values before and after.
fn changes(before: &str, after: &str) -> minijinja::Value {
    let [before, after] = [before, after].map(serde_json::from_str::<Value>);
    let mut found = Vec::new();
    compare("", &before.unwrap_or_default(), &after.unwrap_or_default(), &mut found);
    minijinja::Value::from_serialize(found)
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
