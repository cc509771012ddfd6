//! The layout of the sections of `portolan status`.

/// A headline, and a table below it where there is one.
pub(super) fn section(headline: String, table: &str) -> String {
    match table {
        "" => headline,
        table => format!("{headline}\n{table}"),
    }
}

/// Counts each state, such as `2 up, 1 down`, in order of first appearance.
pub(super) fn count_by_state(states: impl Iterator<Item = String>) -> String {
    let mut counts: Vec<(String, usize)> = Vec::new();
    for state in states {
        match counts.iter_mut().find(|(known, _)| *known == state) {
            Some((_, count)) => *count += 1,
            None => counts.push((state, 1)),
        }
    }
    let texts = counts.iter().map(|(state, count)| format!("{count} {state}"));
    texts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_counted() {
        let states = ["up", "down", "up"].map(String::from).into_iter();
        assert_eq!(count_by_state(states), "2 up, 1 down");
        assert_eq!(count_by_state([].into_iter()), "");
    }
}
