mod console;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use fluent_bundle::FluentResource;
use portolan_types::{Joined as _, message};

use super::chinese::FILES;
use super::*;

type Names = BTreeSet<String>;

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_')
}

/// Scans the Rust files under `path` for translatable messages, and maps each message id to the words in the code that
/// defines the message. Those words are a superset of the message's argument names.
fn collect(path: &Path, ids: &mut BTreeMap<String, Names>) {
    let stem = path.file_stem().unwrap().to_str().unwrap();
    if ["tests", "message-macros"].contains(&stem) {
    } else if path.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| collect(&entry.unwrap().path(), ids));
    } else if path.extension().is_some_and(|it| it == "rs") {
        let text = fs::read_to_string(path).unwrap();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for (at, start) in code.match_indices("message!(").chain(code.match_indices("#[message(")) {
            let (before, after) = (&code[..at], &code[at + start.len()..]);
            let Some(rest) = after.trim_start().strip_prefix('"') else { continue };
            let (id, _) = rest.split_once('"').unwrap();
            if !id.contains('{') {
                let call = &after[..end_of_call(after)];
                let error = before.rsplit_once("#[error(").filter(|_| start.starts_with('#'));
                // The command line prints the translated messages, so the remedy in a message must name a command and
                // not an API route. The `/v1` errors are exempt, because only programs read them.
                let has_route = [call, error.unwrap_or_default().1]
                    .iter()
                    .any(|it| it.contains("/api/v1") || it.contains("…/"));
                assert!(!has_route || id.starts_with("cocoa-"), "{id} names a route");
                let names = words(call).chain(words(error.unwrap_or_default().1));
                let names = Names::from_iter(names.map(str::to_lowercase));
                let known = ids.entry(id.to_owned()).or_insert_with(|| names.clone());
                known.retain(|it| names.contains(it));
            }
        }
    }
}

fn end_of_call(code: &str) -> usize {
    let (mut open, mut is_text, mut is_escaped) = (1, false, false);
    let is_end = |it: char| {
        is_text ^= it == '"' && !is_escaped;
        is_escaped = it == '\\' && !is_escaped;
        open += i32::from(it == '(' && !is_text) - i32::from(it == ')' && !is_text);
        open == 0
    };
    code.find(is_end).unwrap()
}

fn in_sources() -> BTreeMap<String, Names> {
    let mut ids = BTreeMap::new();
    collect(Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap(), &mut ids);
    ids
}

/// The id of each translation, with the arguments that it uses.
fn translated() -> Vec<(String, Names)> {
    let is_message = |entry: &&str| !entry.starts_with("word-") && !entry.starts_with("ui-");
    let mut all = Vec::new();
    for file in FILES {
        assert!(FluentResource::try_new(file.to_owned()).is_ok(), "{}", &file[..20]);
        for entry in file.replace("\n ", " ").lines().filter(is_message) {
            let Some((id, chinese)) = entry.split_once(" =") else { continue };
            let used = chinese.split("{ $").skip(1).filter_map(|it| words(it).next());
            all.push((id.to_owned(), used.map(str::to_owned).collect()));
        }
    }
    all
}

#[test]
fn each_message_has_a_translation_and_each_translation_a_message() {
    let (mut unseen, mut wrong) = (in_sources(), Vec::new());
    for (id, used) in translated() {
        let Some(names) = unseen.remove(&id) else {
            wrong.push(format!("{id} is there twice, or in no source"));
            continue;
        };
        wrong.extend(used.difference(&names).map(|it| format!("{id} has no argument {it}")));
    }
    wrong.extend(unseen.keys().map(|id| format!("{id} has no Chinese")));
    assert!(wrong.is_empty(), "in host/base/translations/zh: {wrong:#?}");
}

/// Translates a message, with untranslated parts between `<` and `>`.
fn chinese(message: &Message) -> String {
    translate(message).replace(BEGINS_FOREIGN, "<").replace(ENDS_FOREIGN, ">")
}

#[test]
fn a_command_is_completed_and_an_addendum_is_kept_in_both_languages() {
    let inner =
        message!("cluster-is-only-watched", "run `portolan cluster set NS/NAME --mode manage`");
    let outer = message!("status-cluster", "cluster {name}: {text}", name = "a/b", text = inner);
    let outer = outer.filled(&[("NS/NAME", &"a/b"), ("SHARD", &0)]);
    for text in [outer.to_string(), chinese(&outer)] {
        assert!(text.contains("`portolan cluster set a/b --mode manage`"), "{text}");
    }
    assert_eq!(outer.id(), Some("status-cluster"));
    let said = Message::verbatim("ERR no SHARD in `SHARD`, see `portolan node list SHARDS`");
    assert_eq!(said.clone().filled(&[("SHARD", &0)]), said);

    let addendum = Message::verbatim("groups: none");
    let refusal = message!("sign-in-no-role", "{name} has no role. {addendum}", name = "ann");
    assert!(chinese(&refusal).ends_with("<groups: none>"), "{}", chinese(&refusal));
}

#[test]
fn messages_within_messages_are_translated_and_other_texts_stay() {
    let throttled = |text| {
        message!("record-throttled", "reworded: {message}", message = Message::verbatim(text))
    };
    let list = [Message::word("down"), throttled("Too many calls; not found: key")].joined("; ");
    // A name must not be translated, even if it looks like known words or like part of a sentence.
    let name = "down, up";
    for (message, expected) in [
        (message!("{name}: {list}"), "down, up：故障；被限流：<Too many calls; not found: key>"),
        (message!("of-a-later-release", "it is {list}"), &format!("<it is {list}>")),
        (Message::verbatim("the site sh is down"), "<the site sh is down>"),
        (Message::verbatim("192.0.2.1, 192.0.2.2"), "192.0.2.1, 192.0.2.2"),
    ] {
        assert_eq!(chinese(&message), expected);
    }
}

#[test]
fn a_stored_message_whose_id_or_argument_is_gone_shows_its_english() {
    let stored = [
        message!("of-an-earlier-release", "the site {code} is down", code = "sh"),
        message!("record-throttled", "the site {code} is down", code = "sh"),
    ];
    for message in stored {
        for language in [Language::English, Language::Chinese] {
            assert_eq!(language.say(&message), "the site sh is down");
        }
    }
}

#[test]
fn accept_language_is_decided_by_weight_and_then_by_order() {
    for accepted in ["zh", "zh-CN,en", "de, en;q=0.5, ZH-TW; q=0.8"] {
        assert_eq!(Language::choose(accepted), Language::Chinese, "{accepted}");
    }
    for accepted in ["", "de", "en,zh", "zh;q=0"] {
        assert_eq!(Language::choose(accepted), Language::English, "{accepted}");
    }
}
