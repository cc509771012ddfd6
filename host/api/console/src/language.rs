//! The functions with which templates write in the visitor's language.

use minijinja::value::Kwargs;
use minijinja::{Environment, Error, State, Value};
use portolan_translations::{Language, translate_text};

use crate::{format, messages};

/// The language of the page that is being rendered.
pub(crate) fn of(state: &State) -> Language {
    Language::choose(state.lookup("language").unwrap_or_default().as_str().unwrap_or_default())
}

/// Registers the template functions and filters that depend on the visitor's language.
pub(crate) fn register(templates: &mut Environment<'static>) {
    templates.add_function("t", translate);
    templates.add_filter("say", messages::say);
    templates.add_filter("duration", |state: &State, ms: f64| format::duration(ms, of(state)));
    templates.add_filter("clock", |state: &State, at_ms: u64| format::clock(at_ms, of(state)));
}

/// `t("ui-shard-number", "Shard {number}", number=1)` in a template. The id names the Chinese text in `zh/console.ftl`.
fn translate(state: &State, id: &str, english: &str, values: Kwargs) -> Result<String, Error> {
    let values = values.args().map(|name| Ok((name, values.get::<Value>(name)?.to_string())));
    let values = values.collect::<Result<Vec<_>, Error>>()?;
    let chinese = (of(state) == Language::Chinese).then(|| translate_text(id, &values));
    Ok(chinese.flatten().unwrap_or_else(|| {
        let fill = |text: String, (name, value): &(&str, String)| {
            text.replace(&format!("{{{name}}}"), value)
        };
        values.iter().fold(english.to_owned(), fill)
    }))
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_kind_of_trouble_has_its_title_and_its_advice() {
        let template = include_str!("../templates/parts/troubles.html");
        for kind in portolan_types::TroubleKind::NAMES {
            assert!(template.contains(&format!("\"{kind}\": (t(")), "{kind}");
        }
    }
}
