//! Matches a search text against names and other texts.

/// A case-insensitive substring search. It also finds an internationalised name by a part of its Unicode form.
#[derive(Debug, Clone, Default)]
pub struct TextFilter(String);

impl TextFilter {
    /// Creates a filter, ignoring spaces around `text`. An empty filter matches everything.
    pub fn new(text: &str) -> Self {
        Self(text.trim().to_lowercase())
    }

    /// Whether the filter is empty, and so matches everything.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether `text` contains the search text.
    pub fn matches(&self, text: &str) -> bool {
        if text.is_ascii() && self.0.is_ascii() {
            // Fast path for ASCII, which does not allocate.
            let part = self.0.as_bytes();
            let mut windows = text.as_bytes().windows(part.len().max(1));
            return part.is_empty() || windows.any(|it| it.eq_ignore_ascii_case(part));
        }
        text.to_lowercase().contains(&self.0)
            || unicode_name(text).is_some_and(|name| name.contains(&self.0))
    }
}

/// The Unicode form of an internationalised name (`xn--…`); `None` for any other text.
pub fn unicode_name(name: &str) -> Option<String> {
    if !name.contains("xn--") {
        return None;
    }
    let (unicode, outcome) = idna::domain_to_unicode(name);
    outcome.ok().map(|()| unicode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_found_in_any_case_and_script() {
        let finds = |part, text| TextFilter::new(part).matches(text);
        assert!(finds(" WWW.ex ", "www.Example.com") && finds("", "") && finds("é", "CAFÉ"));
        assert!(finds("例", "www.xn--fsqu00a.test") && finds("fsq", "www.xn--fsqu00a.test"));
        assert!(!finds("www.", "www") && !finds("测", "www.xn--fsqu00a.test"));
    }
}
