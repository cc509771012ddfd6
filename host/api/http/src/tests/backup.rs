//! Backups and the cluster key over HTTP.

use axum::body::Body;
use http::Request;
use portolan_backup::Reader;
use portolan_consensus::{Key, Record, Space, StartMode};
use serde_json::{Value, json};

use super::Daemon;

#[tokio::test]
async fn a_snapshot_is_a_backup_with_its_revision_in_the_file_name() {
    let daemon = Daemon::start().await;
    let body = r#"{"Put":{"key":"a","value":"b"}}"#;
    assert_eq!(daemon.call("POST", "/write", body).await.0, 200);
    let request = Request::get("/api/v1/snapshot").body(Body::empty()).unwrap();
    let response = daemon.send(request).await;
    assert_eq!(response.status(), 200);
    let name = response.headers()["content-disposition"].clone();
    let body = axum::body::to_bytes(response.into_body(), 1 << 24).await;
    let mut reader = Reader::default();
    let mut user = Vec::new();
    let row = |space: Space, key: Key, _: Record| {
        if space == Space::User {
            user.push(key.to_string());
        }
    };
    reader.push(&body.unwrap(), row).unwrap();
    let summary = reader.finish().unwrap();
    assert_eq!(user, ["a"]);
    let expected = format!("portolan-r{}.backup", summary.header.revision);
    assert!(name.to_str().unwrap().contains(&expected), "{name:?}");
}

#[tokio::test]
async fn a_rotation_is_requested_once_and_a_standby_has_no_key() {
    let daemon = Daemon::start().await;
    let status = async || {
        let (code, body) = daemon.call("GET", "/api/v1/key", "").await;
        assert_eq!(code, 200, "{body}");
        serde_json::from_str::<Value>(&body).unwrap()
    };
    let before = status().await;
    assert_eq!(before["keys"].as_array().unwrap().len(), 1);
    assert_eq!((&before["rotation"], &before["secrets"]), (&json!(null), &json!(0)));
    for (body, code) in [("{\"without\":3}", 422), ("{\"without\":[3]}", 422), ("", 202), ("", 409)]
    {
        let (found, text) = daemon.call("POST", "/api/v1/key/rotate", body).await;
        assert_eq!(found, code, "{body}: {text}");
    }
    assert_eq!(status().await["rotation"]["step"], "requested");

    let standby = Daemon::start_with(StartMode::Standby, None).await;
    for path in ["/api/v1/key", "/api/v1/snapshot"] {
        assert_eq!(standby.call("GET", path, "").await.0, 503, "{path}");
    }
}
