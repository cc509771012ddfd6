//! The order of versions. A manifest may have any text as its version, so this extends semantic versioning.

/// A component of a version. Numbers sort before words, as in semantic versioning.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part<'a> {
    Number(u64),
    Word(&'a str),
}

/// Sorts versions by how much a user would prefer them: any release over any pre-release, then the higher one.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Preference<'a> {
    is_release: bool,
    numbers: Vec<Part<'a>>,
    pre_release: Vec<Part<'a>>,
}

impl<'a> Preference<'a> {
    pub(crate) fn of(version: &'a str) -> Self {
        let version = version.strip_prefix('v').unwrap_or(version);
        let (version, _build) = version.split_once('+').unwrap_or((version, ""));
        let (numbers, pre_release) = version.split_once('-').unwrap_or((version, ""));
        Self {
            is_release: pre_release.is_empty(),
            numbers: parts(numbers),
            pre_release: parts(pre_release),
        }
    }
}

fn parts(text: &str) -> Vec<Part<'_>> {
    let parts = text.split(['.', '-']);
    Vec::from_iter(parts.map(|it| it.parse().map_or(Part::Word(it), Part::Number)))
}
