//! What clients send to the Sentinel port, and what Sentinels announce at a node.

use portolan_engine::Hello;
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

pub(crate) const HELLO: &str = "10.0.0.1,26379,3f2a,7,mymaster,fd00::2,6379,7";

/// Any client of a node can publish this. The name goes to the announced address, so it must be one short word.
pub(crate) fn hello(input: &[u8]) -> bool {
    let Some(hello) = Hello::parse(&String::from_utf8_lossy(input)) else {
        return false;
    };
    assert!(hello.name.len() <= 128 && !hello.name.contains(char::is_whitespace));
    assert_eq!(hello.sentinel.as_str().parse().as_ref(), Ok(&hello.sentinel));
    true
}
