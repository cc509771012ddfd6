//! A notifier that misbehaves as its settings say.

use std::time::Duration;

use portolan_plugin::Host;
use portolan_plugin::credentials::{Encoding, Part};
use portolan_plugin::notify::{Failure, Notification, Notifier, Pace, Service, post_json};
use serde::Deserialize;
use serde_json::json;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_notifier!(Unruly);

#[derive(Default, Deserialize)]
#[serde(default)]
struct Unruly {
    /// Where it posts the subjects first, with `<name>` for a credential.
    url: Option<String>,
    then: Then,
    burst: Option<u32>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Then {
    /// Succeeds, whatever the response was.
    #[default]
    Succeed,
    /// Fails with the response as its reason.
    Tell,
    /// Fails with this reason.
    Say(String),
    Crash,
    Hang,
}

impl Notifier for Unruly {
    type Settings = Self;

    fn new(settings: Self) -> Result<Self, Failure> {
        Ok(settings)
    }

    fn describe(&self) -> Service {
        let pace = |burst| Pace { burst, interval_ms: 1, scope: String::new() };
        Service { grouped: false, pace: self.burst.map(pace), max_text_bytes: None }
    }

    fn deliver(&self, host: &dyn Host, notification: &Notification) -> Result<(), Failure> {
        let mut seen = String::new();
        if let Some(url) = &self.url {
            let part = |(index, piece): (usize, &str)| match index % 2 {
                0 => piece.into(),
                _ => Part::secret(piece, Encoding::Raw),
            };
            let url = url.split(['<', '>']).enumerate().map(part).collect();
            let subjects = Vec::from_iter(notification.alarms.iter().map(|it| &it.subject));
            seen = post_json(host, url, &json!(subjects))?.text();
        }
        match &self.then {
            Then::Succeed => Ok(()),
            Then::Tell => Err(Failure::Permanent(seen)),
            Then::Say(reason) => Err(Failure::Permanent(reason.clone())),
            Then::Crash => std::process::abort(),
            Then::Hang => loop {
                host.sleep(Duration::from_secs(3_600));
            },
        }
    }
}
