//! How much memory a JSON text takes once it is parsed, before it is parsed.

/// What a member lets one request build by default, and the command line one file, in bytes.
pub const MAX_TREE_BYTES: usize = 512 << 20;

/// The first node of an object's B-tree, how many fields it holds, and what each further field takes.
const OBJECT: (usize, usize, usize) = (640, 11, 128);
/// The same for a list, whose room doubles.
const LIST: (usize, usize, usize) = (128, 4, 48);
/// What the allocator adds to a string.
const STRING: usize = 8;
/// `serde_json` reads no deeper.
const MAX_DEPTH: usize = 128;

/// About the size of the text's `serde_json::Value`, in bytes. That can be a hundred times the size of the text. For
/// what is not JSON, it covers the part that a parser would read.
pub fn tree_bytes(json: &[u8]) -> usize {
    // For each open object or list: how many more items fit, and what one takes after those.
    let (mut open, mut bytes) = (Vec::<(usize, usize)>::new(), 0);
    let mut rest = json.iter();
    while let Some(byte) = rest.next() {
        match byte {
            b'{' | b'[' if open.len() > MAX_DEPTH => break,
            b'{' | b'[' => {
                let (first, fitting, further) = if *byte == b'{' { OBJECT } else { LIST };
                let is_empty = matches!(rest.as_slice().first(), Some(b'}' | b']'));
                bytes += if is_empty { 0 } else { first };
                open.push((fitting - 1, further));
            }
            b'}' | b']' => drop(open.pop()),
            b',' => match open.last_mut() {
                Some((0, further)) => bytes += *further,
                Some((fitting, _)) => *fitting -= 1,
                None => break,
            },
            b'"' => {
                let before = rest.len();
                while rest.find(|it| matches!(it, b'"' | b'\\')) == Some(&b'\\') {
                    rest.next();
                }
                bytes += STRING + before - rest.len();
            }
            _ => {}
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn each(item: &str) -> usize {
        let list = |count| format!("[{}0]", format!("{item},").repeat(count));
        (tree_bytes(list(200).as_bytes()) - tree_bytes(list(100).as_bytes())) / 100
    }

    #[test]
    fn objects_weigh_most_and_marks_within_strings_nothing() {
        assert_eq!(each("0"), 48);
        assert_eq!(each("{}"), 48);
        assert_eq!(each(r#"{"":0}"#), 48 + 640 + 9);
        assert_eq!(each(r#""{[,\"\\""#), 48 + 16);
        assert!(each(r#"{"name":"www","type":"A","ttl":60,"values":["192.0.2.1"]}"#) < 1_000);
        assert!(tree_bytes(&[b'['; 1 << 20]) < 1 << 20);
    }
}
