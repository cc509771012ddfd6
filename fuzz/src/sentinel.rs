//! What clients send to the Sentinel port.

use portolan_sentinel::glob::matches;
use portolan_sentinel::request::{MAX_BYTES, MAX_WORDS, parse};

pub(crate) const COMMANDS: [&str; 2] =
    ["*2\r\n$10\r\nPSUBSCRIBE\r\n$9\r\n[-+]sdown\r\n", "psubscribe \"*[^a-c]\\?\" '+s*'\r\n"];

/// A command keeps the limits, and does not depend on how it is cut into packets. Any word is a pattern.
pub(crate) fn command(input: &[u8]) -> bool {
    let verdict = parse(input);
    let early = parse(&input[..input.len() / 2]);
    assert!(early == Ok(None) || early == verdict);
    let Ok(Some(request)) = &verdict else {
        assert!(verdict.is_err() || input.len() < MAX_BYTES);
        return false;
    };
    assert!(request.length <= MAX_BYTES && request.words.len() <= MAX_WORDS);
    assert_eq!(parse(&input[..request.length]), verdict);
    assert_eq!(parse(&input[..request.length - 1]), Ok(None));
    for &word in &request.words {
        let escaped = Vec::from_iter(word.iter().flat_map(|byte| [b'\\', *byte]));
        assert!(matches(&escaped, word));
        if matches(word, b"+sdown") {
            assert!(matches(&[b"*", word].concat(), b"+s+sdown"));
        }
    }
    true
}
