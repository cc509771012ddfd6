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

/// What the objects and lists of one document, or of one field in it, may take. That is about 12,000 objects, which no
/// settings of 64 KiB reach.
pub const MAX_FIELD_BYTES: usize = 8 << 20;
/// A collection of documents may take this many times its text. Record sets and sites take 20 to 40 times.
const MAX_DENSITY: usize = 48;

/// An object or a list that has begun.
struct Open<'a> {
    /// How many more items fit, and what one takes after those.
    room: (usize, usize),
    /// The length of the text from its beginning on, and the weight before it.
    start: (usize, usize),
    /// The name of the present field, with its quotes. It is empty in a list.
    field: &'a [u8],
}

/// About the size of the text's `serde_json::Value`, in bytes. That can be a hundred times the size of the text. For
/// what is not JSON, it covers the part that a parser would read.
pub fn tree_bytes(json: &[u8]) -> usize {
    weigh(json, |_, _| true).unwrap_or(usize::MAX)
}

/// Like [`tree_bytes`], but refuses an object or a list beyond [`MAX_FIELD_BYTES`]. Those at the paths of `collections`, and
/// above them, may be larger. There, `*` stands for any name.
///
/// # Errors
/// The path of the field with too many values.
pub fn bounded_tree_bytes(json: &[u8], collections: &[&[&str]]) -> Result<usize, Vec<String>> {
    weigh(json, |path, is_dense| {
        let leads_to = |it: &&[&str]| {
            path.len() <= it.len()
                && path.iter().zip(*it).all(|(name, it)| *it == "*" || name == it)
        };
        !is_dense && collections.iter().any(leads_to)
    })
}

/// `may_be_large` gets the path of each large object or list, and whether it exceeds [`MAX_DENSITY`].
fn weigh(
    json: &[u8],
    may_be_large: impl Fn(&[String], bool) -> bool,
) -> Result<usize, Vec<String>> {
    let close = |open: &mut Vec<Open<'_>>, left: usize, bytes: usize| {
        let Some(Open { start, .. }) = open.pop().filter(|it| bytes - it.start.1 > MAX_FIELD_BYTES)
        else {
            return Ok(());
        };
        let path = Vec::from_iter(
            open.iter().map(|it| serde_json::from_slice(it.field).unwrap_or_default()),
        );
        let is_dense = bytes - start.1 > 2 * MAX_FIELD_BYTES + (start.0 - left) * MAX_DENSITY;
        if may_be_large(&path, is_dense) { Ok(()) } else { Err(path) }
    };
    let (mut open, mut bytes, mut strings) = (Vec::<Open<'_>>::new(), 0, 0);
    let (mut rest, mut last_string) = (json.iter(), &json[..0]);
    while let Some(byte) = rest.next() {
        match byte {
            b'{' | b'[' if open.len() > MAX_DEPTH => break,
            b'{' | b'[' => {
                let (first, fitting, further) = if *byte == b'{' { OBJECT } else { LIST };
                open.push(Open {
                    room: (fitting - 1, further),
                    start: (rest.len(), bytes),
                    field: &[],
                });
                let is_empty = matches!(rest.as_slice().first(), Some(b'}' | b']'));
                bytes += if is_empty { 0 } else { first };
            }
            b'}' | b']' => close(&mut open, rest.len(), bytes)?,
            b':' => open.last_mut().into_iter().for_each(|it| it.field = last_string),
            b',' => match open.last_mut().map(|it| &mut it.room) {
                Some((0, further)) => bytes += *further,
                Some((fitting, _)) => *fitting -= 1,
                None => break,
            },
            b'"' => {
                let before = rest.len();
                while rest.find(|it| matches!(it, b'"' | b'\\')) == Some(&b'\\') {
                    rest.next();
                }
                strings += STRING + before - rest.len();
                last_string = &json[json.len() - before - 1..json.len() - rest.len()];
            }
            _ => {}
        }
    }
    while !open.is_empty() {
        close(&mut open, rest.len(), bytes)?;
    }
    Ok(bytes + strings)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn each(item: &str) -> usize {
        let list = |count| format!("[{}0]", format!("{item},").repeat(count));
        (tree_bytes(list(200).as_bytes()) - tree_bytes(list(100).as_bytes())) / 100
    }

    #[test]
    fn only_collections_of_ordinary_documents_may_be_large() {
        let refusal = |head: &str, item: &str| {
            let text = head.to_owned() + &format!("{item},").repeat(60_000);
            bounded_tree_bytes(text.as_bytes(), &[&["zones", "*", "records"]])
                .err()
                .map(|it| it.join("/"))
        };
        let record = r#"{"name":"a","type":"A","values":[{"content":"1.1.1.1"}]}"#;
        assert_eq!(refusal(r#"{"zones":{"a":{"ttl":1,"\u0072ecords":["#, record), None);
        assert_eq!(
            refusal(r#"{"zones":{"a":{"records":["#, r#"{"":0}"#).unwrap(),
            "zones/a/records"
        );
        assert_eq!(refusal(r#"{"zones":{"a":{"ignore":["#, record).unwrap(), "zones/a/ignore");
        assert_eq!(
            refusal(r#"{"zones":{"a":{"records":[{"records":["#, record).unwrap(),
            "zones/a/records//records"
        );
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
