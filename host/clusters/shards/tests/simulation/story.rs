//! Recognises a situation in the trace of a run, so that a pinned seed can assert that it still plays it.
//!
//! A story is a list of steps, each of which matches a part of a later line than the step before:
//! * `*` stands for any text. `$a` stands for a server or a number, and for the same one in all steps.
//! * `+500 …` must come within 500 ms of the step before.
//! * `no …` must not occur between the steps around it.

use std::collections::BTreeMap;

pub(crate) type Story = &'static [&'static str];

/// What the variables of a story stand for.
type Cast<'a> = BTreeMap<char, &'a str>;

pub(crate) fn plays(trace: &[String], story: Story) -> bool {
    // Events name a server by its address, and faults by its host name.
    let timed = |line: &String| {
        let (ms, text) = line.split_once(" ms ").unwrap();
        let text = text.replace(":6666", "").replace(":6379", "").replace("10.0.0.", "host");
        (ms.trim().parse::<u64>().unwrap(), text)
    };
    goes_on(&Vec::from_iter(trace.iter().map(timed)), story, 0, &Cast::new())
}

fn goes_on<'a>(lines: &'a [(u64, String)], story: &[&str], since_ms: u64, cast: &Cast<'a>) -> bool {
    let forbidden = story.first().and_then(|it| it.strip_prefix("no "));
    let Some((step, rest)) = story[usize::from(forbidden.is_some())..].split_first() else {
        return true;
    };
    let (until_ms, step) = match step.strip_prefix('+').and_then(|it| it.split_once(' ')) {
        Some((ms, step)) => (since_ms + ms.parse::<u64>().unwrap(), step),
        None => (u64::MAX, *step),
    };
    for (at, (ms, text)) in lines.iter().enumerate().take_while(|(_, it)| it.0 <= until_ms) {
        if find(step, text, cast).is_some_and(|it| goes_on(&lines[at + 1..], rest, *ms, &it)) {
            return true;
        }
        if forbidden.is_some_and(|it| find(it, text, cast).is_some()) {
            break;
        }
    }
    false
}

/// Matches `pattern` anywhere in `text`. A variable begins a word.
fn find<'a>(pattern: &str, text: &'a str, cast: &Cast<'a>) -> Option<Cast<'a>> {
    let is_in_word = |at: usize| text[..at].ends_with(char::is_alphanumeric);
    let starts = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    starts
        .filter(|at| !(pattern.starts_with('$') && is_in_word(*at)))
        .find_map(|at| begins(pattern, &text[at..], cast))
}

fn begins<'a>(pattern: &str, text: &'a str, cast: &Cast<'a>) -> Option<Cast<'a>> {
    let (literal, pattern) = pattern.split_at(pattern.find(['*', '$']).unwrap_or(pattern.len()));
    let text = text.strip_prefix(literal)?;
    let mut pattern = pattern.chars();
    match pattern.next() {
        None => Some(cast.clone()),
        Some('*') => find(pattern.as_str(), text, cast),
        Some(_) => {
            let (word, text) =
                text.split_at(text.find(|it: char| !it.is_alphanumeric()).unwrap_or(text.len()));
            word.trim_start_matches("host").parse::<u64>().ok()?;
            let mut cast = cast.clone();
            let is_same = *cast.entry(pattern.next()?).or_insert(word) == word;
            begins(pattern.as_str(), text, &cast).filter(|_| is_same)
        }
    }
}

#[test]
fn a_story_needs_the_same_server_the_order_and_the_time() {
    let trace =
        ["10 ms  host1: Killed", "20 ms  host12 is mended", "900 ms  10.0.0.1:6379 is mended"];
    let plays = |story| plays(&trace.map(str::to_owned), story);
    assert!(plays(&["$a: K*d", "no $a is mended", "+890 $a is mended"]));
    assert!(!plays(&["$a: Killed", "+889 $a is mended"]));
    assert!(!plays(&["$a: Killed", "no is mended", "$a is mended"]));
    assert!(!plays(&["$a is mended", "$a: Killed"]));
}
