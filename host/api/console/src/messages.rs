//! Shows the daemon's messages in the visitor's language: reported problems, events, reasons and errors.
//!
//! In the API's JSON, which templates read, a message is only its English text. Each in-process response also carries
//! the structured messages, and [`Heard`] indexes them by that text so that they can be translated. Any other text is
//! shown unchanged.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use minijinja::value::Object;
use minijinja::{HtmlEscape, State, Value};
use portolan_translations::{BEGINS_FOREIGN, ENDS_FOREIGN, Language, translate};
use portolan_types::Message;

use crate::language;
use crate::remedies::reworded;

/// The translatable messages in the API responses of one page, keyed by their English text. Clones share the map.
#[derive(Debug, Clone, Default)]
pub(crate) struct Heard(Arc<Mutex<HashMap<String, Message>>>);

impl Object for Heard {}

impl Heard {
    pub(crate) fn add(&self, messages: impl IntoIterator<Item = Message>) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let with_ids = messages.into_iter().filter(|it| it.id().is_some());
        known.extend(with_ids.map(|it| (it.as_str().to_owned(), it)));
    }

    fn find(&self, text: &str) -> Option<Message> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(text).cloned()
    }
}

/// `text|say` in a template: a message as HTML in the visitor's language. On a Chinese page, untranslated parts are
/// marked `lang="en"`.
pub(crate) fn say(state: &State, text: &Value) -> Value {
    let text = match text.is_none() || text.is_undefined() {
        true => String::new(),
        false => text.to_string(),
    };
    let heard = state.lookup("heard").and_then(|it| it.downcast_object::<Heard>());
    let message = heard.and_then(|it| it.find(&text)).map(|it| reworded(&it).unwrap_or(it));
    let said = match language::of(state) {
        Language::English => message.map_or(text, |it| it.to_string()),
        Language::Chinese => translate(&message.unwrap_or_else(|| Message::word(text))),
    };
    Value::from_safe_string(html(&said))
}

/// Escapes a message as HTML, and turns text in backticks into `<code>`.
fn html(text: &str) -> String {
    let (mut html, mut is_code, mut is_foreign) = (String::new(), false, false);
    for piece in text.split_inclusive(['`', BEGINS_FOREIGN, ENDS_FOREIGN]) {
        let part = piece.trim_end_matches(['`', BEGINS_FOREIGN, ENDS_FOREIGN]);
        let (open, close) = match (is_code, is_foreign) {
            _ if part.is_empty() => ("", ""),
            (true, _) => ("<code>", "</code>"),
            (false, true) => ("<span lang=\"en\">", "</span>"),
            (false, false) => ("", ""),
        };
        html += &format!("{open}{}{close}", HtmlEscape(part));
        is_code ^= piece.ends_with('`');
        is_foreign =
            piece.ends_with(BEGINS_FOREIGN) || is_foreign && !piece.ends_with(ENDS_FOREIGN);
    }
    html
}

#[cfg(test)]
mod tests {
    use portolan_types::message;

    use super::*;

    #[test]
    fn html_in_a_message_is_escaped() {
        let text = Message::verbatim("<b>slow down</b> at once `<i>`");
        let expected = "被限流：<span lang=\"en\">&lt;b&gt;slow down&lt;&#x2f;b&gt; at once </span><code>&lt;i&gt;</code>";
        assert_eq!(
            html(&translate(&message!("record-throttled", "{message}", message = text))),
            expected
        );
    }
}
