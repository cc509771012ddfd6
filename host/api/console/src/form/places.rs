//! Finds the field that an error is about.

use http::StatusCode;

use super::Form;
use crate::failure::Failure;

/// How many words of an error message are searched to find the field that it is about.
const WORDS: usize = 32;

/// Pairs of a position in the request, such as `lines.0.priority`, and the name of the form field that fills it.
#[derive(Default)]
pub(crate) struct Places(Vec<(String, String)>);

impl Places {
    pub(super) fn add(&mut self, place: &str, field: &str) {
        self.0.push((dotted(place), field.to_owned()));
    }

    /// The name of the form field next to which the page shows the error of a failed API request.
    pub(crate) fn field_of<'a>(&'a self, form: &'a Form, failure: &Failure) -> Option<&'a str> {
        let status = failure.status();
        if status == StatusCode::PRECONDITION_FAILED {
            // A failed `If-None-Match` means that the name is taken, so blame the name field. A failed `If-Match` is an
            // edit conflict and concerns no field.
            form.get("header:if-none-match")?;
            let mut fields = self.0.iter().map(|(_, field)| field.as_str());
            return fields.find(|field| field.starts_with("path:"));
        }
        let is_about_input = matches!(status.as_u16(), 400 | 413 | 422);
        let place = failure.place().or(is_about_input.then_some(""));
        let body = || match form.upload.is_some() || !form.has("body") {
            true => self.at("file"),
            false => self.at("body"),
        };
        place
            .and_then(|place| self.nearest(form, &dotted(place), &failure.reason()))
            .or_else(|| form.get(&format!("status:{}", status.as_u16())))
            .or_else(|| is_about_input.then(body)?)
    }

    /// Finds the HTML form field that sets the JSON path `place` in the API request's body. If several fields map to
    /// the path, returns the last, which is the most specific. Earlier ones only select a variant or mark the start of
    /// a list item.
    fn at(&self, place: &str) -> Option<&str> {
        let found = self.0.iter().rfind(|(known, _)| known == place);
        found.map(|(_, field)| field.as_str())
    }

    /// Finds the form field that best matches an API error at the JSON path `place`. If that path is an object or an
    /// array, the error's message is searched for a hint. It may quote a value, or name a property in backticks, as in
    /// "a tcp check needs a `port`".
    fn nearest(&self, form: &Form, place: &str, reason: &str) -> Option<&str> {
        let within = match place {
            "" => String::new(),
            _ => format!("{place}."),
        };
        let below = self.0.iter();
        let below = below.filter(|(known, _)| !place.is_empty() && known.starts_with(&within));
        let below: Vec<&str> = below.map(|(_, field)| field.as_str()).collect();
        let named = |within: &str| {
            let mut names = reason.split('`').skip(1).step_by(2).take(WORDS);
            names.find_map(|name| self.at(&format!("{within}{name}")))
        };
        let words = reason.split([' ', '`', '"', ',', ';']).take(WORDS);
        let repeated = words.filter_map(|word| {
            let mut typed = below.iter().filter(|field| !field.starts_with("pick:"));
            typed.find(|field| form.get(field) == Some(word)).copied()
        });
        // A `pick:` field is a `<select>` that only chooses which other fields apply. Show the error at the field that
        // its message names instead, if there is one.
        let own = self.at(place).map(|field| match field.starts_with("pick:") {
            true => named("").unwrap_or(field),
            false => field,
        });
        let above = place.rmatch_indices('.');
        let above = above.filter_map(|(end, _)| self.at(&place[..end]));
        let found = named(&within).into_iter().chain(repeated).chain(own);
        found.chain(below.first().copied()).chain(above).next()
    }
}

/// Converts `lines[0]` to `lines.0`. The API's errors write an index in brackets, but with a dot inside the settings of
/// plugins.
fn dotted(place: &str) -> String {
    place.replace('[', ".").replace(']', "")
}
