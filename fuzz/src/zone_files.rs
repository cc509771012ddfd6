//! The files of a zone's import: tables, workbooks, zone files and JSON.

use portolan_dns::ZoneName;
use portolan_zone_files::tables::fixtures::xlsx;
use portolan_zone_files::{FileImport, ImportOptions, WorkbookFormat, ZoneSets, write_table};

const TABLE: &str =
    "类型,主机,线路,值,MX,TTL\nMX,@,广东电信,a.example,5,1分钟\nTXT,a,,\"b\"\"\",-,60\n";

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let json = r#"[{"name":"a","type":"A","ttl":1,"values":["192.0.2.1"]}]"#;
    vec![TABLE.into(), json.into(), xlsx(&[("a", TABLE)])]
}

/// What is read can be exported as a table, from which no set is lost unmentioned.
pub(crate) fn import(input: &[u8]) -> bool {
    let zone = ZoneName::parse("example.com").unwrap();
    let read = |bytes: &[u8]| {
        let file = FileImport::read(&zone, bytes, &ImportOptions::default());
        file.ok().map(|file| file.unchecked(&ZoneSets::new()))
    };
    // No server reads an xls.
    let is_xls = WorkbookFormat::of(input) == Some(WorkbookFormat::Xls);
    let Some(first) = (!is_xls).then(|| read(input)).flatten() else {
        return false;
    };
    if !first.sets.is_empty() {
        let table = write_table(&zone, &first.sets);
        let again = read(table.as_bytes()).unwrap();
        let is_each_counted = again.sets.len() + again.report.problems.len() >= first.sets.len();
        assert!(is_each_counted || !again.report.left_out.is_empty(), "{table}");
    }
    first.report.problems.is_empty()
}
