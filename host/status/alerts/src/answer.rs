//! Reads a service's answer to a message. DingTalk and Feishu return status 200 with an error in the body,
//! and a proxy in front of Slack can do the same.

use portolan_types::{Message, message};
use reqwest::StatusCode;
use serde_json::Value;

use crate::webhook::WebhookFormat;

/// How many characters of an unrecognised response from a webhook's service are quoted in the error message.
const SHOWN: usize = 200;

/// DingTalk's temporary errors: busy (-1), and three codes for too many messages (the limit is 20 a minute).
const DINGTALK_TRANSIENT: [i64; 4] = [-1, 130_101, 410_100, 660_026];
/// Feishu's temporary errors: too many messages (the limits are 100 a minute and 5 a second). They may come with
/// the status 400.
const FEISHU_TRANSIENT: [i64; 2] = [9_499, 11_232];

type Masker<'a> = &'a dyn Fn(&str) -> String;

/// Why a service rejected a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// A temporary error: another attempt may succeed.
    Transient(Message),
    /// A permanent error: another attempt would fail too.
    Permanent(Message),
}

/// Checks whether the service accepted the message. `mask` is applied before the answer is truncated for the error,
/// because a secret that was cut in half could not be recognised.
pub(crate) fn judge(
    format: WebhookFormat,
    status: StatusCode,
    body: &str,
    mask: Masker<'_>,
) -> Result<(), Rejection> {
    let by_body = match format {
        WebhookFormat::Generic | WebhookFormat::Email | WebhookFormat::Heartbeat => Ok(()),
        WebhookFormat::Slack => judge_slack(body, mask),
        WebhookFormat::Dingtalk => {
            judge_code(body, &["errcode"], "errmsg", &DINGTALK_TRANSIENT, mask)
        }
        // Feishu's bots returned their result code in the field `StatusCode` before 2022, and some still do.
        WebhookFormat::Feishu => {
            judge_code(body, &["code", "StatusCode"], "msg", &FEISHU_TRANSIENT, mask)
        }
    };
    if status.is_success() || matches!(by_body, Err(Rejection::Transient(_))) {
        return by_body;
    }
    Err(judge_status(status, body, mask))
}

fn judge_status(status: StatusCode, body: &str, mask: Masker<'_>) -> Rejection {
    if status.is_redirection() {
        return Rejection::Permanent(message!(
            "check-answers-redirects-not-followed-give",
            "it answers {status}; redirects are not followed, give the URL that it leads to"
        ));
    }
    let reason =
        message!("webhook-it-answers", "it answers {status}{body}", body = shown(body, mask));
    let transient = status.is_server_error()
        || status == StatusCode::TOO_MANY_REQUESTS
        || status == StatusCode::REQUEST_TIMEOUT;
    if transient { Rejection::Transient(reason) } else { Rejection::Permanent(reason) }
}

/// Checks an answer of Slack, which returns the body `ok` on success and errors with another status. In a JSON answer,
/// the field `ok` says whether it succeeded.
fn judge_slack(body: &str, mask: Masker<'_>) -> Result<(), Rejection> {
    let json: Option<Value> = serde_json::from_str(body).ok();
    let is_ok = match json.as_ref().and_then(|json| json.get("ok")) {
        Some(ok) => ok == &Value::Bool(true),
        None => body.trim().is_empty() || body.trim().eq_ignore_ascii_case("ok"),
    };
    if is_ok {
        Ok(())
    } else {
        Err(Rejection::Permanent(message!(
            "webhook-not-answer-ok",
            "it does not answer `ok`{body}",
            body = shown(body, mask)
        )))
    }
}

/// Checks a webhook's JSON response by its error code, where 0 means success.
fn judge_code(
    body: &str,
    fields: &[&str],
    message: &str,
    transient: &[i64],
    mask: Masker<'_>,
) -> Result<(), Rejection> {
    let json: Value = serde_json::from_str(body).unwrap_or_default();
    let code = fields.iter().find_map(|field| json.get(field)?.as_i64());
    let Some(code) = code else {
        return Err(Rejection::Permanent(message!(
            "webhook-not-answer-like-such-bot",
            "its answer is not that of a DingTalk or Feishu bot; check url and format{body}",
            body = shown(body, mask)
        )));
    };
    if code == 0 {
        return Ok(());
    }
    let message = json.get(message).and_then(Value::as_str).unwrap_or_default();
    let reason = message!(
        "webhook-it-answers-with-error",
        "it answers with error {code}{message}",
        message = shown(message, mask)
    );
    Err(if transient.contains(&code) {
        Rejection::Transient(reason)
    } else {
        Rejection::Permanent(reason)
    })
}

fn shown(text: &str, mask: Masker<'_>) -> String {
    let text: String = mask(text).trim().chars().take(SHOWN).collect();
    if text.is_empty() { text } else { format!(": {text}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(format: WebhookFormat, status: StatusCode, body: &str) -> Result<(), Rejection> {
        super::judge(format, status, body, &|text| text.replace("31000", "***"))
    }

    #[test]
    fn masking_changes_the_quote_and_not_the_verdict() {
        let judged = judge(
            WebhookFormat::Dingtalk,
            StatusCode::OK,
            r#"{"errcode":310000,"errmsg":"bad 31000"}"#,
        );
        assert!(
            matches!(&judged, Err(Rejection::Permanent(why)) if why.ends_with("error 310000: bad ***")),
            "{judged:?}"
        );
    }

    #[test]
    fn an_error_in_the_body_is_detected_despite_status_200() {
        use WebhookFormat::{Dingtalk, Feishu, Generic, Slack};
        let taken = [
            (Generic, "whatever"),
            (Slack, "ok"),
            (Slack, r#"{"ok":true}"#),
            (Dingtalk, r#"{"errcode":0,"errmsg":"ok"}"#),
            (Feishu, r#"{"code":0,"msg":"success","data":{}}"#),
            (Feishu, r#"{"Extra":null,"StatusCode":0,"StatusMessage":"success"}"#),
        ];
        for (format, body) in taken {
            assert_eq!(judge(format, StatusCode::OK, body), Ok(()), "{body}");
        }
        let rejected = [
            (Slack, "invalid_token", "does not answer `ok`: invalid_token"),
            (Slack, r#"{"ok":false,"error":"x"}"#, "does not answer `ok`"),
            (
                Dingtalk,
                r#"{"errcode":310000,"errmsg":"sign not match"}"#,
                "error 310000: sign not match",
            ),
            (Feishu, r#"{"code":19021,"msg":"sign match fail"}"#, "error 19021: sign match fail"),
            (Feishu, "<html>", "is not that of a DingTalk or Feishu bot"),
        ];
        for (format, body, sentence) in rejected {
            match judge(format, StatusCode::OK, body) {
                Err(Rejection::Permanent(why)) => assert!(why.contains(sentence), "{why}"),
                other => panic!("{body}: {other:?}"),
            }
        }
    }

    #[test]
    fn rate_limits_and_server_errors_are_transient() {
        use WebhookFormat::{Dingtalk, Feishu, Generic};
        let passing = [
            (Dingtalk, StatusCode::OK, r#"{"errcode":130101,"errmsg":"send too fast"}"#),
            (Feishu, StatusCode::OK, r#"{"code":11232,"msg":"frequency limited"}"#),
            // The services document these error codes and HTTP statuses; the error texts are guesses.
            (
                Dingtalk,
                StatusCode::OK,
                r#"{"errcode":660026,"errmsg":"sending too many messages"}"#,
            ),
            (Feishu, StatusCode::BAD_REQUEST, r#"{"code":9499,"msg":"too many request"}"#),
            (Generic, StatusCode::TOO_MANY_REQUESTS, ""),
            (Generic, StatusCode::BAD_GATEWAY, "<html>"),
        ];
        for (format, status, body) in passing {
            let judged = judge(format, status, body);
            assert!(matches!(judged, Err(Rejection::Transient(_))), "{judged:?}");
        }
        for status in [StatusCode::NOT_FOUND, StatusCode::FOUND] {
            let judged = judge(Generic, status, "");
            assert!(matches!(judged, Err(Rejection::Permanent(_))), "{judged:?}");
        }
    }
}
