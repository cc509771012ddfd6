//! Plugins get the defaults of their settings' schema.

use portolan_sandbox::Grants;
use serde_json::{Value, json};

use crate::common::{component, guest_policy, manifest, options, sandbox, tell, with_manifest};

#[tokio::test(flavor = "multi_thread")]
async fn providers_and_policies_get_the_defaults_that_fit() {
    let sandbox = sandbox(options());
    let mut asks = manifest("defaults");
    asks["settings"] = json!({
        "properties": { "act": { "default": "wrong" }, "broken": { "type": "string", "default": null } },
        "required": ["act"],
    });
    let provider = sandbox.load(component(&asks)).await.unwrap();
    let provider = provider.dns(Grants::default().into());
    let (settings, _) = tell(&provider, "settings").await.unwrap();
    assert_eq!(settings, r#"{"act":"wrong"}"#);

    asks["world"] = json!("portolan:migration/migration-policy@0.3.0");
    let policy = sandbox.load(with_manifest(&guest_policy(), &asks)).await;
    let policy = policy.unwrap().policy("shop/orders");
    // These are the policy's own words.
    let error = policy.validate(&Value::Null).await.unwrap_err().to_string();
    assert!(error.contains("`act` is wrong"), "{error}");
    policy.validate(&json!({ "act": "given" })).await.unwrap();
}
