//! Tests of importing tables. Their headers are those that `table/header.rs` lists as recorded; their rows are made up.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use encoding_rs::GBK;
use portolan_steering_store::records::RecordSpec;
use portolan_types::messages::Meaning;
use serde_json::{Value, from_value, json};

use super::{begin_with, listed, zone};
use crate::tables::fixtures::xlsx;
use crate::{
    CheckAnswer, CheckedImport, FileImport, ImportOptions, ZoneSets, to_specs, write_table,
};

const ALIBABA: &str = "\
记录类型,主机记录,解析线路,记录值,MX优先级,TTL值,状态(暂停/正常),备注
A,www,默认,192.0.2.1,,600,正常,官网
A,www,默认,192.0.2.2,,600,暂停,
A,www,中国电信_广东,192.0.2.3,,600,正常,
MX,@,默认,mx.example.net,5,3600,正常,
TXT,商店,默认,v=1 中,,600,正常,
NS,@,默认,dns1.example.net,,86400,正常,
显性URL,go,默认,https://example.net/,,600,正常,
";
const RECORDS: [&str; 4] = [
    "example.com MX: 3600 5 mx.example.net",
    "www A line CT-gd: 600 192.0.2.3",
    "www A: 600 192.0.2.1, 192.0.2.2 (switched off)",
    r#"xn--czrs0t TXT: 600 "v=1 \228\184\173""#,
];

fn read(bytes: impl AsRef<[u8]>) -> CheckedImport {
    let file = FileImport::read(&zone(), bytes.as_ref(), &ImportOptions::default());
    file.unwrap().unchecked(&ZoneSets::new())
}

fn refusal(bytes: impl AsRef<[u8]>) -> String {
    let file = FileImport::read(&zone(), bytes.as_ref(), &ImportOptions::default());
    file.unwrap_err().to_string()
}

#[test]
fn alibabas_table_becomes_sets_and_the_rest_is_listed() {
    let CheckedImport { sets, report } = read(ALIBABA);
    assert_eq!(listed(&sets), RECORDS);
    let left_out = [
        "row 3: the attributes in which the records of www.example.com A differ",
        "row 7: NS, which the zone's provider manages",
        "row 8: go.example.com is URL forwarding",
    ];
    begin_with(&report.left_out, &left_out);
    assert_eq!((report.notes, report.problems), (vec![], vec![]));
}

#[test]
fn table_imports_the_same_in_every_file_format_and_encoding() {
    let utf16 =
        |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    let reversed = |row: &str| Vec::from_iter(row.split(',').rev()).join(",") + "\n";
    let dnspod = "\
主机|类型|线路|记录值|MX优先级|权重|TTL|备注|状态|最后操作时间
www\tA\t默认\t192.0.2.1\t0\t-\t600\t\t正常\t2024-01-02 03:04:05
www\tA\t默认\t192.0.2.2\t0\t-\t600\t\t暂停\t2024-01-02 03:04:05
www\tA\t广东电信\t192.0.2.3\t0\t-\t10 分钟\t\t正常\t2024-01-02 03:04:05
@\tMX\t默认\tmx.example.net.\t5\t0\t3,600\t\t正常\t2024-01-02 03:04:05
商店\tTXT\t默认\t\"v=1 中\"\t0\t-\t600\t\t正常\t2024-01-02 03:04:05";
    let files: [Vec<u8>; 9] = [
        GBK.encode(&ALIBABA.replace('\n', "\r\n")).0.into_owned(),
        format!("\u{feff}{}", ALIBABA.replace(',', ";").replace("600;", "600,0;")).into(),
        utf16(&format!("\u{feff}{}", ALIBABA.replace(',', "\t")), u16::to_le_bytes),
        utf16(&format!("\u{feff}{ALIBABA}"), u16::to_be_bytes),
        format!("解析记录,,,\n导出时间,2024-01-02\n,,\n{ALIBABA}\n共 7 条\n").into(),
        String::from_iter(ALIBABA.lines().map(reversed)).into(),
        xlsx(&[("example.com", ALIBABA)]),
        dnspod.into(),
        json!(to_specs(&read(ALIBABA).sets)).to_string().into(),
    ];
    for (index, file) in files.iter().enumerate() {
        let CheckedImport { sets, report } = read(file);
        assert_eq!(report.problems, [], "file {index}");
        assert_eq!(listed(&sets), RECORDS, "file {index}");
    }
}

#[test]
fn a_value_that_cannot_be_decoded_is_a_problem_of_its_line() {
    let files: [(&[u8], &str); 8] = [
        (b"ok 60 A 192.0.2.1 ; caf\xe9\na 60 TXT \"; caf\xe9\"", "line 2"),
        (b"ok 60 A 192.0.2.1\ncaf\xe9 60 A 192.0.2.2", "line 2"),
        (b"ok 60 A 192.0.2.1\n$GENERATE 1-1 a$ 60 TXT \xe9", "line 2"),
        (b"ok 60 A 192.0.2.1\n$ORIGIN \xe9.\na.example.com. 60 CNAME b", "line 2"),
        (b"ok 60 A 192.0.2.1\na 60 A 192.0.2.2 ; caf\xe9 cf_tags=cf-proxied:true", "line 2"),
        (b"name,type,value\nok,A,192.0.2.1\na,TXT,caf\xe9\n", "row 3"),
        (b"name,type,value,remark\nok,A,192.0.2.1,\na,TXT,b,caf\xe9\n", "row 3"),
        (b"name,type,value\nok,A,192.0.2.1\na,TXT,Gr\xfcnde und M\xfcller\n", "row 3"),
    ];
    for (file, place) in files {
        let CheckedImport { sets, report } = read(file);
        let names = Vec::from_iter(sets.keys().map(|key| key.name.as_str()));
        assert_eq!(names, ["ok.example.com"], "{:?}", listed(&sets));
        let problem = report.problems[0].to_string();
        assert!(problem.starts_with(place) && problem.contains("neither UTF-8"), "{problem}");
    }
}

#[test]
fn only_the_records_of_the_zone_are_taken() {
    let table = |name: &str| {
        format!("Type,Host,Split Zone,Value,MX,TTL\nA,{name},Default,192.0.2.1,-,60\n")
    };
    let (ours, theirs) = (table("ours"), table("theirs"));
    let sheets = [
        ("说明", "a,b"),
        ("example.org", theirs.as_str()),
        ("~old", theirs.as_str()),
        ("Sheet1", ours.as_str()),
    ];
    let workbook = read(xlsx(&sheets));
    let left_out = [
        "sheet `~old`, row 1: the whole sheet, which is hidden",
        "sheet `说明`, row 1: the whole sheet, in which no row",
        "sheet `example.org`, row 2: a record of another zone, example.org",
    ];
    begin_with(&workbook.report.left_out, &left_out);
    let titled = format!("域名：example.com\n{ours}example.org\n{theirs}");
    let column = "域名,主机记录,记录类型,记录值,TTL\nexample.org,theirs,A,192.0.2.1,60\nExample.com.,ours,A,192.0.2.1,60";
    for import in [workbook, read(titled), read(column)] {
        assert_eq!(listed(&import.sets), ["ours A: 60 192.0.2.1"]);
    }
    let other = refusal(xlsx(&[("example.org", theirs.as_str())]));
    assert_eq!(other, "its records are those of example.org, not of example.com");
}

#[test]
fn invalid_cell_is_reported_with_its_row_and_column() {
    let table = "name,type,value,ttl,status,priority
a,A,192.0.2,60
,A,192.0.2.1,60
b,AA,192.0.2.1,60
c,A,192.0.2.1,soon
d,A,192.0.2.1,60,maybe
e,MX,mx.example.net,60
f,MX,5 mx.example.net,60,,10
g,TXT,one,two,60,on,0
1.10,A,192.0.2.1,60
h,TXT,12345678901234567890,60
lost";
    let problems = [
        "row 2, column C (value): `192.0.2` is not an IPv4 address",
        "row 3, column A (name): a name is empty",
        "row 4, column B (type): `AA` is not a record type",
        "row 5, column D (ttl): `soon` is not a number of seconds",
        "row 6, column E (status): `maybe` is neither",
        "row 7, column F (priority): an MX record needs a priority",
        "row 8, column F (priority): is 10, and the value has the priority 5",
        "row 9, column G: has no header",
        "row 10, column A (name): a spreadsheet has made `1.1` of",
        "row 11, column C (value): a spreadsheet has made",
        "row 12, column B (type): is empty",
    ];
    begin_with(&read(xlsx(&[("a", table)])).report.problems, &problems);
    let ambiguous = read("name,type,value,ttl\na,A,192.0.2.1,3.000").report;
    begin_with(&ambiguous.problems, &["row 2, column D (ttl): `3.000` is not"]);
    let pasted = read("name,type,value,ttl\na,TXT,v=spf1\u{a0}-all,６０").report;
    begin_with(&pasted.problems, &[]);
    begin_with(&pasted.notes, &["row 2: the value has a character that is invisible"]);
    for (file, cause) in [
        ("A,www,192.0.2.1", "no row names its columns"),
        ("type,value,ttl\nA,192.0.2.1,60", "row 1: the header has no column `name`"),
        ("host,name,type,value", "the columns A and B mean the same"),
        ("name,type,value\n", "no record found"),
        ("<html>", "HTML or XML"),
        ("{\"ResourceRecordSets\": []}", "no record found"),
        ("{\"result\": []}", "not an export of Portolan"),
        ("{\"zone\": \"example.org\", \"records\": []}", "those of example.org"),
    ] {
        assert!(refusal(file).contains(cause), "{file}: {}", refusal(file));
    }
    let commented = read("; name,type,value\n;;; 主机记录\nwww 60 A 192.0.2.1");
    assert_eq!(listed(&commented.sets), ["www A: 60 192.0.2.1"]);
}

#[test]
fn paused_records_give_way_and_weights_keep_their_meaning() {
    let CheckedImport { sets, report } = read(
        "主机记录,记录类型,记录值,TTL,状态,权重
a,CNAME,old.example.net,60,暂停
a,CNAME,new.example.net,600,正常
a,A,192.0.2.1,60,暂停
b,CNAME,x.example.net,60,正常
b,CNAME,y.example.net,60,正常
c,A,192.0.2.1,60,正常,1
c,A,192.0.2.1,60,暂停,1
d,A,192.0.2.1,60,正常,3
d,A,192.0.2.2,60,正常,1",
    );
    let expected = [
        "a CNAME: 600 new.example.net",
        "b CNAME: 60 x.example.net (weight 1), y.example.net (weight 1)",
        "c A: 60 192.0.2.1",
        "d A: 60 192.0.2.1 (weight 3), 192.0.2.2 (weight 1)",
    ];
    assert_eq!(listed(&sets), expected);
    let left_out = [
        "row 2: a.example.com CNAME is paused, and the name has another",
        "row 4: a.example.com A is paused, and a CNAME",
        "row 8: has the same value as row 7",
    ];
    begin_with(&report.left_out, &left_out);
    begin_with(&report.notes, &["row 5: is one of several CNAMEs", "row 7: has the weight 1"]);
}

fn line(column: &str, name: &str) -> String {
    let sets = read(format!("name,type,value,{column}\na,A,192.0.2.1,{name}")).sets;
    sets.into_keys().next().unwrap().line.into()
}

#[test]
fn lines_are_found_by_the_names_of_the_vendors_and_by_guessed_ones() {
    for (name, code) in [
        ("中国联通", "CU"),
        ("China Mobile", "CMCC"),
        ("海外", "OverSea"),
        ("中国地区", "country-CN"),
        ("中国教育网_北京", "CNEdu-bj"),
        ("China Telecom_Inner Mongolia", "CT-nm"),
        ("亚洲_不丹", "country-BT"),
        ("境外_欧洲", "continent-EU"),
        ("中国地区_西北", "cn_region_xibei"),
        ("中国电信_华南", "cn_telecom_huanan"),
        ("百度", "baidu"),
        ("CT-gd", "CT-gd"),
        ("CT-office", "CT-office"),
    ] {
        assert_eq!(line("解析线路", name), code);
    }
    for own in ["百度", "不丹"] {
        assert_eq!(line("线路", own), own);
    }
    // Each vendor's name for an ISP line in the DNSPod and Alibaba plugins' manifests must be imported as the line code
    // that the manifest gives it.
    for manifest in [
        include_str!("../../../../../plugins/dnspod/src/manifest.json"),
        include_str!("../../../../../plugins/alidns/src/manifest.json"),
    ] {
        let manifest: Value = serde_json::from_str(manifest).unwrap();
        for (code, name) in manifest["lines"].as_object().unwrap() {
            assert_eq!(line("line", name.as_str().unwrap()), *code);
        }
    }
}

#[test]
fn an_exported_table_has_no_formula() {
    let records = json!([
        {"name": "@", "type": "URL", "line": "+a", "set_id": "-1", "ttl": 60, "values": ["=1+1"]},
        {"name": "1-2", "type": "TXT", "ttl": 60, "values": ["=1+1"]},
    ]);
    let sets = read(records.to_string()).sets;
    let table = write_table(&zone(), &sets);
    let rows =
        [r#"'1-2,TXT,default,"""=1+1""",60,,enabled,,"#, "'@,URL,'+a,'=1+1,60,,enabled,'-1,"];
    assert_eq!(Vec::from_iter(table.lines().skip(1)), rows);
    assert_eq!(read(table).sets, sets);
}

#[test]
fn table_replaces_all_lines_and_sets_refused_by_the_server_become_problems() {
    let meaning = json!({"id": "dns-no-provider-here-lists-line", "args": {"unknown": "CT-gd"}});
    let meaning: &Meaning = &from_value(meaning).unwrap();
    let existing = read("name,type,line,value\nold,A,联通,192.0.2.9").sets;
    let options = ImportOptions { replace: true, ..ImportOptions::default() };
    let file = FileImport::read(&zone(), ALIBABA.as_bytes(), &options).unwrap();
    let server = |records: Vec<RecordSpec>| async move {
        if records.iter().any(|it| it.line.as_str() == "CT-gd") {
            CheckAnswer::Refused(
                "records: no provider has it".to_owned(),
                Some(meaning.clone()),
                (),
            )
        } else if records[0].rtype.is("MX") {
            CheckAnswer::Refused("records[0].values: no".to_owned(), None, ())
        } else {
            CheckAnswer::Accepted { unsupported: [].into(), refused: vec![], attributes: [].into() }
        }
    };
    let checking = pin!(file.check(&existing, server));
    let Poll::Ready(Ok(checked)) = checking.poll(&mut Context::from_waker(Waker::noop())) else {
        unreachable!("this server answers at once, and names what it refuses");
    };
    assert_eq!(listed(&checked.sets), RECORDS[2..]);
    let problems = ["row 4: records: no provider", "row 5: example.com MX, values: no"];
    begin_with(&checked.report.problems, &problems);
}
