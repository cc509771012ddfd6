//! What an operator learns about calls that fail.

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use crate::common::{
    component, grants, load, manifest, options, put, sandbox, sandbox_resolving, tell,
};
use portolan_sandbox::{Change, Grants, Plugins, RecordKey};
use serde_json::json;

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    since.as_millis().try_into().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugins_status_has_the_last_failure_of_each_function() {
    let dir = tempfile::tempdir().unwrap();
    put(dir.path(), "shaky.wasm", &component(&manifest("shaky")));
    let mut options = options();
    options.breaker_failures = 1;
    let plugins = Plugins::open(sandbox(options), Some(dir.path().to_owned())).await.unwrap();
    let plugin = plugins.get("shaky").unwrap();
    let lab = plugin.dns(grants(json!([])));
    let other = plugin.dns(Arc::new(Grants { binding: "other".into(), ..Grants::default() }));
    let status = || plugins.list().remove(0);

    // The provider's own errors are no failures of the plugin.
    tell(&lab, "no-such-verb").await.unwrap_err();
    assert!(status().last_failures.is_empty());

    let began = now_ms();
    tell(&lab, "panic").await.unwrap_err();
    let crash = tell(&other, "exit").await.unwrap_err();
    let lie = lab.read("twice.example", None, None).await.unwrap_err();
    lab.zones(None).await.unwrap();

    let status = status();
    assert_eq!(status.failures, 3);
    let [lines, read] = &*status.last_failures else { panic!("not two functions: {status:?}") };
    assert_eq!((&*lines.binding, lines.failures), ("other", 2));
    assert_eq!((&*read.binding, read.failures), ("lab", 1));
    assert_eq!([&*lines.error, &*read.error], [crash.to_string(), lie.to_string()]);
    assert!((began..=now_ms()).contains(&lines.at_ms), "{lines:?}");

    let shown = serde_json::to_value(&status).unwrap();
    let functions = |field: &str| -> Vec<_> {
        let list = shown[field].as_array().unwrap().iter();
        list.map(|one| (one["binding"].clone(), one["function"].clone())).collect()
    };
    let names = |binding: &str, function: &str| (json!(binding), json!(function));
    assert_eq!(functions("last_failures"), [names("other", "lines"), names("lab", "read")]);
    assert_eq!(
        functions("breaker"),
        [names("lab", "lines"), names("lab", "read"), names("other", "lines")]
    );
}

/// The end of a denial.
fn granted_by(command: &str) -> String {
    format!("; to grant it: portolan dns provider {command}")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_names_the_denial_that_the_plugin_kept_to_itself() {
    let sandbox = sandbox_resolving(options(), &[("inside.test", &["10.0.0.1"])]);
    let inside = "http://inside.test:8080";
    let plugin = load(&sandbox, "hostile").await.dns(grants(json!([inside])));

    let requests = [
        ("send GET http://127.0.0.1:9/", "grant lab http://127.0.0.1:9"),
        ("send GET http://inside.test:8080/", "grant lab --private http://inside.test:8080"),
        (
            "send GET http://inside.test:8080/\nx-api-key: {{spare}}",
            "set lab --credential-file spare=FILE",
        ),
        ("fetch GET http 127.0.0.1:9 /", "grant lab http://127.0.0.1:9"),
        ("exchange 127.0.0.1:9 - - www.example", "grant lab dns://127.0.0.1:9"),
        ("sign spare", "set lab --credential-file spare=FILE"),
    ];
    let endings = [("NetworkError", "unsupported"), ("panic", "trap"), ("loop", "compute")];
    for (request, command) in requests {
        for (ending, kind) in endings {
            let error = tell(&plugin, &format!("after {ending} {request}")).await.unwrap_err();
            assert_eq!(error.kind(), kind, "{request}: {error}");
            let text = error.to_string();
            assert!(text.ends_with(&granted_by(command)), "{request}: {text}");
        }
        // A plugin that passes it on is not corrected.
        let text = tell(&plugin, request).await.unwrap_err().to_string();
        assert_eq!(text.matches("to grant it").count(), 1, "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn results_that_hide_a_denial_name_it() {
    let sandbox = sandbox(options());
    let plugin = load(&sandbox, "hostile").await.dns(grants(json!([])));
    let key = RecordKey {
        name: "www.denied.example".into(),
        rtype: "A".into(),
        line: "default".into(),
        set_id: String::new(),
    };
    let changes = [Change { key, before: None, after: None }];
    let command = granted_by("grant lab http://127.0.0.1:9");

    let results = plugin.apply("denied.example", &changes).await.unwrap();
    let error = results[0].as_ref().unwrap_err();
    assert_eq!(error.kind(), "conflict");
    assert!(error.to_string().ends_with(&command), "{error}");

    let error = plugin.apply("denied.short.example", &changes).await.unwrap_err();
    assert_eq!(error.kind(), "answer");
    assert!(error.to_string().ends_with(&command), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_quotes_the_last_lines_of_the_plugin() {
    let sandbox = sandbox(options());
    let plugin = load(&sandbox, "hostile").await.dns(grants(json!([])));
    let long = format!("out of {}", "luck ".repeat(2_000));
    let trace = "no such zone\nStack:\n  lines@plugin.js:3:9\n\n";
    for (written, quoted) in [
        ("no line break", "no line break"),
        (&*long, "out of luck luck"),
        (trace, "no such zone | Stack: lines@plugin.js:3:9"),
    ] {
        let error = tell(&plugin, &format!("crash {written}")).await.unwrap_err();
        assert_eq!(error.kind(), "trap", "{error}");
        let text = error.to_string();
        let quoted = format!("; last output: {quoted}");
        assert!(text.contains(&quoted) && text.len() < 1_000, "{text}");
    }
}
