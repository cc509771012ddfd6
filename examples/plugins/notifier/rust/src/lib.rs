//! A notifier for the chat in chat.py. wit/notify.wit says what each function does.

use exports::portolan::notify::notify::{Failure, Guest, Notification, Pace, Service, Throttle};
use portolan::plugin::http::{self, Method, Request, Response};
use portolan::plugin::settings;
use serde::Deserialize;
use serde_json::json;

wit_bindgen::generate!({ world: "notifier", generate_all });
export!(Notifier);

struct Notifier;

#[derive(Deserialize)]
struct Settings {
    url: String,
}

impl Guest for Notifier {
    fn describe() -> Result<Service, Failure> {
        Ok(Service {
            grouped: true,
            pace: Some(Pace {
                burst: 5,
                interval_ms: 1_000,
                scope: String::new(),
            }),
            max_text_bytes: Some(1_000),
        })
    }

    fn deliver(notification: Notification) -> Result<(), Failure> {
        let settings: Settings = serde_json::from_str(&settings::json())
            .map_err(|error| Failure::Permanent(error.to_string()))?;
        let request = Request {
            method: Method::Post,
            url: settings.url + "/messages",
            headers: vec![
                // The daemon replaces {{token}} with the credential of that name.
                ("authorization".into(), "Bearer {{token}}".into()),
                ("content-type".into(), "application/json".into()),
            ],
            // If your service finds markup or mentions in a text, escape them here.
            body: json!({"text": notification.text}).to_string().into(),
        };
        outcome(&http::send(&request).map_err(Failure::NoResponse)?)
    }
}

/// Some services report errors with the status 200. For those, read the body, too.
fn outcome(response: &Response) -> Result<(), Failure> {
    let (status, body) = (response.status, String::from_utf8_lossy(&response.body));
    let message = format!("the chat answers {status}: {body}");
    Err(match status {
        200..300 => return Ok(()),
        429 => Failure::Throttled(Throttle {
            message,
            retry_after_ms: retry_after_ms(response),
        }),
        408 | 503 => Failure::Transient(message),
        500.. => Failure::UnknownOutcome(message),
        _ => Failure::Permanent(message),
    })
}

fn retry_after_ms(response: &Response) -> Option<u32> {
    let mut headers = response.headers.iter();
    let (_, seconds) = headers.find(|(name, _)| name == "retry-after")?;
    Some(seconds.parse::<u32>().ok()?.saturating_mul(1_000))
}
