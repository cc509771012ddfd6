//! Summarises the warnings of many clusters, because identically configured servers all produce the same warnings.

use std::collections::BTreeMap;

use portolan_types::{Message, message};

/// How many warnings of one kind are shown. The full list is in each cluster's view in the status.
const SHOWN: usize = 3;

/// Returns the first few warnings of each kind, each prefixed with its cluster's name. If a kind has more warnings,
/// their total count is added.
pub(super) fn summarise<'a>(
    warnings: impl Iterator<Item = (&'a str, &'a Message)>,
) -> Vec<Message> {
    let mut kinds = BTreeMap::<_, Vec<_>>::new();
    for (cluster, warning) in warnings {
        kinds.entry(kind(warning)).or_default().push((cluster, warning));
    }
    let mut lines = Vec::new();
    for alike in kinds.into_values() {
        let (shown, count) = (alike.iter().take(SHOWN), alike.len());
        lines.extend(shown.map(|(cluster, warning)| {
            message!("status-cluster-cluster-warning", "cluster {cluster}: {warning}")
                .filled(&[("NS/NAME", cluster)])
        }));
        if count > SHOWN {
            lines.push(message!("status-warnings-kind", "there are {count} warnings of that kind; `portolan status --json` has all, under `clusters`"));
        }
    }
    lines
}

/// The key for grouping similar cluster warnings: the warning's words, without those that contain digits, such as
/// addresses.
fn kind(warning: &str) -> Vec<&str> {
    let words = warning.split(' ');
    words.filter(|word| !word.bytes().any(|it| it.is_ascii_digit())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_like_warnings_do_not_hide_another() {
        let common =
            Vec::from_iter((0..1_000).map(|port| format!("at db:{port}, `appendonly` is off")));
        let common = Vec::from_iter(common.iter().map(Message::verbatim));
        let (common, other) =
            (common.iter().map(|it| ("ns/a", it)), "at db:1, `use-rsid-psync` is off".into());
        let lines = summarise(common.chain([("ns/b", &other)]));
        assert_eq!(lines[0], "cluster ns/a: at db:0, `appendonly` is off");
        assert!(lines[SHOWN].starts_with("there are 1000 warnings"));
        assert_eq!(lines[SHOWN + 1..], ["cluster ns/b: at db:1, `use-rsid-psync` is off"]);
    }
}
