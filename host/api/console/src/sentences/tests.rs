use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::pattern::{Part, parts, texts};
use super::*;

/// The strings within these are for the log, or for programmers.
const NOT_FOR_OPERATORS: [&str; 13] = [
    "trace!(",
    "debug!(",
    "info!(",
    "warn!(",
    "error!(",
    "info_span!(",
    "assert!(",
    "assert_eq!(",
    "unreachable!(",
    "panic!(",
    ".expect(",
    "#[",
    "#![",
];

fn host() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The files of Rust at or below a path, without tests and without the descriptions of metrics.
fn sources(path: &Path) -> Vec<PathBuf> {
    let stem = path.file_stem().unwrap().to_str().unwrap();
    let is_of_tests =
        ["tests", "suite", "twin", "simulation", "fixtures", "testing"].contains(&stem);
    if is_of_tests || ["meter", "metrics", "gauges"].iter().any(|it| stem.ends_with(it)) {
        Vec::new()
    } else if path.is_dir() {
        let entries = fs::read_dir(path).unwrap();
        entries.flat_map(|entry| sources(&entry.unwrap().path())).collect()
    } else {
        Vec::from_iter(path.extension().filter(|it| *it == "rs").map(|_| path.to_owned()))
    }
}

fn product_code(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap();
    text.split("#[cfg(test)]\nmod tests {").next().unwrap().to_owned()
}

/// The sources that the files of sentences name.
fn named_sources() -> BTreeSet<PathBuf> {
    let lines = OF_SOURCES.iter().flat_map(|file| file.lines());
    let named = lines.filter(|line| !line.contains(" => "));
    let named = named.filter_map(|line| line.strip_prefix('[')?.strip_suffix(']'));
    named.flat_map(|path| sources(&host().join(path))).collect()
}

/// The strings in Rust code that have words, and may reach an operator.
fn sentences_in(code: &str) -> Vec<String> {
    let (mut found, mut rest) = (Vec::new(), code);
    // The brackets that are open within something whose strings do not count.
    let mut ignored = 0_usize;
    while let Some(at) = rest.find(['"', '\'', '/', '(', '[', ')', ']']) {
        let (before, after) = (&code[..=code.len() - rest.len() + at], &rest[at + 1..]);
        let past = |end: &str| after.split_once(end).map_or("", |it| it.1);
        rest = match rest.as_bytes()[at] {
            b'/' if after.starts_with('/') => past("\n"),
            b'"' if before.ends_with("r#\"") => past("\"#"),
            b'"' => {
                let (text, after) = string(after);
                found.extend((ignored == 0 && has_words(&text)).then_some(text));
                after
            }
            b'\'' if after.starts_with('\\') => after[2..].split_once('\'').unwrap().1,
            b'\'' if after.chars().nth(1) == Some('\'') => past("'"),
            b'(' | b'[' => {
                let begins = NOT_FOR_OPERATORS.iter().any(|it| before.ends_with(it));
                ignored += usize::from(ignored > 0 || begins && !after.starts_with("error("));
                after
            }
            b')' | b']' => {
                ignored = ignored.saturating_sub(1);
                after
            }
            _ => after,
        };
    }
    found
}

/// The string that begins here, and the code after it.
fn string(code: &str) -> (String, &str) {
    let (mut text, mut rest) = (String::new(), code);
    loop {
        let (plain, special) = rest.split_at(rest.find(['"', '\\']).unwrap());
        text += plain;
        rest = match special.as_bytes() {
            [b'"', ..] => return (text, &special[1..]),
            [_, b'\n', ..] => special[1..].trim_start(),
            [_, escaped, ..] => {
                text += &special[usize::from(b"\"\\".contains(escaped))..2];
                &special[2..]
            }
            _ => "",
        };
    }
}

fn has_words(text: &str) -> bool {
    let parts = parts(text.to_owned().leak());
    let has_word = texts(&parts).flat_map(words).any(|word| word.len() > 1);
    has_word && text.contains(' ') && !text.contains('\n')
}

/// The Chinese, with what stays foreign between `<` and `>`.
fn chinese(text: &str) -> String {
    let pieces = translate(text, &patterns_for(text)).into_iter();
    let pieces = pieces.map(|it| if it.is_foreign { format!("<{}>", it.text) } else { it.text });
    pieces.collect()
}

#[test]
fn sentences_are_found_in_code() {
    let code = r#"// "a comment"
        #[error("it is {0}")] #[allow(x, reason = "for us")]
        warn!(a = f("the log"), "more log"); let c: &'a str = ['"', '\'']; "word"; "{a}: {b}";
        format!("a \"new\" \
                 sentence")"#;
    assert_eq!(sentences_in(code), ["it is {0}", "a \"new\" sentence"]);
}

#[test]
fn each_sentence_has_its_chinese_and_each_chinese_its_sentence() {
    let listed = Vec::from_iter(entries(&OF_SOURCES).map(|it| it.0));
    let mut unused = BTreeSet::from_iter(listed.iter().copied());
    assert_eq!(unused.len(), listed.len(), "a sentence is listed twice");
    let (known, mut missing) = (unused.clone(), Vec::new());
    for file in named_sources() {
        for sentence in sentences_in(&product_code(&file)) {
            unused.remove(sentence.as_str());
            if !known.contains(sentence.as_str()) {
                missing.push(format!("{}: {sentence}", file.display()));
            }
        }
    }
    assert!(
        missing.is_empty() && unused.is_empty(),
        "add to the console's sentences/*.txt: {missing:#?}\nremove there: {unused:#?}"
    );
}

#[test]
fn whatever_makes_troubles_or_events_is_among_the_sources() {
    let named = named_sources();
    for area in ["status", "sites", "dns", "clusters", "wasm", "group", "api", "portolan"] {
        for file in sources(&host().join(area)) {
            let code = product_code(&file);
            // The watcher of the plugins' directory has the events of the file system.
            let makes_events = code.contains("(EventKind::") && !code.contains("use notify");
            let makes_some = makes_events || code.contains("Trouble::new(");
            assert!(
                !makes_some || named.contains(&file),
                "name {} in sentences/*.txt",
                file.display()
            );
        }
    }
}

#[test]
fn each_pattern_keeps_its_holes_and_matches_what_is_made_from_it() {
    let holes = |parts: &[Part]| -> BTreeSet<String> {
        let names = parts.iter().filter_map(|part| match part {
            Part::Hole(name, _) => Some(name.clone()),
            Part::Text(_) => None,
        });
        names.collect()
    };
    for pattern in PATTERNS.values().flatten() {
        assert_eq!(holes(&pattern.english), holes(&pattern.chinese), "{pattern:?}");
        let text = String::from_iter(pattern.english.iter().map(|part| match part {
            Part::Text(text) => *text,
            Part::Hole(..) => "7",
        }));
        let shown = chinese(&text).replace("<7>", "7");
        assert!(shown != text && !shown.starts_with('<'), "{text}: {shown}");
    }
}

#[test]
fn sentences_within_sentences_are_translated_and_other_texts_stay() {
    for (english, expected) in [
        (
            "down: CT (ipv4) goes from sh to bj, gz: sh is draining, and only the last resort is left",
            "down：线路 CT（ipv4）从 sh 切换到 bj, gz：sh 已摘流，只剩兜底站点",
        ),
        (
            "the site sh, shop at sh: down (tcp :80 at 192.0.2.1: connection refused; 2 of 3 voters see it down, 1 up)",
            "站点 sh，sh 上的 shop：故障（192.0.2.1 上的 tcp :80：连接被拒绝；3 个投票成员中有 2 个判定为故障，1 个判定为正常）",
        ),
        (
            "b:1 takes over shard 0 from a:1, which 3 of 3 voters cannot reach; 5 writes at least are given up (sequence 9)",
            "b:1 接替 a:1 成为分片 0 的主节点，3 个投票成员中有 3 个无法访问原主节点；至少丢失 5 次写入（序列号 9）",
        ),
        (
            "the zone a.example cannot be kept in sync at ali: throttled: Too many calls; not found: key",
            "域名 a.example 无法同步（服务商 ali）：被限流：<Too many calls; not found: key>",
        ),
        ("values[0]: `a b` is not an IPv4 address", "values[0]：`a b` 不是 IPv4 地址"),
        ("Something went wrong at 12:00, sorry", "<Something went wrong at 12:00, sorry>"),
        ("192.0.2.1, 192.0.2.2", "192.0.2.1, 192.0.2.2"),
    ] {
        assert_eq!(chinese(english), expected);
    }
}

#[test]
fn a_text_that_can_be_read_in_countless_ways_loses_nothing() {
    let text = "it is X at X: X, X (X); ".repeat(160);
    assert_eq!(chinese(&text).matches('X').count(), 5 * 160);
}

#[test]
fn a_text_is_only_text() {
    let text = "throttled: <b>slow down</b> `<i>`";
    let expected =
        "被限流：<span lang=\"en\">&lt;b&gt;slow down&lt;&#x2f;b&gt; </span><code>&lt;i&gt;</code>";
    assert_eq!(html(&translate(text, &patterns_for(text))), expected);
}
