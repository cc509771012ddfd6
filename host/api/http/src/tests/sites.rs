//! Tests of the access rights for moving sites.

use portolan_access::Role;
use serde_json::{Value, json};

use super::{Daemon, text};

#[tokio::test]
async fn rights_on_zones_and_clusters_give_none_on_sites() {
    let daemon = Daemon::closed().await;
    let rules = ["dns:read,write", "shards:read,write:shop/*"].map(|it| it.parse().unwrap());
    let role = Role { description: String::new(), rules: rules.into() };
    daemon.access.set_role("shop", role).await.unwrap();
    let token = daemon.token("shop", "shop").await;

    let routes = crate::routes().into_iter();
    let routes = Vec::from_iter(routes.filter(|it| it.template.starts_with("/api/v1/site")));
    assert!(routes.len() > 20);
    for route in routes {
        let path = route.template.replace(['{', '}'], "");
        assert_eq!(daemon.status(&token, route.method.as_str(), &path, "").await, 403, "{path}");
    }
    let (_, exported) = text(daemon.with(&token, "GET", "/api/v1/desired-state", "").await).await;
    let exported: Value = serde_json::from_str(&exported).unwrap();
    assert!(exported["state"]["sites"].is_object() && exported["state"]["site_hooks"].is_null());

    // A DNS service can be tied to a database cluster with `follow`. It then influences that cluster's failovers, so
    // creating it needs write access to the cluster.
    for (namespace, is_refused) in [("bank", true), ("shop", false)] {
        let service = json!({"zone": "a.test", "record": "a", "follow": {"namespace": namespace, "cluster": "c"}});
        let state = json!({"state": {"services": {"a": service}}});
        for (method, path, body) in [
            ("PUT", "/api/v1/dns/services/a", service.to_string()),
            ("POST", "/api/v1/desired-state/apply", state.to_string()),
        ] {
            let (status, answer) = text(daemon.with(&token, method, path, &body).await).await;
            assert_eq!(status == 403, is_refused, "{path}: {answer}");
        }
    }
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn built_in_roles_list_the_scope_of_sites_among_their_rules() {
    let daemon = Daemon::closed().await;
    let token = daemon.token("root", "admin").await;
    for path in ["/api/v1/access/me", "/api/v1/access/roles/reader"] {
        let (_, role) = text(daemon.with(&token, "GET", path, "").await).await;
        let role: Value = serde_json::from_str(&role).unwrap();
        assert!(role["rules"].to_string().contains("sites"), "{role}");
    }
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn errors_and_stored_events_have_their_ids_and_arguments() {
    let daemon = Daemon::closed().await;
    let token = daemon.token("root", "admin").await;
    let get = async |path| {
        let (_, answer) = text(daemon.with(&token, "GET", path, "").await).await;
        serde_json::from_str::<Value>(&answer).unwrap()
    };
    let error = &get("/api/v1/dns/services/shop").await["error"];
    assert!(error["message"].as_str().unwrap().starts_with("no service is called shop"));
    assert_eq!(error["message_id"], "dns-no-service-called-get-api");
    assert_eq!(error["message_args"], json!({"name": "shop"}));

    let site = r#"{"lines": ["CT"], "addresses": {"ipv4": ["203.0.113.1"]}}"#;
    assert!(daemon.status(&token, "PUT", "/api/v1/dns/sites/sh", site).await < 300);
    assert_eq!(daemon.status(&token, "POST", "/api/v1/dns/sites/sh/drain", "").await, 200);
    let events = get("/api/v1/dns/events").await;
    let events = events["events"].as_array().unwrap();
    assert!(events.iter().any(|it| it["message_args"]["code"] == "sh"), "{events:?}");
    daemon.member.lifecycle().shutdown().await.unwrap();
}
