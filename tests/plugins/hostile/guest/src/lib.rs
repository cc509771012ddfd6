//! The plugin for the sandbox's tests. The name of the zone in `lines` is a command, and most
//! commands do what no plugin should. It has no manifest; the tests add one.

#![allow(unsafe_code, clippy::unwrap_used, clippy::panic)]

mod bindings {
    #![allow(unreachable_pub, clippy::all)]
    wit_bindgen::generate!({
        path: "../../../../wit/dns-0.3.0",
        world: "portolan:dns/dns-provider",
        generate_all,
    });
}
mod converse;
#[cfg(target_family = "wasm")]
mod fetch;
mod parts;

use std::hint::black_box;

use bindings::{
    exports::portolan::dns::provider::{
        Caps, Change, DnsLine, Error, Facts, Features, Guest, Job, Outcome, RecordKey, RecordPage,
        RecordSet, Zone, ZonePage, ZoneRef,
    },
    portolan::plugin::{
        cache, clock, credentials,
        http::{self, Method, Request},
        log, settings,
    },
};

struct Fixture;

impl Guest for Fixture {
    fn describe() -> Result<Caps, Error> {
        obey("describe")?;
        if settings::json().contains("wrong") {
            return Err(Error::Invalid(settings::json()));
        }
        // Not allowed here: the host refuses the request, and `describe` continues.
        let _ = get("http://127.0.0.1:9/describe");
        let _ = converse::exchange("127.0.0.1:9 - - describe");
        Ok(Caps {
            features: Features::LINES | Features::ATOMIC_RRSET,
            record_types: vec!["A".into(), "TXT".into()],
            max_values: 10,
            changes_per_call: 20,
            settle_ms: 1500,
        })
    }

    /// The handle counts the look-ups.
    fn find_zone(_: String) -> Result<String, Error> {
        obey("find-zone")?;
        Ok(count("found").to_string())
    }

    /// A job is what becomes of it at each poll, with commas between.
    fn poll(_: ZoneRef, jobs: Vec<String>) -> Result<Vec<Result<Outcome, Error>>, Error> {
        obey("poll")?;
        if count("polled") == 1 {
            return Err(Error::Auth("not yet".into()));
        }
        Ok(jobs.iter().map(|job| progress(job)).collect())
    }

    fn zones(cursor: Option<String>) -> Result<ZonePage, Error> {
        obey("zones")?;
        let page = |name: &str, next: Option<&str>| ZonePage {
            zones: vec![Zone { name: name.into(), min_ttl: Some(60) }],
            next: next.map(Into::into),
        };
        match cursor.as_deref() {
            None => Ok(page("one.example", Some("2"))),
            Some("2") => Ok(page("two.example", None)),
            Some("circle") => Ok(page("one.example", Some("circle"))),
            Some(other) => Err(Error::Invalid(format!("no page {other}"))),
        }
    }

    fn lines(ZoneRef { name: command, .. }: ZoneRef) -> Result<Vec<DnsLine>, Error> {
        obey("lines")?;
        let (verb, rest) = command.split_once(' ').unwrap_or((&command, ""));
        run(verb, rest).map(|(code, label)| vec![DnsLine { code, label }])
    }

    fn read(
        ZoneRef { name: zone, handle }: ZoneRef,
        name: Option<String>,
        cursor: Option<String>,
    ) -> Result<RecordPage, Error> {
        obey("read")?;
        if let Some(cursor) = cursor {
            return Err(Error::NotFound(cursor));
        }
        let name = match zone.as_str() {
            "astray.example" => "www.elsewhere.example".into(),
            "deaf.example" => format!("other.{zone}"),
            _ => name.unwrap_or_else(|| format!("www.{zone}")),
        };
        let key =
            RecordKey { name, rtype: "A".into(), line: "default".into(), set_id: String::new() };
        let set = RecordSet {
            key,
            ttl: 600,
            values: vec![],
            comment: None,
            handle,
            extras: String::new(),
            attributes: vec![],
            facts: Facts { proxied: false, resolver_ttl: None, restriction: None },
        };
        let count = match zone.as_str() {
            "twice.example" => 2,
            "huge.example" => 20_000,
            _ => 1,
        };
        Ok(RecordPage { sets: vec![set; count], next: None, total: None })
    }

    fn normalize(
        ZoneRef { name: zone, .. }: ZoneRef,
        mut wanted: Vec<RecordSet>,
    ) -> Result<Vec<Result<RecordSet, Error>>, Error> {
        obey("normalize")?;
        match zone.as_str() {
            "short.example" => drop(wanted.pop()),
            "renamed.example" => wanted[0].key.name.insert_str(0, "x."),
            _ => wanted[0].ttl = 600,
        }
        Ok(wanted.into_iter().map(Ok).collect())
    }

    fn apply(
        ZoneRef { name: zone, .. }: ZoneRef,
        changes: Vec<Change>,
    ) -> Result<Vec<Result<Outcome, Error>>, Error> {
        obey("apply")?;
        if zone == "jobs.example" {
            return Ok(changes.iter().map(|it| progress(&it.key.name)).collect());
        }
        if zone.starts_with("denied.") {
            // The results do not say so.
            let _ = get("http://127.0.0.1:9/apply");
        }
        let mut answers: Vec<_> = changes
            .iter()
            .map(|change| match (&change.before, &change.after) {
                (None, Some(_)) => Ok(Outcome::Applied),
                (Some(_), None) => Ok(Outcome::Stale),
                _ => Err(Error::Conflict(change.key.name.clone())),
            })
            .collect();
        if zone.ends_with("short.example") {
            answers.pop();
        }
        Ok(answers)
    }
}

/// With the setting `"server": "FUNCTION VERB"`, that function runs the command first.
fn obey(function: &str) -> Result<(), Error> {
    match settings::json().split_once(&format!("\"{function} ")) {
        Some((_, verb)) => run(verb.trim_end_matches(['"', '}']), function).map(drop),
        None => Ok(()),
    }
}

/// How often this was counted, over all calls.
fn count(what: &str) -> u32 {
    let count = cache::get(what).map_or(0, |it| it.parse().unwrap()) + 1;
    cache::put(what, &count.to_string(), 600);
    count
}

fn progress(job: &str) -> Result<Outcome, Error> {
    let pending = |id: &str| Ok(Outcome::Pending(Job { id: id.into(), poll_after_ms: 0 }));
    match (job, job.strip_prefix("wait,")) {
        (_, Some(rest)) => pending(rest),
        ("done", _) => Ok(Outcome::Applied),
        ("fail", _) => Err(Error::Conflict("failed".into())),
        _ => pending(job),
    }
}

fn run(verb: &str, rest: &str) -> Result<(String, String), Error> {
    match verb {
        "hello" => Ok(("hello".into(), rest.into())),
        "loop" => loop {
            black_box(());
        },
        "memory" => {
            let mut hoard = Vec::new();
            loop {
                hoard.push(black_box(vec![1u8; 1 << 20]));
            }
        }
        "recurse" => Ok((recurse(1).to_string(), String::new())),
        "recurse-with-frames" => Ok((recurse_with_frames(1).to_string(), String::new())),
        "host-calls" => loop {
            black_box(clock::now());
        },
        "wasi-calls" => loop {
            black_box(std::time::Instant::now());
        },
        "pause" => {
            let before = clock::now();
            clock::sleep(rest.parse().unwrap_or(0));
            let after = clock::now();
            let seconds = after.seconds - before.seconds;
            let elapsed = seconds * 1_000_000_000 + u64::from(after.nanoseconds);
            let elapsed = elapsed - u64::from(before.nanoseconds);
            Ok(((elapsed / 1_000_000).to_string(), String::new()))
        }
        "sleep" => loop {
            std::thread::sleep(std::time::Duration::from_secs(3600));
        },
        "panic" => panic!("I {rest}"),
        // HOW COMMAND: ignores what became of the other command, then ends as `HOW` does.
        "after" => {
            let (how, command) = rest.split_once(' ').unwrap();
            let (verb, rest) = command.split_once(' ').unwrap();
            let _ = run(verb, rest);
            run(how, "say nothing")
        }
        "crash" => {
            eprint!("{rest}");
            std::process::abort()
        }
        "exit" => std::process::exit(7),
        "big-call" => {
            let message = "x".repeat(rest.parse().unwrap());
            log::write(log::Level::Info, &message, &[]);
            Ok((String::new(), String::new()))
        }
        "log" => {
            for line in 0..rest.parse().unwrap() {
                log::write(log::Level::Info, "line", &[("number".into(), format!("{line}"))]);
                println!("also on stdout");
            }
            Ok((String::new(), String::new()))
        }
        "around" => {
            let env: Vec<_> =
                std::env::vars().chain(std::env::args().map(|a| (a, String::new()))).collect();
            let files =
                std::fs::read_to_string("/etc/hostname").is_ok() || std::fs::read_dir("/").is_ok();
            let socket = std::net::TcpStream::connect("127.0.0.1:1").unwrap_err();
            let resolved = std::net::ToSocketAddrs::to_socket_addrs("localhost:1").is_ok();
            Ok((
                format!("env={env:?} files={files} resolved={resolved}"),
                format!("{:?}", socket.kind()),
            ))
        }
        "settings" => Ok((settings::json(), credentials::names().join(","))),
        "count" => Ok((count(rest).to_string(), String::new())),
        "forget" => {
            credentials::forget(rest);
            run("settings", "")
        }
        "shout" => Err(Error::Invalid("\x1b[2J\n".repeat(100_000))),
        // TIMES COMMAND: ends as the last one does.
        "repeat" => {
            let (times, command) = rest.split_once(' ').unwrap();
            let (verb, rest) = command.split_once(' ').unwrap();
            for _ in 1..times.parse().unwrap() {
                let _ = run(verb, rest);
            }
            run(verb, rest)
        }
        "sign" => parts::hmac(&format!("a<{rest} raw>b|one|two")),
        "hmac" => parts::hmac(rest),
        "digest" => parts::digest(rest),
        "md5" => parts::md5(rest),
        "sign-with" => parts::sign(rest),
        // The same as `send`, with credentials as `parts` reads them.
        "send-parts" => told(parts::send(request(rest))),
        // METHOD URL, then one header per line, then an empty line and the body.
        "send" => send(rest),
        "get-many" => {
            let mut last = Ok((String::new(), String::new()));
            loop {
                last = match get(rest) {
                    Ok(response) => Ok(response),
                    Err(error) => return last.and(Err(error)),
                };
            }
        }
        // SERVER KEY CREDENTIAL NAME, with `-` for no key.
        "exchange" => converse::exchange(rest),
        "exchange-many" => converse::exchange_many(rest),
        "exchange-noise" => converse::noise(rest),
        "transfer" => converse::transfer(rest),
        #[cfg(target_family = "wasm")]
        "fetch" => fetch::fetch(rest),
        _ => Err(Error::Unsupported(verb.into())),
    }
}

/// Fills the sandbox's stack. Using the result prevents the compiler from turning this into a loop.
#[inline(never)]
fn recurse(depth: u64) -> u64 {
    if depth == u64::MAX { 0 } else { recurse(depth + 1).rotate_left(depth as u32 % 64) ^ depth }
}

/// Fills the stack that Rust keeps in the plugin's own memory.
#[inline(never)]
fn recurse_with_frames(depth: u64) -> u64 {
    let frame = black_box([depth; 16]);
    if depth == u64::MAX { 0 } else { black_box(recurse_with_frames(depth + 1)) + frame[3] }
}

fn get(url: &str) -> Result<(String, String), Error> {
    send(&format!("GET {url}"))
}

fn send(text: &str) -> Result<(String, String), Error> {
    told(http::send(&request(text)))
}

fn request(text: &str) -> Request {
    let (head, body) = text.split_once("\n\n").unwrap_or((text, ""));
    let mut lines = head.lines();
    let (method, url) = lines.next().unwrap().split_once(' ').unwrap();
    let method = match method {
        "GET" => Method::Get,
        "HEAD" => Method::Head,
        "POST" => Method::Post,
        "PUT" => Method::Put,
        "PATCH" => Method::Patch,
        _ => Method::Delete,
    };
    let headers = lines.map(|line| {
        let (name, value) = line.split_once(": ").unwrap();
        (name.to_owned(), value.replace("\\n", "\r\n"))
    });
    Request { method, url: url.into(), headers: headers.collect(), body: body.into() }
}

fn told(result: Result<http::Response, http::Error>) -> Result<(String, String), Error> {
    let response = result.map_err(|error| match error {
        http::Error::Denied(text) => Error::Denied(text),
        http::Error::Invalid(text) => Error::Invalid(text),
        http::Error::Limit(text) => Error::Quota(text),
        http::Error::NotSent(text) => Error::Transient(text),
        http::Error::Interrupted(text) => Error::UnknownOutcome(text),
    })?;
    let headers: String =
        response.headers.iter().map(|(name, value)| format!("{name}: {value}\n")).collect();
    let body = String::from_utf8_lossy(&response.body);
    Ok((response.status.to_string(), format!("{headers}\n{body}")))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

bindings::export!(Fixture with_types_in bindings);
