//! Checks that the packages in `wit/` only gain items. Each item is compared as one line: its folder, its enclosing
//! blocks, and its text without comments. A type is one item with all its fields, because a component that lacks a
//! field does not link.

use std::collections::BTreeSet;
use std::fs;

use super::{ROOT, WIT, released};
use crate::changelog::{is_within, removed};

fn items(folder: &str, text: &str) -> Vec<String> {
    let lines = text.lines().map(|line| line.split("//").next().unwrap());
    let code = Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" ");
    let (mut found, mut blocks, mut item) = (Vec::new(), vec![folder.to_owned()], String::new());
    for piece in code.split_inclusive(['{', '}', ';']) {
        item += piece;
        let whole = item.trim();
        if ["interface ", "world ", "resource "].iter().any(|it| whole.starts_with(it))
            && whole.ends_with('{')
        {
            blocks.push(whole.trim_end_matches([' ', '{']).to_owned());
        } else if whole == "}" {
            blocks.pop();
        } else if whole.ends_with(';') || whole.ends_with('}') && !whole.starts_with("use ") {
            found.push(format!("{}: {whole}", blocks.join(", ")));
        } else {
            continue;
        }
        item.clear();
    }
    found
}

pub(super) fn of_today() -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for package in fs::read_dir(format!("{ROOT}/wit")).unwrap().flatten() {
        for file in fs::read_dir(package.path()).into_iter().flatten().flatten() {
            if file.path().extension().is_some_and(|it| it == "wit") {
                let text = fs::read_to_string(file.path()).unwrap();
                all.extend(items(package.file_name().to_str().unwrap(), &text));
            }
        }
    }
    all
}

#[test]
fn released_packages_only_gain_items() {
    let (today, released, removed) = (of_today(), released(WIT), removed());
    let is_removed = |item: &str| removed.iter().any(|folder| is_within(item, folder));
    let gone = released.lines().filter(|it| !today.contains(*it) && !is_removed(it));
    assert_eq!(Vec::from_iter(gone), [""; 0]);
}

#[test]
fn a_package_has_the_name_and_the_version_of_its_folder() {
    let declared = of_today().into_iter().filter(|it| it.contains(": package "));
    let declared = Vec::from_iter(declared);
    assert!(declared.len() > 5, "{declared:?}");
    for item in declared {
        let (folder, package) = item.split_once(": ").unwrap();
        assert_eq!(package, format!("package portolan:{};", folder.replace('-', "@")));
    }
}
