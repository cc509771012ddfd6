//! The names that options had in earlier releases. They are read for ever, in the file and as variables.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// An option's former name. The new one is in the same section.
#[derive(Debug)]
pub(crate) struct OldName {
    pub(crate) old: &'static str,
    pub(crate) new: &'static str,
    /// Converts a value of the old option to the equivalent value of the new one.
    pub(crate) convert: fn(&str) -> &str,
}

pub(crate) const OLD_NAMES: &[OldName] = &[OldName {
    old: "sandbox.grant_url",
    new: "sandbox.server",
    convert: without_path_of_providers,
}];

impl OldName {
    /// Renames the option in a parsed file. Returns the old key's byte offset, and whether it is ignored because the
    /// new name is also set. None if the file lacks the old name.
    pub(crate) fn rename(&self, file: &mut DeTable<'_>) -> Option<(usize, bool)> {
        let mut sections = self.old.split('.');
        let (old, new) = (sections.next_back()?, self.new.rsplit('.').next()?);
        let section =
            sections.try_fold(file, |table, name| match table.get_mut(name)?.get_mut() {
                DeValue::Table(section) => Some(section),
                _ => None,
            })?;
        let (key, mut value) = section.remove_entry(old)?;
        if let DeValue::String(text) = value.get_mut() {
            *text = (self.convert)(text).to_owned().into();
        }
        let is_ignored = section.contains_key(new);
        if !is_ignored {
            section.insert(Spanned::new(key.span(), new.into()), value);
        }
        Some((key.span().start, is_ignored))
    }
}

/// Converts the old option `grant_url` to the new option `server`. The old one is the URL of the providers' API, and
/// the new one is the daemon's base URL.
fn without_path_of_providers(url: &str) -> &str {
    let url = url.trim_end_matches('/');
    url.strip_suffix("/api/v1/dns/providers").unwrap_or(url)
}

/// The warning for an option's old name. If both names are set, the new one wins.
pub(crate) fn note(old: &str, new: &str, is_ignored: bool) -> String {
    match is_ignored {
        true => format!("{old} is ignored, because its new name {new} is set, too"),
        false => format!("{old} still works, but its name is now {new}"),
    }
}
