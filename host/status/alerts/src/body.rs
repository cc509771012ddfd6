//! Builds the request for a message, in the format of the webhook's service.

use secrecy::ExposeSecret as _;
use serde_json::{Map, Value, json};
use url::Url;

use crate::message::Alert;
use crate::sign;
use crate::template::{Renderer, Template};
use crate::webhook::{Webhook, WebhookFormat};

/// A request that is signed for the current time. It contains secrets.
pub(crate) struct Prepared {
    pub(crate) url: Url,
    pub(crate) body: Map<String, Value>,
}

/// Builds the request for a webhook, signed for the time `now_ms`. The error is a sentence for the operator.
pub(crate) fn prepare(webhook: &Webhook, message: &Alert, now_ms: u64) -> Result<Prepared, String> {
    let mut url = Url::parse(webhook.url().expose_secret())
        .map_err(|error| format!("its url is malformed: {error}"))?;
    let mut body = body(webhook.format, webhook.template.as_ref(), message);
    if let Some(secret) = webhook.secret().map(|secret| secret.expose_secret()) {
        match webhook.format {
            WebhookFormat::Dingtalk => {
                url.query_pairs_mut()
                    .append_pair("timestamp", &now_ms.to_string())
                    .append_pair("sign", &sign::dingtalk(now_ms, secret));
            }
            WebhookFormat::Feishu => {
                let now_s = now_ms / 1_000;
                body.insert("timestamp".to_owned(), now_s.to_string().into());
                body.insert("sign".to_owned(), sign::feishu(now_s, secret).into());
            }
            _ => {}
        }
    }
    Ok(Prepared { url, body })
}

fn body(format: WebhookFormat, template: Option<&Template>, message: &Alert) -> Map<String, Value> {
    let escape = match format {
        WebhookFormat::Slack => slack_escaped,
        WebhookFormat::Feishu => feishu_escaped,
        _ => str::to_owned,
    };
    let filler = Renderer { message, escape };
    if let Some(Template::Body(body)) = template {
        return filler.object(body);
    }
    let text = filler.text_or_default(template);
    let body = match format {
        WebhookFormat::Slack => json!({ "text": text }),
        WebhookFormat::Dingtalk => json!({ "msgtype": "text", "text": { "content": text } }),
        WebhookFormat::Feishu => json!({ "msg_type": "text", "content": { "text": text } }),
        _ => generic(message, &text),
    };
    match body {
        Value::Object(body) => body,
        _ => Map::new(),
    }
}

fn generic(message: &Alert, text: &str) -> Value {
    let Alert { state, condition, context } = message;
    json!({
        "state": state.as_str(),
        "kind": condition.kind,
        "subject": condition.subject,
        "summary": condition.summary,
        "headline": message.headline(),
        "severity": context.severity,
        "since": condition.since(),
        "since_ms": condition.since_ms,
        "text": text,
        "group": context.group,
        "incident": context.incident,
        "details": context.details,
        "link": context.link(),
    })
}

/// Escapes the three characters that are markup in Slack's texts. The template itself is not escaped: an
/// operator may want a link or a mention.
fn slack_escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Replaces each `<` that could begin a tag with the full-width `＜`. Feishu interprets tags such as
/// `<at user_id="all">` in texts, and does not decode HTML entities.
fn feishu_escaped(text: &str) -> String {
    let mut parts = text.split('<');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |escaped, part| {
        let may_be_tag =
            part.trim_start().starts_with(|it: char| it.is_ascii_alphabetic() || it == '/');
        escaped + if may_be_tag { "＜" } else { "<" } + part
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Condition, MessageState};

    const NOW_MS: u64 = 1_577_262_236_757;

    fn message() -> Alert {
        Alert {
            context: Default::default(),
            state: MessageState::Resolved,
            condition: Condition {
                kind: "site-down".into(),
                subject: "sh".into(),
                summary: "2 < 3 & \"quoted\"".into(),
                since_ms: 1_770_091_506_789,
            },
        }
    }

    fn prepared(webhook: Value) -> (String, Value) {
        let webhook = Webhook::parse("ops", webhook, None).unwrap();
        let prepared = prepare(&webhook, &message(), NOW_MS).unwrap();
        (prepared.url.into(), Value::Object(prepared.body))
    }

    #[test]
    fn each_service_gets_its_own_form() {
        let url = "https://hooks.example.com/x?token=1";
        let text = "[resolved] 2 < 3 & \"quoted\" (info, since 2026-02-03T04:05:06Z)";
        let expected = [
            (
                "generic",
                json!({
                    "state": "resolved", "kind": "site-down", "subject": "sh",
                    "summary": "2 < 3 & \"quoted\"", "since": "2026-02-03T04:05:06Z",
                    "since_ms": 1_770_091_506_789_u64, "text": text,
                    "group": "", "incident": null, "details": [], "link": "",
                    "headline": "2 < 3 & \"quoted\"", "severity": "info",
                }),
            ),
            (
                "slack",
                json!({"text": "[resolved] 2 &lt; 3 &amp; \"quoted\" \
                                (info, since 2026-02-03T04:05:06Z)"}),
            ),
            ("dingtalk", json!({"msgtype": "text", "text": {"content": text}})),
            ("feishu", json!({"msg_type": "text", "content": {"text": text}})),
        ];
        for (format, body) in expected {
            let webhook = json!({"url": url, "format": format});
            assert_eq!(prepared(webhook), (url.to_owned(), body), "{format}");
        }
    }

    #[test]
    fn dingtalk_is_signed_in_the_query() {
        let (url, body) = prepared(json!({
            "url": "https://oapi.dingtalk.com/robot/send?access_token=t",
            "format": "dingtalk", "secret": "this is secret", "template": "{state}",
        }));
        let sign: String = url::form_urlencoded::byte_serialize(
            sign::dingtalk(NOW_MS, "this is secret").as_bytes(),
        )
        .collect();
        assert_eq!(
            url,
            format!(
                "https://oapi.dingtalk.com/robot/send?access_token=t&timestamp=1577262236757&sign={sign}"
            )
        );
        assert_eq!(body, json!({"msgtype": "text", "text": {"content": "resolved"}}));
    }

    #[test]
    fn only_the_template_can_mention_somebody_at_feishu() {
        let mut message = message();
        message.condition.summary = r#"2 < 3 <at user_id="all">all</at>"#.into();
        let template = Template::Text(r#"<at user_id="ou_1"></at> {summary}"#.into());
        assert_eq!(
            body(WebhookFormat::Feishu, Some(&template), &message)["content"]["text"],
            r#"<at user_id="ou_1"></at> 2 < 3 ＜at user_id="all">all＜/at>"#
        );
    }

    #[test]
    fn feishu_is_signed_in_the_body_whatever_its_template() {
        let url = "https://open.feishu.cn/open-apis/bot/v2/hook/t";
        let (sent_to, body) = prepared(json!({
            "url": url, "format": "feishu", "secret": "demo",
            "template": {"msg_type": "interactive", "card": {"header": "{kind}"}},
        }));
        assert_eq!(sent_to, url);
        assert_eq!(
            body,
            json!({
                "msg_type": "interactive", "card": {"header": "site-down"},
                "timestamp": "1577262236", "sign": sign::feishu(1_577_262_236, "demo"),
            })
        );
    }
}
