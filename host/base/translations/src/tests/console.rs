//! Compares the texts in the console's templates with their translations.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use crate::translate_text;

const CHINESE: &str = include_str!("../../zh/console.ftl");

/// Adds the English text of each `t("id", "text")` in the templates below `path`.
fn collect(path: &Path, texts: &mut BTreeMap<String, String>) {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().for_each(|it| collect(&it.unwrap().path(), texts));
    }
    let source = fs::read_to_string(path).unwrap();
    for (at, call) in source.match_indices("t(\"") {
        if !source[..at].ends_with(char::is_alphabetic) {
            let (id, rest) = source[at + call.len()..].split_once("\", \"").unwrap();
            let (english, _) = rest.split_once('"').unwrap();
            let earlier = texts.insert(id.to_owned(), english.to_owned());
            assert!(earlier.is_none_or(|it| it == english), "{id} has two English texts");
        }
    }
}

fn english() -> BTreeMap<String, String> {
    let mut texts = BTreeMap::new();
    collect(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../api/console/templates"), &mut texts);
    texts
}

fn translations() -> impl Iterator<Item = (&'static str, &'static str)> {
    CHINESE.lines().map(|line| line.split_once(" = ").unwrap())
}

fn placeholders(text: &str) -> BTreeSet<&str> {
    text.split(['{', '}']).skip(1).step_by(2).map(|it| it.trim_matches([' ', '$'])).collect()
}

#[test]
fn each_text_has_a_translation_and_each_translation_is_used() {
    let english = english();
    let used = BTreeSet::from_iter(english.keys().map(String::as_str));
    let translated = translations().map(|(id, _)| id).collect();
    let unpaired = Vec::from_iter(used.symmetric_difference(&translated));
    assert!(!used.is_empty() && unpaired.is_empty(), "in zh/console.ftl: {unpaired:#?}");
}

#[test]
fn ids_are_sorted_and_unique() {
    for pair in Vec::from_iter(translations().map(|(id, _)| id)).windows(2) {
        assert!(pair[0] < pair[1], "{} is out of place", pair[1]);
    }
}

#[test]
fn a_translation_has_the_placeholders_of_its_english_text() {
    let english = english();
    for (id, chinese) in translations() {
        let names = placeholders(&english[id]);
        assert_eq!(names, placeholders(chinese), "{id}");
        let values = Vec::from_iter(names.iter().map(|name| (*name, format!("{{ ${name} }}"))));
        assert_eq!(translate_text(id, &values).as_deref(), Some(chinese));
    }
}

#[test]
fn translations_use_the_terms_of_chinese_operators() {
    for (wrong, right) in [
        ("区域", "域名"),
        ("排空", "摘流"),
        ("代码", "标识"),
        ("领导者", "Leader"),
        ("记录集", "解析记录"),
    ] {
        assert_eq!(CHINESE.lines().find(|line| line.contains(wrong)), None, "write {right}");
    }
}
