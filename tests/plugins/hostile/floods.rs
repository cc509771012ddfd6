//! Too much of anything: lines, results, responses, calls, crashes, schemas.

use std::sync::Arc;

use portolan_sandbox::{Grants, Plugins, SandboxOptions, inspect};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::common::{
    Stub, grants, guest, load, manifest, options, refusal, sandbox, tell, with_manifest,
};
use crate::state::job;

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_lines_fills_neither_the_log_nor_an_error() {
    let sandbox = sandbox(options());
    let plugin = load(&sandbox, "hostile").await.dns(grants(json!([])));
    let plugins = Plugins::open(sandbox, None).await.unwrap();
    for kept in [200, 250] {
        tell(&plugin, "log 500").await.unwrap();
        assert_eq!(plugins.log("hostile", 0).len(), kept);
    }
    let text = refusal(&plugin, "shout").await;
    assert!(text.len() < 4_100 && !text.contains(char::is_control), "{}", text.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_huge_list_is_refused_with_the_name_of_its_limit() {
    let (result_bytes, sent_bytes) = (1 << 20, 1 << 10);
    let sandbox =
        sandbox(SandboxOptions { result_bytes, sent_bytes, compute_ms: 2_500, ..options() });
    let plugin = load(&sandbox, "hostile").await.dns(grants(json!([])));
    let error = plugin.read("huge.example", None, None).await.unwrap_err();
    assert!(
        error
            .to_string()
            .ends_with("read: passed more than 1048576 bytes to the host at once (`result_bytes`)"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_or_compressed_response_ends_its_request() {
    let stub = Stub::start().await;
    let sandbox = sandbox(SandboxOptions { request_ms: 3_000, deadline_ms: 30_000, ..options() });
    let plugin = load(&sandbox, "hostile").await.dns(grants(json!([stub.grant()])));
    for (path, expected) in
        [("/drip", "no whole response within 3s"), ("/gzip", "the response is compressed")]
    {
        let text = refusal(&plugin, &format!("send GET {}", stub.url(path))).await;
        assert!(text.contains(expected), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trap_in_any_export_ends_that_call_alone() {
    let sandbox = sandbox(SandboxOptions { pending_ms: 2_000, ..options() });
    let plugin = load(&sandbox, "hostile").await;
    for function in
        ["describe", "zones", "find-zone", "lines", "read", "normalize", "apply", "poll"]
    {
        let settings = json!({ "server": format!("{function} panic") });
        let bound = plugin.dns(Arc::new(Grants { settings, ..Grants::default() }));
        let text = match function {
            "describe" => bound.describe().await.unwrap_err().to_string(),
            "zones" => bound.zones(None).await.unwrap_err().to_string(),
            "read" => bound.read("a", None, None).await.unwrap_err().to_string(),
            "normalize" => bound.normalize("a", &[]).await.unwrap_err().to_string(),
            "apply" => bound.apply("a", &[]).await.unwrap_err().to_string(),
            "poll" => bound
                .apply("jobs.example", &[job("wait,done")])
                .await
                .unwrap()
                .remove(0)
                .unwrap_err()
                .to_string(),
            _ => refusal(&bound, "hello").await,
        };
        assert!(
            text.contains(&format!("{function}: crashed"))
                && text.contains(&format!("I {function}")),
            "{text}"
        );
        assert_eq!(bound.describe().await.is_ok(), function != "describe");
    }
}

#[tokio::test]
async fn a_binding_whose_calls_hang_leaves_room_for_another_of_its_plugin() {
    let patient = SandboxOptions { deadline_ms: 60_000, ..options() };
    let plugin = load(&sandbox(patient), "hostile").await;
    let (hanging, other) = (plugin.dns(grants(json!([]))), plugin.dns(grants(json!([]))));
    let mut calls = JoinSet::new();
    for _ in 0..16 {
        let hanging = hanging.clone();
        calls.spawn(async move { tell(&hanging, "sleep").await });
    }
    // On one thread, this call asks for its slot after all the others.
    calls.spawn(async move { tell(&other, "hello").await });
    calls.join_next().await.unwrap().unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_calls_at_once_leave_room_for_another_plugin() {
    let sandbox = sandbox(options());
    let hostile = load(&sandbox, "hostile").await.dns(grants(json!([])));
    let kind = load(&sandbox, "kind").await.dns(grants(json!([])));
    let mut calls = JoinSet::new();
    for _ in 0..1_000 {
        let hostile = hostile.clone();
        calls.spawn(async move { refusal(&hostile, "sleep").await });
    }
    while let Some(ended) = calls.join_next().await {
        let text = ended.unwrap();
        assert!(
            text.ends_with("(`deadline_ms`)") || text.ends_with("(`plugin_concurrency` is 8)"),
            "{text}"
        );
        tell(&kind, "hello").await.unwrap();
    }
    tell(&hostile, "hello").await.unwrap();
}

#[test]
fn a_schema_that_has_no_end_or_explodes_is_refused() {
    let guest = guest();
    let error = |settings: Value| {
        let mut manifest = manifest("hostile");
        manifest["settings"] = settings;
        inspect(&with_manifest(&guest, &manifest)).err().map(|error| error.to_string())
    };
    let multiplying = |levels: u32| {
        let level = |it: u32| {
            (
                it.to_string(),
                json!({ "allOf": vec![json!({ "$ref": format!("#/$defs/{}", it + 1) }); 20] }),
            )
        };
        let all: Value = (0..levels).map(level).chain([(levels.to_string(), json!({}))]).collect();
        json!({ "$defs": all, "$ref": "#/$defs/0" })
    };
    assert_eq!(error(multiplying(1)), None);
    for (schema, expected) in [
        (multiplying(8), "more than 10000 values"),
        (json!({ "allOf": [{ "$ref": "#" }] }), "or 32 levels"),
        (json!({ "$ref": "file:///etc/passwd" }), "refer to a part of it"),
        (json!({ "$dynamicAnchor": "a", "$dynamicRef": "#a" }), "not supported"),
    ] {
        let text = error(schema).unwrap();
        assert!(text.contains(expected), "{text}");
    }
}
