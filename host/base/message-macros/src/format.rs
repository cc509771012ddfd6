//! The parts of a format string.

pub(crate) enum Part {
    /// Literal text, with its braces still doubled as in the format string.
    Text(String),
    /// A placeholder such as `{name:?}`. `spec` is its format specification with the colon, or empty.
    Hole { name: String, spec: String },
}

pub(crate) fn parts(format: &str) -> Vec<Part> {
    let (mut parts, mut text) = (Vec::new(), String::new());
    let mut rest = format.chars().peekable();
    while let Some(next) = rest.next() {
        if next != '{' {
            text.push(next);
        } else if rest.next_if_eq(&'{').is_some() {
            text += "{{";
        } else {
            let hole = String::from_iter(rest.by_ref().take_while(|it| *it != '}'));
            let (name, spec) = hole.split_at(hole.find(':').unwrap_or(hole.len()));
            parts.push(Part::Text(std::mem::take(&mut text)));
            parts.push(Part::Hole { name: name.to_owned(), spec: spec.to_owned() });
        }
    }
    parts.push(Part::Text(text));
    parts.retain(|it| !matches!(it, Part::Text(text) if text.is_empty()));
    parts
}

pub(crate) fn has_words(parts: &[Part]) -> bool {
    parts.iter().any(|it| matches!(it, Part::Text(text) if text.contains(char::is_alphabetic)))
}
