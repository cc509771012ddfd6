//! Template helpers that filter and paginate long lists, and lay them out for a phone. `parts/lists.html` has the
//! macros.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use minijinja::value::{Kwargs, ValueKind};
use minijinja::{Error, HtmlEscape, State, Value, context};
use portolan_dns::TextFilter;

use crate::render::typed;
use crate::url;

/// `link(offset=50, find=none)` in a template: the URL of the current page with these query parameters changed. Empty
/// parameters are left out. An optional map as first argument sets parameters whose names are computed.
pub(crate) fn link(state: &State, computed: Option<Value>, named: Kwargs) -> Result<String, Error> {
    let query: Option<BTreeMap<String, String>> =
        typed(&state.lookup("query").unwrap_or_default())?;
    let mut query = query.unwrap_or_default();
    query.remove("done");
    let mut set = |name: String, value: Value| match value.is_true() {
        true => query.insert(name, value.to_string()),
        false => query.remove(&name),
    };
    let computed = computed.unwrap_or_default();
    for name in computed.try_iter()? {
        set(name.to_string(), computed.get_item(&name)?);
    }
    for name in named.args() {
        set(name.to_owned(), named.get(name)?);
    }
    let here = state.lookup("here").unwrap_or_default().to_string();
    let path = here.split('?').next().unwrap_or_default().to_owned();
    let pairs = query.iter().filter(|(_, value)| !value.is_empty());
    Ok(pairs.fold(path, |path, (name, value)| url::with(&path, name, value)))
}

/// `window(total, query.offset, 50)` in a template: paginates a list. Returns the rows `start..end` of the current
/// page, and the offsets of the previous and the last page. An offset that is not a number counts as 0.
pub(crate) fn window(total: Option<usize>, offset: Option<&str>, size: usize) -> Value {
    let (total, size) = (total.unwrap_or(0), size.max(1));
    let last = total.saturating_sub(1) / size * size;
    let offset: usize = offset.and_then(|text| text.parse().ok()).unwrap_or(0);
    let start = offset.min(total);
    let previous = start.saturating_sub(size).min(last);
    context! { start, previous, last, end => (start + size).min(total) }
}

/// `items|matching(text)` in a template: the items that have each word of the text somewhere, in any case.
pub(crate) fn matching(items: &Value, text: Option<&str>) -> Result<Vec<Value>, Error> {
    let words = text.unwrap_or_default().split_whitespace();
    let words: Vec<_> = words.map(|word| (word, TextFilter::new(word))).collect();
    let has_all = |item: &Value| words.iter().all(|(word, filter)| has(item, word, filter));
    Ok(items.try_iter()?.filter(has_all).collect())
}

/// Whether any string inside the value contains the word, or any number equals it. Object keys are not searched.
fn has(value: &Value, word: &str, filter: &TextFilter) -> bool {
    let parts = || value.try_iter().into_iter().flatten();
    let is_in = |part: Value| has(&part, word, filter);
    match value.kind() {
        ValueKind::String => value.as_str().is_some_and(|text| filter.matches(text)),
        ValueKind::Number => value.to_string() == word,
        ValueKind::Map => parts().any(|name| value.get_item(&name).is_ok_and(is_in)),
        ValueKind::Seq | ValueKind::Iterable => parts().any(is_in),
        _ => false,
    }
}

/// `names|as_set` in a template: the same items, among which the test `in` finds one without a pass over all.
pub(crate) fn as_set(items: &Value) -> Result<Value, Error> {
    Ok(Value::from_pairs(items.try_iter()?.map(|item| (item, true))))
}

/// `shards|unfolded("nodes")` in a template: concatenates the lists that the items have in the given attribute. Each
/// result has the list element as `item`, and the index of the item that it came from as `parent`.
pub(crate) fn unfolded(items: &Value, member: &str) -> Result<Vec<Value>, Error> {
    let mut all = Vec::new();
    for (parent, whole) in items.try_iter()?.enumerate() {
        let parts = whole.get_attr(member)?.try_iter()?;
        all.extend(parts.map(|item| context! { parent, item }));
    }
    Ok(all)
}

/// `rows|labelled(heads)` in a template: gives each cell the head of its column as `data-label`, which the style sheet
/// shows on a phone. The rows are rendered HTML, in which each `<` begins a tag; other text comes back as it is.
pub(crate) fn labelled(rows: &Value, heads: Vec<String>) -> Value {
    let Some(html) = rows.as_str().filter(|_| rows.is_safe()) else {
        return rows.clone();
    };
    let mut labelled = String::with_capacity(html.len() * 2);
    let mut columns = heads.iter();
    for part in html.split_inclusive('<') {
        let name = part.split([' ', '>', '\n']).next().unwrap_or_default();
        let is_tag = labelled.ends_with('<');
        labelled.push_str(name);
        if is_tag && name == "tr" {
            columns = heads.iter();
        } else if is_tag
            && matches!(name, "td" | "th")
            && let Some(head) = columns.next().filter(|head| !head.is_empty())
        {
            // Writing to a string cannot fail.
            let _ = write!(labelled, " data-label=\"{}\"", HtmlEscape(head));
        }
        labelled.push_str(&part[name.len()..]);
    }
    Value::from_safe_string(labelled)
}

/// Run-length encodes a string: the letter, start index and length of each run of equal letters.
pub(crate) fn runs(letters: &str) -> Vec<Value> {
    let runs = letters.as_bytes().chunk_by(|a, b| a == b).scan(0, |first, run| {
        *first += run.len();
        Some(Value::from((char::from(run[0]), *first - run.len(), run.len())))
    });
    runs.collect()
}

#[cfg(test)]
mod tests {
    use minijinja::value::Serde;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_page_beyond_the_end_leads_back_to_the_last() {
        let page = |total, offset| json!(window(Some(total), Some(offset), 50));
        let expected = |start, end, previous, last| json!({"start": start, "end": end, "previous": previous, "last": last});
        assert_eq!(page(101, "50"), expected(50, 100, 0, 100));
        assert_eq!(page(100, "9999"), expected(100, 100, 50, 50));
        assert_eq!(page(0, "-1"), expected(0, 0, 0, 0));
    }

    #[test]
    fn a_filter_matches_items_whose_values_contain_every_word() {
        let items = json!([{"name": "Shop", "at": [{"port": 80}]}, {"name": "shop", "at": 8080}]);
        let items = Value::from(Serde(items));
        let count = |text| matching(&items, Some(text)).unwrap().len();
        assert_eq!(["", "SHO", "80 shop", "name"].map(count), [2, 2, 1, 0]);
    }

    #[test]
    fn cells_are_labelled_with_their_column_heads_and_text_is_unchanged() {
        let heads = || vec![String::new(), "\"B".to_owned()];
        let row = "<tr><th>td </th><td class=\"a\"><time>1</time></td></tr>";
        let html = labelled(&Value::from_safe_string(row.repeat(2)), heads());
        let expected = row.replace("<td", "<td data-label=\"&quot;B\"");
        assert_eq!(html.to_string(), expected.repeat(2));
        assert!(!labelled(&Value::from(row), heads()).is_safe());
    }
}
