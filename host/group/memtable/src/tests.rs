use std::collections::BTreeMap;

use proptest::prelude::*;

use crate::{NewRow, Revisions, Row, Table};

type Model = BTreeMap<String, (Revisions, Vec<u8>)>;

fn content(row: &Row<'_>) -> (Revisions, Vec<u8>) {
    assert_eq!(row.value_len(), row.value().len());
    (row.revisions(), row.value().to_vec())
}

fn rows_from(table: &Table, key: &str) -> Vec<(String, (Revisions, Vec<u8>))> {
    let rows = table.rows_from(key);
    rows.map(|row| (row.key(), content(&row))).collect()
}

fn put(table: &mut Table, key: &str, value: &str) {
    let (created, modified) = (1_000_000, 2_000_000);
    table.put(key, value.to_owned().into(), &mut |_| Revisions { created, modified });
}

/// Generates values of every size class that is stored differently, more or less compressible.
fn value() -> impl Strategy<Value = Vec<u8>> {
    let piece = prop_oneof![
        prop::collection::vec(0..3_u8, 0..20),
        prop::collection::vec(any::<u8>(), 0..200)
    ];
    let times = prop_oneof![100 => 1..3_usize, 20 => 3..60_usize, 1 => Just(1_000)];
    (piece, times).prop_map(|(piece, times)| piece.repeat(times))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    /// The generated keys test prefix and suffix compression in the middle of a UTF-8 character: `é` and `è` share
    /// their first byte, `é` and `©` their last.
    #[test]
    fn a_table_behaves_like_a_map_and_its_clones_do_not_change(
        compresses: bool,
        is_sorted: bool,
        mut changes in prop::collection::vec(("[aéè©/]{0,5}", prop::option::weighted(0.8, value()), any::<u64>()), 0..900),
    ) {
        if is_sorted {
            let half = changes.len() / 2;
            changes[..half].sort();
        }
        let (mut table, mut model, mut clones) = (Table::new(compresses), Model::new(), vec![]);
        let deletes = changes.iter().map(|(key, _, number)| (key.clone(), None, *number));
        for (key, value, number) in changes.iter().cloned().chain(deletes) {
            let old = model.remove(&key);
            match value {
                Some(value) => {
                    let revisions = Revisions { created: number % 200, modified: number };
                    table.put(&key, value.clone().into(), &mut |row| {
                        assert_eq!(row.as_ref().map(content), old);
                        revisions
                    });
                    model.insert(key.clone(), (revisions, value));
                }
                None => prop_assert_eq!(table.remove(&key), old.map(|it| it.1.len())),
            }
            prop_assert_eq!(table.get(&key).as_ref().map(content), model.get(&key).cloned());
            prop_assert_eq!(table.len(), model.len());
            if number % 50 == 0 {
                clones.push((table.clone(), model.clone(), key));
            }
        }
        prop_assert!(table.is_empty() && rows_from(&table, "").is_empty());
        for (table, mut model, key) in clones {
            prop_assert_eq!(rows_from(&table, ""), Vec::from_iter(model.clone()));
            prop_assert_eq!(rows_from(&table, &key), Vec::from_iter(model.split_off(&key)));
        }
    }

    /// Inserts several sorted batches of keys, which fall before, between and on top of earlier batches. Some keys
    /// share a prefix longer than the eight bytes that the tree's inner nodes compare at once.
    #[test]
    fn put_ascending_has_the_same_result_as_single_puts(
        compresses: bool,
        runs in prop::collection::vec(("(|a/|a/long/folder/|b)", 0..900_u64, 0..400_usize, 1..4_usize), 1..8),
    ) {
        let (mut table, mut model) = (Table::new(compresses), Model::new());
        for (run, (folder, first, count, step)) in runs.into_iter().enumerate() {
            let (mut rows, mut expected, mut replaced) = (vec![], vec![], vec![]);
            for number in (first..).step_by(step).take(count) {
                let key = format!("{folder}{number:04}");
                let value = key.repeat(run * 7).into_bytes();
                let revisions = Revisions { created: number, modified: run as u64 };
                rows.push(NewRow { key: key.as_str().into(), revisions, value: value.clone().into() });
                expected.extend(model.insert(key.clone(), (revisions, value)).map(|old| (key, old.1.len())));
            }
            table.put_ascending(rows, &mut |key, length| replaced.push((key.to_owned(), length)));
            prop_assert_eq!((replaced, table.len()), (expected, model.len()));
        }
        prop_assert_eq!(rows_from(&table, ""), Vec::from_iter(model.clone()));
        for (key, (_, value)) in model {
            prop_assert_eq!(table.remove(&key), Some(value.len()));
        }
        prop_assert!(table.is_empty());
    }
}

#[test]
fn alike_documents_take_a_fraction_of_their_size_also_after_they_change_their_shape() {
    let (mut table, mut text) = (Table::new(true), 0);
    let name = |number: usize| format!("host-{}.example.com", number * 7_919 % 10_000);
    let key = |number| format!("ours/example.com/{}", name(number));
    for number in 0..10_000 {
        put(&mut table, &key(number), r#"{"pending":true}"#);
    }
    for number in 0..10_000 {
        let (name, [high, low]) = (name(number), (number as u16).to_be_bytes());
        let document = format!(
            r#"{{"version":1,"written_by":"0.1.0","document":{{"place":{{"binding":"here","since":7,"plugin":"local"}},
            "sets":[{{"key":{{"name":"{name}","type":"A","line":"default"}},"ttl":300,"values":["10.0.{high}.{low}"]}}]}}}}"#
        );
        put(&mut table, &key(number), &document);
        text += key(number).len() + document.len();
    }
    let full = table.heap_bytes();
    assert!(full < text / 4, "{full} of {text}");

    for number in 100..10_000 {
        table.remove(&key(number));
    }
    assert!(table.heap_bytes() < full / 40, "{}", table.heap_bytes());
}
