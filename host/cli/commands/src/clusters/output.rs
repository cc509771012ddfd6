//! Prints the answers of the cluster API, which wrap the result in `data` and may list nodes that a change did not
//! reach.

use portolan_api_types::Call;
use portolan_api_types::client::Reply;
use portolan_api_types::clusters::Envelope;
use portolan_shards::PushReport;
use portolan_types::Message;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::table::json_text;
use crate::{ClientError, Session, for_people};

/// Makes a call, and prints its data, formatted by `text`.
pub(super) async fn show<T: DeserializeOwned>(
    session: &Session,
    call: Call<Envelope<T>>,
    text: impl FnOnce(T) -> String,
) -> Result<(), ClientError> {
    let reply = session.api.call(call).await?;
    print(session, &reply, |reply| Ok(text(reply.read()?.data)))
}

/// Makes a call, and prints its data, which `text` formats from raw JSON so that the fields of a newer daemon appear
/// too.
pub(super) async fn show_any<A: DeserializeOwned>(
    session: &Session,
    call: Call<A>,
    text: impl FnOnce(&Value) -> String,
) -> Result<(), ClientError> {
    let reply = session.api.call(call).await?;
    print(session, &reply, |reply| Ok(text(&reply.json()["data"])))
}

/// Makes a call, and prints a sentence that says what it has done.
pub(super) async fn done<A: DeserializeOwned>(
    session: &Session,
    call: Call<A>,
    sentence: String,
) -> Result<(), ClientError> {
    show_any(session, call, |_| sentence).await
}

/// Prints the warnings in an answer, and then the answer as JSON or text. `text` receives the answer already sanitized
/// for a terminal.
pub(super) fn print<A: DeserializeOwned>(
    session: &Session,
    reply: &Reply<A>,
    text: impl FnOnce(&Reply<A>) -> Result<String, ClientError>,
) -> Result<(), ClientError> {
    warn(session, reply.json());
    match session.json() {
        true => session.show_json(&for_programs(reply.json())),
        false => session.print_text(for_people(reply, text)?),
    }
}

/// Prints the warnings in an answer.
pub(super) fn warn(session: &Session, answer: &Value) {
    let of_migrations =
        answer["warnings"].as_array().filter(|_| answer.get("migrations").is_some());
    let of_migrations =
        of_migrations.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned);
    for warning in warnings(answer).into_iter().chain(of_migrations) {
        session.note(&format!("warning: {warning}"));
    }
    for note in PushReport::deserialize(&answer["pushed"]).unwrap_or_default().notes {
        session.note(&note);
    }
}

/// The output of `--json`: the `data` field of the API's answer, with the ids of queued slot migrations added.
fn for_programs(answer: &Value) -> Value {
    let Some(migrations) = answer.get("migrations") else {
        return answer["data"].clone();
    };
    let mut data = answer["data"].as_object().cloned().unwrap_or_default();
    data.insert("migrations".to_owned(), migrations.clone());
    data.into()
}

/// Collects the warnings in an API answer: one for each node that has not received the change, and one for each setting
/// that risks data loss.
pub(crate) fn warnings(answer: &Value) -> Vec<String> {
    let pushed = PushReport::deserialize(&answer["pushed"]).unwrap_or_default();
    let failed = pushed.failed.into_iter().map(|node| {
        let (addr, reason) = (node.addr, node.reason);
        format!("node {addr} has not received the change yet: {reason}")
    });
    let of_cluster = answer["data"]["cluster"]["warnings"].as_array();
    let of_cluster = of_cluster.into_iter().flatten().map(json_text);
    failed.chain(pushed.warnings.iter().map(Message::to_string)).chain(of_cluster).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn json_output_has_the_data_and_the_queued_migrations() {
        let plain = json!({"data": {"shards": []}});
        assert_eq!(for_programs(&plain), json!({"shards": []}));
        let queued = json!({"data": "ok", "migrations": [3]});
        assert_eq!(for_programs(&queued), json!({"migrations": [3]}));
        let both = json!({"data": {"plan": 1}, "migrations": [3]});
        assert_eq!(for_programs(&both), json!({"plan": 1, "migrations": [3]}));
    }

    #[test]
    fn a_warning_names_each_node_that_missed_the_change() {
        let failed = json!([{"addr": "a:1", "reason": "no answer"}]);
        let pushed = json!({"version": 2, "reached": [], "failed": failed});
        assert_eq!(
            warnings(&json!({"data": "ok", "pushed": pushed})),
            ["node a:1 has not received the change yet: no answer"]
        );
    }
}
