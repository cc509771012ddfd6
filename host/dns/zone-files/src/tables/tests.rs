use std::io::{Read as _, Seek as _};

use crate::tables::fixtures::xlsx;
use crate::tables::sheet::{Collector, MAX_ROWS};
use crate::tables::workbook::{LimitedReader, unpack};
use crate::tables::{Sheet, TableError, WorkbookFormat, column_letters, read_delimited, write_csv};

/// Renders each row as `3: a|b`, with `#` before numeric cells.
fn listed(sheet: &Sheet) -> Vec<String> {
    let rows = sheet.rows.iter().map(|row| {
        let cells = row.cells.iter();
        let cells = cells.map(|it| format!("{}{}", if it.is_number { "#" } else { "" }, it.text));
        format!("{}: {}", row.number, Vec::from_iter(cells).join("|"))
    });
    rows.collect()
}

#[test]
fn rows_have_the_numbers_of_their_lines() {
    let text = "\na; b\u{a0};;\n;;\n\n\"c;\"\"\nd\";e\n\"f\" \"g\";h\"";
    let open = read_delimited(text, b';');
    assert_eq!(open, Err(TableError::OpenQuote(7)));
    let sheet = read_delimited(text.trim_end_matches('"'), b';').unwrap();
    let expected = ["2: a|b", "5: c;\"\nd|e", "7: \"f\" \"g\"|h"];
    assert_eq!(listed(&sheet), expected);
    let spaced = read_delimited("a   \"b c\" d", b' ').unwrap();
    assert_eq!(listed(&spaced), ["1: a|b c|d"]);
}

#[test]
fn an_open_quotation_mark_swallows_no_rows() {
    for text in ["a\nb,\"c\nd,e\n", "a\nb,\"c\nd,\"e\"\nf"] {
        assert_eq!(read_delimited(text, b','), Err(TableError::OpenQuote(2)));
    }
}

#[test]
fn csv_begins_with_a_byte_order_mark_for_excel() {
    let rows = [["电信", "a,\"b"].map(String::from)];
    assert_eq!(write_csv(rows), "\u{feff}电信,\"a,\"\"b\"\r\n");
    assert_eq!([0, 25, 26].map(column_letters), ["A", "Z", "AA"]);
}

#[test]
fn a_workbook_has_sheets_texts_and_numbers() {
    let file = xlsx(&[("一", "\n,默认,600.0,1.10"), ("~old", "a")]);
    let sheets = WorkbookFormat::of(&file).unwrap().read(&file).unwrap();
    assert_eq!(listed(&sheets[0]), ["2: |默认|#600|#1.1"]);
    let names = Vec::from_iter(sheets.iter().map(|it| (it.name.as_str(), it.is_hidden)));
    assert_eq!(names, [("一", false), ("~old", true)]);

    let cut = WorkbookFormat::Xlsx.read(&file[..file.len() / 2]);
    assert!(matches!(cut, Err(TableError::NotAWorkbook(_))));
    assert_eq!(unpack(&file, 500), Err(TableError::TooLargeUnpacked));
}

#[test]
fn a_workbook_is_not_read_over_and_over() {
    let bytes = vec![0; 2 << 20];
    let mut reader = LimitedReader::new(&bytes);
    let passes = [(); 3].map(|()| {
        reader.rewind().unwrap();
        reader.read_to_end(&mut Vec::new()).is_ok()
    });
    assert_eq!(passes, [true, true, false]);
}

#[test]
fn a_table_has_limits() {
    let wide = read_delimited(&format!("a\n{}b", ",".repeat(32)), b',');
    assert_eq!(wide, Err(TableError::TooManyColumns(2)));
    let (mut collector, mut sheet) = (Collector::default(), Sheet::default());
    let mut rows = (1..).map(|row| collector.add(&mut sheet, (row, 0), "a", false));
    assert_eq!(rows.position(|added| added.is_err()), Some(MAX_ROWS));
    let long = collector.add(&mut sheet, (1, 0), &"a".repeat(64 << 20), false);
    assert_eq!(long, Err(TableError::TooMuchText));
}
