//! Tests of how submitted forms become JSON documents, errors and redisplayed forms.

use axum::body::Body;
use http::StatusCode;
use serde_json::{Value, json};

use super::{Draft, Form, MOST_FIELDS, Places, SMALL};
use crate::failure::Failure;

/// A form from lines of the form `name=value`.
fn form(lines: &str) -> Form {
    let pairs = lines.lines().filter_map(|line| line.trim().split_once('='));
    let pairs = pairs.map(|(name, value)| (name.to_owned(), value.replace('⏎', "\n")));
    Form::new(pairs.collect()).unwrap()
}

fn document(lines: &str) -> Value {
    form(lines).document(&mut Places::default()).unwrap()
}

/// Returns the form field at which the console shows an error. The error is the console's own if the form is invalid,
/// and otherwise the API's `error`.
fn blamed(lines: &str, error: Value) -> Option<String> {
    let (form, mut places) = (form(lines), Places::default());
    let of_api = Failure::refused(StatusCode::UNPROCESSABLE_ENTITY, &json!({"error": error}));
    let failure = form.document(&mut places).err().unwrap_or(of_api);
    places.field_of(&form, &failure).map(str::to_owned)
}

fn shown(draft: Draft<'_>) -> Value {
    let mut context = json!({});
    draft.add_to(&mut context);
    context
}

const ROWS: &str = r#"
    number:ttl=60
    array:values=content short
    item:values/0="gone"
    text:values/0/content=
    number:values/0/weight=3
    item:values/1={"content": "a", "enabled": false, "unknown": 1}
    text:values/1/content=a
    inverted:json:values/1/enabled=
    json:values/1/enabled=
    item:values/2={}
    text:values/2/content=
    item:values/10={}
    text:values/10/content=b
    number:values/10/weight=
"#;

#[test]
fn durations_and_lists_of_numbers_are_read_as_people_write_them() {
    let sent = document("duration:a= 1h 30m\nnumbers:b=4，5, 6\nnumbers:c=,");
    assert_eq!(sent, json!({"a": 5_400_000, "b": [4, 5, 6]}));
    for (field, wrong) in
        [("duration:a", "90"), ("duration:a", "999999999y"), ("numbers:b", "4, x")]
    {
        assert_eq!(blamed(&format!("{field}={wrong}"), json!({})).as_deref(), Some(field));
    }
}

#[test]
fn fields_are_added_to_the_base_and_empty_ones_are_left_out() {
    let sent = document(
        r#"base={"d": "kept", "e": ["w"]}
        text:a/b=1
        json:a/c=1
        text:d=
        list:e=x, y
        list:e=z
        rows:f=1 a⏎2"#,
    );
    let (a, e) = (json!({"b": "1", "c": 1}), ["w", "x", "y", "z"]);
    assert_eq!(sent, json!({"a": a, "d": "kept", "e": e, "f": ["1 a", "2"]}));
}

#[test]
fn an_edit_removes_what_was_emptied_and_keeps_all_else() {
    let sent = document(
        r#"original={"new": 1, "a": {"b": 2}, "off": false, "odd": ["x y"], "key": "set", "old": "set"}
        number:a/b=
        json:off=
        list:odd=x y
        secret:text:key=
        text:key=
        secret:text:old=
        text:old=
        clear:old=true"#,
    );
    let expected = json!({"new": 1, "off": false, "odd": ["x y"], "key": "set"});
    assert_eq!(sent, expected);
}

#[test]
fn only_a_deselected_case_loses_its_members() {
    let choosing = |option: &str| {
        document(&format!(
            r#"original={{"ipv4": ["192.0.2.1"], "spread": false}}
            pick:ipv4={option}
            case=["pick:ipv4", "fixed", "fixed"]
            list:ipv4=192.0.2.1
            end-of-case=
            case=["pick:ipv4", "fixed", "detected"]
            fixed:ipv4/detect=[]
            end-of-case=
            case=["pick:ipv4", "fixed", "other"]
            fixed:spread=true
            end-of-case="#
        ))
    };
    let with = |ipv4: Value| json!({"ipv4": ipv4, "spread": false});
    assert_eq!(choosing("fixed"), with(json!(["192.0.2.1"])));
    assert_eq!(choosing("detected"), with(json!({"detect": []})));
}

#[test]
fn rows_without_a_key_are_left_out_and_errors_still_find_their_row() {
    let values = json!([{"content": "a", "unknown": 1}, "b"]);
    assert_eq!(document(ROWS)["values"], values);
    for (at, message, field) in [
        ("values[1].weight", "is 0", Some("number:values/10/weight")),
        ("values[1]", "is wrong", Some("text:values/10/content")),
        ("values.1", "needs a `weight`", Some("number:values/10/weight")),
        ("values[0].unknown", "is wrong", Some("text:values/1/content")),
        ("values", "nobody has b; add it", Some("text:values/10/content")),
        ("", "missing field `ttl`", Some("number:ttl")),
        ("elsewhere", "is wrong", None),
    ] {
        let found = blamed(ROWS, json!({"at": at, "message": message}));
        assert_eq!(found.as_deref(), field, "{at}");
    }
}

#[test]
fn invalid_input_is_reported_at_its_field() {
    let entry = |row: u8| format!("item:m/{row}={{}}\ntext:m/{row}/key=sh\n");
    let twice = format!("map:m=key\n{}{}", entry(0), entry(1));
    let without_key = format!("{ROWS}number:values/2/weight=1");
    for (lines, field) in [
        ("number:ttl=soon", "number:ttl"),
        ("number:ttl=-1", "number:ttl"),
        ("json:a/b={", "json:a/b"),
        ("required:path:code=\npath:code=", "path:code"),
        ("secret:text:key=stale\ntext:key=", "text:key"),
        (twice.as_str(), "text:m/1/key"),
        (without_key.as_str(), "text:values/2/content"),
    ] {
        assert_eq!(blamed(lines, json!({})).as_deref(), Some(field));
    }
}

#[test]
fn a_sealed_password_opens_only_for_the_same_token_and_field() {
    let first = form("secret:text:key=\ntext:key=hunter2");
    let page = shown(Draft::new(&first, Some("own")));
    assert!(!page.to_string().contains("hunter2"));
    let sealed = page["form"]["secret:text:key"].as_str().unwrap();
    for (token, name, expected) in [
        ("own", "text:key", Some("hunter2")),
        ("other", "text:key", None),
        ("own", "text:name", None),
    ] {
        let mut second = form(&format!("secret:{name}={sealed}\n{name}="));
        second.open_secrets(Some(token));
        assert_eq!(second.get(name), expected);
    }
}

#[test]
fn a_host_is_offered_once_and_only_if_it_is_new() {
    let provider = json!({
        "settings": {
            "url": "http://seen.test@Real.test:8081/pdns",
            "views": {"CT": {"server": "192.0.2.1:54"}},
            "granted": "https://granted.test:443/",
            "declined": "https://declined.test",
            "old": "https://old.test/new-path",
        },
        "hosts": [{"url": "granted.test"}],
    });
    let sent = form(
        r#"original={"settings": {"old": "https://old.test"}}
        grants=server
        offered=https://declined.test"#,
    );
    let offers = Vec::from_iter(sent.hosts_to_offer(&provider));
    assert_eq!(offers, ["dns://192.0.2.1:54", "http://real.test:8081"]);
    assert!(form("").hosts_to_offer(&provider).is_empty());
}

#[tokio::test]
async fn an_uploaded_file_keeps_its_bytes_when_the_form_is_resubmitted() {
    const GBK: &[u8] = b"\xb5\xe7\xd0\xc5\r\n";
    let read = async |head: &str, content: &[u8]| {
        let head = format!("--b\r\nContent-Disposition: form-data; {head}\r\n\r\n");
        let body = [head.as_bytes(), content, b"\r\n--b--\r\n"].concat();
        Form::read_parts(body.into(), "b".into()).await.unwrap()
    };
    let first = read(r#"name="file"; filename="电信.csv""#, GBK).await;
    let (name, kept) = first.file_to_keep().unwrap();
    let head = format!(r#"name="kept-file:{name}""#);
    let upload = read(&head, kept.as_bytes()).await.upload.unwrap();
    assert_eq!((upload.name.as_str(), &upload.bytes[..]), ("电信.csv", GBK));
}

#[test]
fn no_combination_of_three_fields_causes_a_panic() {
    let fields = r#"original={"a":{"0":[1]}} original=[] base="x" text:a=1 text:a/0/k=x text:= text:/=1 list:a/0=y
        json:a/0/k=null object:a/0= clear:a/0/k=1 array:a=k map:a=k array:=k item:a/0="s" item:a/0=3 item:={} item:/0={}
        case=["text:a","","2"] remove-row=a/0 add-row=a"#;
    let fields: Vec<&str> = fields.split_whitespace().collect();
    let mut accepted = 0;
    for first in &fields {
        for second in &fields {
            for third in &fields {
                let form = form(&format!("{first}\n{second}\n{third}"));
                let mut draft = Draft::new(&form, None);
                draft.change_rows();
                if let Ok(document) = form.document(&mut Places::default()) {
                    draft.keep_only_changes(&document);
                    accepted += 1;
                }
            }
        }
    }
    assert!(accepted > 0 && accepted < fields.len().pow(3));
}

#[tokio::test]
async fn forms_beyond_the_limits_are_refused() {
    let deep = format!("text:{}=1", "a/".repeat(20));
    let many = "a&".repeat(MOST_FIELDS + 1);
    for body in [deep, many, "case=[]".to_owned()] {
        let read = Form::read(body.into(), SMALL).await;
        assert!(matches!(read, Err(Failure::Field { .. })));
    }
    let large = Form::read("a".repeat(SMALL + 1).into(), SMALL).await;
    assert!(matches!(large, Err(Failure::TooLarge(_))));
}

#[tokio::test(start_paused = true)]
async fn reading_an_endless_form_times_out() {
    let endless = futures_util::stream::pending::<std::io::Result<String>>();
    let read = Form::read(Body::from_stream(endless), SMALL).await;
    assert!(matches!(read, Err(Failure::SlowForm(_))));
}
