use serde_json::{Value, json};

use super::json::{answer, for_clients, without_ids};
use super::*;
use crate::{ToMessage, Trouble, TroubleKind, message};

#[derive(Debug, thiserror::Error, ToMessage)]
enum Failure {
    #[error("{0} lacks {1:?}")]
    #[message("lacks", node, key)]
    Lacks(u8, &'static str),
    #[error("{at}: {cause}")]
    Within { at: String, cause: Box<Failure> },
    #[error("it has {count}", count = .keys.len())]
    #[message("has")]
    Has { keys: Vec<u8> },
    #[error("it has no id")]
    Unnamed,
    #[error(transparent)]
    Other(#[from] fmt::Error),
}

fn down() -> Message {
    let (site, reason) = ("sh", Failure::Lacks(7, "k"));
    message!("down", "{site} is down for {seconds} s: {reason}", seconds = 2 + 3)
}

#[test]
fn a_message_has_its_english_and_typed_arguments() {
    assert_eq!(down(), "sh is down for 5 s: 7 lacks \"k\"");
    let reason = json!({"id": "lacks", "args": {"node": 7, "key": "\"k\""}});
    let args = json!({"site": "sh", "seconds": 5, "reason": reason});
    assert_eq!(json!(down().meaning()), json!({"id": "down", "args": args}));
}

#[test]
fn an_error_has_the_same_text_as_its_message() {
    let within =
        Failure::Within { at: "a".into(), cause: Box::new(Failure::Has { keys: vec![1] }) };
    let parts = json!(["a", ": ", {"id": "has", "args": {"count": 1}}]);
    assert_eq!(json!(within.to_message().meaning())["args"]["parts"], parts);
    for (error, id) in
        [(within, Some(SEQUENCE)), (Failure::Unnamed, None), (fmt::Error.into(), None)]
    {
        assert_eq!(error.to_message(), error.to_string());
        assert_eq!(error.to_message().id(), id);
    }
}

#[test]
fn a_message_is_serialized_differently_for_files_members_and_clients() {
    let trouble = Trouble::new(TroubleKind::SiteDown, "sh", down());
    let plain = serde_json::to_vec(&trouble).unwrap();
    let released = json!({"kind": "site-down", "subject": "sh", "message": down().as_str()});
    assert_eq!(serde_json::from_slice::<Value>(&plain).unwrap(), released);

    let stored = answer(&trouble);
    let read: Trouble = serde_json::from_slice(&stored).unwrap();
    assert_eq!(read.message.meaning(), down().meaning());
    assert_eq!((without_ids(&stored), without_ids(&plain)), (Some(plain), None));

    let (sent, messages) = for_clients(|| json!(trouble));
    assert_eq!((&sent["message"], &sent["message_id"]), (&released["message"], &json!("down")));
    assert_eq!((&sent["message_args"]["seconds"], messages), (&json!(5), vec![down()]));
}

#[test]
fn a_text_that_looks_like_a_stored_message_stays_a_text() {
    let text = String::from_utf8(answer(&down())).unwrap();
    let stored = answer(&(Message::verbatim(&text), down(), &text));
    let plain: [String; 3] = serde_json::from_slice(&without_ids(&stored).unwrap()).unwrap();
    assert_eq!(plain, [text.clone(), down().to_string(), text]);
}

#[test]
fn a_message_stored_at_feature_level_3_round_trips() {
    let fixture = include_str!("level_3.json");
    let read: Message = serde_json::from_str(fixture).unwrap();
    assert_eq!(read, "sh is down for 5 s at a, b: timeout; it says no");
    let written: Value = serde_json::from_slice(&answer(&read)).unwrap();
    assert_eq!(written, serde_json::from_str::<Value>(fixture).unwrap());
}
