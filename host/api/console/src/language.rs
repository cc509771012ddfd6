//! English and Chinese. Templates have the English texts, which are also the keys of the translations.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use minijinja::value::Kwargs;
use minijinja::{Environment, Error, State, Value};
use portolan_translations::Language;

use crate::{files, format, messages};

static CHINESE: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
    let lines = files::CHINESE.lines();
    lines.filter_map(|line| line.split_once(" => ")).collect()
});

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

/// Translates a text and fills in its placeholders: `t("Shard {number}", number=1)` in a template.
fn translate(state: &State, english: &str, values: Kwargs) -> Result<String, Error> {
    let is_chinese = of(state) == Language::Chinese;
    let translated = is_chinese.then(|| CHINESE.get(english).copied()).flatten();
    let mut text = translated.unwrap_or(english).to_owned();
    for name in values.args() {
        let value: Value = values.get(name)?;
        text = text.replace(&format!("{{{name}}}"), &value.to_string());
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_text_has_its_translation_and_each_translation_its_text() {
        let mut used = BTreeSet::new();
        for (_, source) in files::TEMPLATES {
            for (at, call) in source.match_indices("t(\"") {
                if !source[..at].ends_with(char::is_alphabetic) {
                    used.extend(source[at + call.len()..].split('"').next());
                }
            }
        }
        let translated = CHINESE.keys().copied().collect();
        let unpaired: Vec<_> = used.symmetric_difference(&translated).collect();
        assert!(!used.is_empty() && unpaired.is_empty(), "{unpaired:#?}");
    }

    #[test]
    fn translations_are_sorted_and_unique() {
        let english = files::CHINESE.lines().map(|line| line.split_once(" => ").unwrap().0);
        let keys = Vec::from_iter(english.map(|text| (text.to_lowercase(), text)));
        for pair in keys.windows(2) {
            assert!(pair[0] < pair[1], "{:?} is out of place", pair[1].1);
        }
    }

    #[test]
    fn chinese_translations_use_the_terms_that_operators_use() {
        for (wrong, right) in [
            ("区域", "域名"),
            ("排空", "摘流"),
            ("代码", "标识"),
            ("领导者", "Leader"),
            ("记录集", "解析记录"),
        ] {
            let found = files::CHINESE.lines().find(|line| line.contains(wrong));
            assert_eq!(found, None, "write {right}");
        }
    }

    #[test]
    fn each_kind_of_trouble_has_its_title_and_its_advice() {
        let template = include_str!("../templates/parts/troubles.html");
        for kind in portolan_types::TroubleKind::NAMES {
            assert!(template.contains(&format!("\"{kind}\": (t(")), "{kind}");
        }
    }

    #[test]
    fn a_translation_keeps_the_placeholders() {
        let names = |text: &'static str| -> BTreeSet<_> {
            text.split(['{', '}']).skip(1).step_by(2).collect()
        };
        for (english, chinese) in CHINESE.iter() {
            assert_eq!(names(english), names(chinese), "{english}");
        }
    }
}
