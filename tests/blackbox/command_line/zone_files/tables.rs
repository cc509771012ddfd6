//! The table of a vendor becomes what clients get, over HTTP and on the command line.

use portolan_zone_files::tables::fixtures::xlsx;
use serde_json::json;

use super::{Scene, ZONE};
use crate::command_line::ran::{command, ran};

const TABLE: &str = "\
记录类型,主机记录,解析线路,记录值,MX优先级,TTL值,状态(暂停/正常),备注
A,www,默认,192.0.2.1,,600,正常,官网
A,www,默认,192.0.2.2,,600,暂停,
A,www,中国电信,192.0.2.3,,600,正常,
A,office,机房,192.0.2.4,,600,正常,
MX,@,默认,mx.example.net,5,600,正常,
";

#[tokio::test]
async fn a_workbook_is_previewed_imported_and_exported_again() {
    let scene = Scene::new().await;
    let (client, root) = (scene.group.client(0), format!("/api/v1/dns/zones/{ZONE}"));
    let import = async |query: &str, etag: &str, file: &[u8]| {
        let (path, headers) = (format!("{root}/import?{query}"), [("if-match", etag)]);
        client.send("POST", &path, &headers, file.to_vec()).await.unwrap()
    };

    let workbook = xlsx(&[(ZONE, TABLE)]);
    let dry_run = import("dry_run=true", "*", &workbook).await;
    let (preview, etag) = (dry_run.json(), dry_run.header("etag"));
    assert_eq!(preview["counts"]["added"], 3, "{preview}");
    assert_eq!(preview["problems"][0]["place"], "row 5", "no provider has that line: {preview}");
    let refusal = import("", etag, &workbook).await;
    assert_eq!((refusal.status, &refusal.json()["error"]["at"]), (422, &json!("row 5")));

    assert_eq!(import("", etag, b"old 60 A 192.0.2.9").await.status, 200);
    assert_eq!(import("skip=true&replace=true", etag, &workbook).await.status, 412);
    let done = import("skip=true&replace=true", "*", &workbook).await.json();
    assert_eq!(done["counts"], json!({"added": 3, "changed": 0, "deleted": 1, "unchanged": 0}));
    scene.answers("www", "A", &["192.0.2.1"]).await;

    for format in ["zone", "csv", "json"] {
        let export = client.get(&format!("{root}/export?format={format}")).await;
        let again = import("replace=true", "*", export.body.as_bytes()).await.json();
        assert_eq!(again["changes"], json!([]), "{format}: {again}");
        assert_eq!(again["counts"]["unchanged"], 3, "{format}: {again}");
    }

    let file = scene.file("records", &TABLE.replace("192.0.2.3", "192.0.2.5"));
    let adopt = format!("dns adopt {ZONE} www --file {file} --skip");
    let said = ran(&mut command(&scene.group, &adopt)).await.done();
    for words in ["-> 600 192.0.2.5 (adopted)", "2 record sets changed", "dns propose"] {
        assert!(said.contains(words), "{said}");
    }
}
