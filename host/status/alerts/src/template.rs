//! Templates: an operator's own text or body for messages.

use portolan_translations::Language;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::message::{Alert, MessageState};

/// The first line of a message if the webhook has no template.
const DEFAULT: &str = "[{state}] {headline} ({severity}, since {since})";
const PLACEHOLDERS: [&str; 10] = [
    "headline", "severity", "summary", "kind", "subject", "since", "state", "details", "group",
    "link",
];

/// A text with placeholders, or a whole body whose texts have placeholders.
///
/// The placeholders are `{headline}`, `{severity}`, `{summary}`, `{kind}`, `{subject}`, `{since}`, `{state}`, `{details}`, `{group}` and
/// `{link}`; `{{` and `}}` are braces. A text becomes the text of the message. An object is sent as the whole body, in any format that
/// the service accepts: Slack's blocks, DingTalk's markdown, Feishu's cards, or another service's own.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "a template is a text, or a JSON object that is sent as the body")]
pub enum Template {
    /// The text of the message.
    Text(String),
    /// A template for the whole JSON body of the webhook's request.
    Body(Map<String, Value>),
}

impl Template {
    /// Checks the placeholders. The error is the path within the template, and a sentence.
    pub(crate) fn check(&self) -> Result<(), (String, String)> {
        match self {
            Self::Text(text) => check_text(text).map_err(|why| (String::new(), why)),
            Self::Body(body) => check_object(body, ""),
        }
    }
}

/// Fills in the placeholders of a template for one message. `escape` escapes each value for the target format.
pub(crate) struct Renderer<'a> {
    pub(crate) message: &'a Alert,
    pub(crate) escape: fn(&str) -> String,
}

impl Renderer<'_> {
    /// Renders `template` if it is a text template. Otherwise renders the default text: the condition, its details, and
    /// the group with the link.
    pub(crate) fn text_or_default(&self, template: Option<&Template>) -> String {
        if let Some(Template::Text(text)) = template {
            return self.text(text);
        }
        let first = match self.message.context.language {
            Language::English => DEFAULT,
            Language::Chinese => {
                let state =
                    if self.message.state == MessageState::Firing { "告警" } else { "恢复" };
                let severity = ["提示", "警告", "严重"][self.message.context.severity as usize];
                &format!("[{state}] {{headline}}（{severity}，始于 {{since}}）")
            }
        };
        let lines = [first, "{details}", "{group} {link}"].map(|it| self.text(it));
        Vec::from_iter(lines.iter().map(|it| it.trim()).filter(|it| !it.is_empty())).join("\n")
    }

    pub(crate) fn text(&self, template: &str) -> String {
        let value = |name: &str| self.value(name);
        // The template was validated when the webhook was read. If it is invalid anyway, send it unfilled.
        fill(template, value).unwrap_or_else(|_| template.to_owned())
    }

    pub(crate) fn object(&self, body: &Map<String, Value>) -> Map<String, Value> {
        let filled = body.iter();
        filled.map(|(name, value)| (name.clone(), self.json(value))).collect()
    }

    fn json(&self, value: &Value) -> Value {
        match value {
            Value::String(text) => Value::String(self.text(text)),
            Value::Array(values) => values.iter().map(|value| self.json(value)).collect(),
            Value::Object(body) => Value::Object(self.object(body)),
            other => other.clone(),
        }
    }

    fn value(&self, name: &str) -> Option<String> {
        let Alert { state, condition, context } = self.message;
        Some(match name {
            "headline" => (self.escape)(self.message.headline()),
            "severity" => context.severity.to_string(),
            "summary" => (self.escape)(&condition.summary),
            "kind" => (self.escape)(&condition.kind),
            "subject" => (self.escape)(&condition.subject),
            "since" => self.message.local_since(),
            "details" => (self.escape)(&context.details.join("\n")),
            "group" => (self.escape)(&context.group),
            "link" => (self.escape)(&context.link()),
            "state" => state.as_str().to_owned(),
            _ => return None,
        })
    }
}

fn check_object(body: &Map<String, Value>, at: &str) -> Result<(), (String, String)> {
    body.iter().try_for_each(|(name, value)| check_json(value, &format!("{at}.{name}")))
}

fn check_json(value: &Value, at: &str) -> Result<(), (String, String)> {
    match value {
        Value::String(text) => check_text(text).map_err(|why| (at.to_owned(), why)),
        Value::Array(values) => values
            .iter()
            .enumerate()
            .try_for_each(|(index, value)| check_json(value, &format!("{at}[{index}]"))),
        Value::Object(body) => check_object(body, at),
        _ => Ok(()),
    }
}

fn check_text(text: &str) -> Result<(), String> {
    fill(text, |name| PLACEHOLDERS.contains(&name).then(String::new)).map(drop)
}

/// Replaces placeholders by their values; the error is a sentence.
fn fill(text: &str, value: impl Fn(&str) -> Option<String>) -> Result<String, String> {
    let mut filled = String::new();
    let mut rest = text;
    while let Some(at) = rest.find(['{', '}']) {
        filled.push_str(&rest[..at]);
        rest = &rest[at..];
        if let Some(after) = rest.strip_prefix("{{") {
            filled.push('{');
            rest = after;
        } else if let Some(after) = rest.strip_prefix("}}") {
            filled.push('}');
            rest = after;
        } else {
            let named = rest.strip_prefix('{').and_then(|it| it.split_once('}'));
            let (name, after) = named.ok_or(
                "has a brace that is neither part of a placeholder nor doubled; write {{ or }} for \
                 a brace",
            )?;
            let value = value(name).ok_or_else(|| {
                format!(
                    "has the placeholder {{{name}}}, which is not known; known are {{headline}}, {{severity}}, {{summary}}, \
                     {{kind}}, {{subject}}, {{since}}, {{state}}, {{details}}, {{group}} and {{link}}, and {{{{ is a brace"
                )
            })?;
            filled.push_str(&value);
            rest = after;
        }
    }
    filled.push_str(rest);
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{Condition, MessageState};

    fn message() -> Alert {
        Alert {
            context: Default::default(),
            state: MessageState::Firing,
            condition: Condition {
                kind: "site-down".into(),
                subject: "sh".into(),
                summary: "no \"answer\" of {kind}".into(),
                since_ms: 1_770_091_506_789,
            },
        }
    }

    fn filler(message: &Alert) -> Renderer<'_> {
        Renderer { message, escape: str::to_owned }
    }

    #[test]
    fn the_chinese_default_has_the_state_and_the_severity() {
        let mut message = message();
        message.context.language = Language::Chinese;
        for (state, word) in [(MessageState::Firing, "告警"), (MessageState::Resolved, "恢复")]
        {
            message.state = state;
            assert_eq!(
                filler(&message).text_or_default(None),
                format!("[{word}] no \"answer\" of {{kind}}（提示，始于 2026-02-03T04:05:06Z）")
            );
        }
    }

    #[test]
    fn placeholders_are_filled_in_once() {
        let message = message();
        assert_eq!(
            filler(&message).text_or_default(None),
            "[firing] no \"answer\" of {kind} (info, since 2026-02-03T04:05:06Z)"
        );
        assert_eq!(filler(&message).text("{{{state}}}"), "{firing}");
    }

    #[test]
    fn a_body_is_filled_in_wherever_it_has_texts() {
        let body = json!({"a": ["{state}", 1, {"b": "{summary}"}], "{kind}": null});
        let Value::Object(body) = body else { unreachable!() };
        assert_eq!(
            Value::Object(filler(&message()).object(&body)),
            json!({"a": ["firing", 1, {"b": "no \"answer\" of {kind}"}], "{kind}": null})
        );
    }

    #[test]
    fn an_invalid_placeholder_is_reported_with_its_path() {
        let cases = [
            (json!("{sumary}"), "", "{sumary}, which is not known"),
            (json!("{"), "", "has a brace"),
            (json!("a } b"), "", "has a brace"),
            (json!({"a": [0, {"b": "{x}"}]}), ".a[1].b", "{x}"),
        ];
        for (template, at, sentence) in cases {
            let read: Template = serde_json::from_value(template.clone()).unwrap();
            let (path, why) = read.check().unwrap_err();
            assert_eq!(path, at, "{template}");
            assert!(why.contains(sentence), "{template}: {why}");
        }
        assert_eq!(Template::Text(DEFAULT.to_owned()).check(), Ok(()));
    }
}
