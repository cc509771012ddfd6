//! Hooks, windows and resources, as requests give them.

use portolan_site_model::{Hook, SiteResource, Window, in_order};

pub(crate) const BODIES: [&str; 4] = [
    r#"{"name":"a","plugin":"b","hosts":["http://c:1"],"credentials":{"d":"e"},"after":["f"],"placement":{"g":{"site":"h"}}}"#,
    r#"{"name":"a","site":"b","action":"drill","time_zone":"Europe/Berlin","cron":"*/20 2 * 1-10 SUN#1"}"#,
    r#"{"name":"a","site":"b","action":"drain","time_zone":"UTC","at":"2031-03-09T02:00"}"#,
    r#"{"name":"a","when":"after","phase":"data","call":{"url":"https://a.example/b","method":"put","body":"[]"}}"#,
];

/// The leader can follow each window that is accepted, and no accepted hook has a password in its URL.
pub(crate) fn body(input: &[u8]) -> bool {
    if let Ok(window) = serde_json::from_slice::<Window>(input) {
        return window.check().inspect(|()| assert!(window.next_after(1 << 41).is_ok())).is_ok();
    }
    if let Ok(resource) = serde_json::from_slice::<SiteResource>(input) {
        assert_eq!(in_order([&resource]).is_err(), resource.after.contains(&resource.name));
        return resource.check().is_ok();
    }
    let hook = serde_json::from_slice::<Hook>(input).ok().filter(|it| it.check().is_ok());
    if let Some(call) = hook.as_ref().and_then(|it| it.call.as_ref()) {
        assert_eq!(call.url().unwrap().password(), None);
    }
    hook.is_some()
}
