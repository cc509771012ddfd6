//! BIND's `$GENERATE`: one record for each number of a range.

/// The numbers in a `$GENERATE` range, which has the form `start-stop` or `start-stop/step`.
pub(super) fn numbers(range: &str) -> Option<impl Iterator<Item = u32>> {
    let (range, step) = range.split_once('/').unwrap_or((range, "1"));
    let (start, stop) = range.split_once('-')?;
    let (start, stop, step): (u32, u32, usize) =
        (start.parse().ok()?, stop.parse().ok()?, step.parse().ok()?);
    (start <= stop && step > 0).then(|| (start..=stop).step_by(step))
}

/// Expands a `$GENERATE` template: the number replaces `$` and `${offset,width,base}`. `$$` and `\$` stand for a
/// literal `$`.
pub(super) fn expand(template: &str, number: u32) -> Option<String> {
    let (mut text, mut rest) = (String::new(), template);
    while let Some(at) = rest.find(['$', '\\']) {
        text.push_str(&rest[..at]);
        let mut after = rest[at + 1..].chars();
        rest = match (rest.as_bytes()[at], after.next()) {
            (b'\\', Some(escaped)) | (_, Some(escaped @ '$')) => {
                text.extend(['\\', escaped]);
                after.as_str()
            }
            (b'\\', None) => return None,
            (_, Some('{')) => {
                let (modifiers, after) = after.as_str().split_once('}')?;
                text.push_str(&modified(number, modifiers)?);
                after
            }
            _ => {
                text.push_str(&number.to_string());
                &rest[at + 1..]
            }
        };
    }
    Some(text + rest)
}

fn modified(number: u32, modifiers: &str) -> Option<String> {
    let mut fields = modifiers.splitn(3, ',');
    let number = number.checked_add_signed(fields.next()?.parse().ok()?)?;
    let width = usize::from(fields.next().unwrap_or("0").parse::<u8>().ok()?);
    // Nibble format: the hexadecimal digits from the lowest up, each as a label. The dots count towards the width.
    let nibbles = |digits: String| {
        let labels = digits.chars().rev().flat_map(|it| [it, '.']);
        labels.take(width.max(2 * digits.len() - 1)).collect()
    };
    let digits = width.div_ceil(2);
    Some(match fields.next().unwrap_or("d") {
        "d" => format!("{number:0width$}"),
        "o" => format!("{number:0width$o}"),
        "x" => format!("{number:0width$x}"),
        "X" => format!("{number:0width$X}"),
        "n" => nibbles(format!("{number:0digits$x}")),
        "N" => nibbles(format!("{number:0digits$X}")),
        _ => return None,
    })
}
