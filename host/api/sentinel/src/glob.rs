//! The patterns of `PSUBSCRIBE`: `*`, `?`, `[a-c]`, `[^a]` and `\`. As in Redis, no pattern is invalid.

/// Whether the pattern matches all of `text`. It takes at most as many steps as the product of their lengths.
pub fn matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
    // Backtrack only to the last `*`: an earlier one never needs to match more of the text.
    let mut last_star = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            pattern = rest;
            last_star = Some((rest, text));
            continue;
        }
        let [byte, later @ ..] = text else {
            return pattern.is_empty();
        };
        (pattern, text) = match (step(pattern, *byte), last_star) {
            (Some(rest), _) => (rest, later),
            (None, Some((rest, [_, shorter @ ..]))) => *last_star.insert((rest, shorter)),
            (None, _) => return false,
        };
    }
}

/// Matches `byte` against the first element of a glob pattern (a literal, `?` or a `[...]` class). On a match, returns
/// the pattern after that element.
fn step(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    match pattern {
        [] => None,
        [b'?', rest @ ..] => Some(rest),
        [b'[', b'^', rest @ ..] => class(rest, byte, false),
        [b'[', rest @ ..] => class(rest, byte, true),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte).then_some(rest),
    }
}

fn class(mut pattern: &[u8], byte: u8, must_contain: bool) -> Option<&[u8]> {
    let mut contains = false;
    loop {
        let (from, to, rest) = match pattern {
            [b']', rest @ ..] | rest @ [] => return (contains == must_contain).then_some(rest),
            [b'\\', one, rest @ ..] => (one, one, rest),
            [from, b'-', to, rest @ ..] => (from.min(to), from.max(to), rest),
            [one, rest @ ..] => (one, one, rest),
        };
        contains |= (*from..=*to).contains(&byte);
        pattern = rest;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn patterns_support_character_classes_and_escapes() {
        for pattern in ["*", "[-+]sdown", "?[t-r]*n", "[^-]sdow[n", "\\+s*", "[\\]+]*"] {
            assert!(matches(pattern.as_bytes(), b"+sdown"), "{pattern}");
        }
        for pattern in ["", "sdown", "[^+]*", "\\*", "+sdown?", "[]*", "+SDOWN"] {
            assert!(!matches(pattern.as_bytes(), b"+sdown"), "{pattern}");
        }
    }

    /// A reference matcher that tries every length for every `*`.
    fn exhaustive(pattern: &[u8], text: &[u8]) -> bool {
        match (pattern, text) {
            ([b'*', rest @ ..], _) => (0..=text.len()).any(|at| exhaustive(rest, &text[at..])),
            (_, [byte, later @ ..]) => step(pattern, *byte).is_some_and(|it| exhaustive(it, later)),
            (_, []) => pattern.is_empty(),
        }
    }

    proptest! {
        #[test]
        fn matching_agrees_with_an_exhaustive_search(
            pattern in r"(a|b|\*|\*a|\?|\[\^a\]|[\[\]\\-]){0,6}",
            text in "[ab]{0,7}",
        ) {
            let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
            prop_assert_eq!(matches(pattern, text), exhaustive(pattern, text));
        }
    }
}
