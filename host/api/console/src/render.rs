//! Renders templates. Each template is parsed on first use, and HTML-escapes everything that it prints.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::LazyLock;

use axum::response::{Html, IntoResponse as _, Response};
use http::StatusCode;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{
    Environment, Error, ErrorKind, UndefinedBehavior, Value, context, escape_formatter,
};
use portolan_types::TroubleKind;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::visitor::Visitor;
use crate::{day, files, format, hour, language, lists, metrics, rights, slots, url};

static TEMPLATES: LazyLock<Environment<'static>> = LazyLock::new(environment);

/// Limits concurrent rendering, so that most blocking threads stay free for the store.
static THREADS: Semaphore = Semaphore::const_new(2);

/// Renders a template. `context` must be an object; the visitor's language and theme and the page's URL are added to
/// it.
pub(crate) async fn render(
    visitor: &Visitor,
    status: StatusCode,
    template: &'static str,
    mut context: serde_json::Value,
) -> Response {
    context["language"] = visitor.language().tag().into();
    context["theme"] = visitor.cookie("portolan-theme").unwrap_or("auto").into();
    context["query"] = json!(visitor.query);
    context["has_identity_provider"] = visitor.has_provider().into();
    context["here"] = visitor.here().into();
    context["now_ms"] = portolan_types::now_ms().into();
    let heard = Value::from_object(visitor.heard.clone());
    let thread = THREADS.acquire().await;
    let rendered = spawn_blocking(move || {
        let _thread = thread;
        TEMPLATES.get_template(template)?.render(context! { heard, ..Serde(context) })
    });
    let error = match rendered.await {
        Ok(Ok(page)) => return (status, Html(page)).into_response(),
        Ok(Err(error)) => {
            let outermost: &dyn std::error::Error = &error;
            let causes = std::iter::successors(Some(outermost), |error| error.source());
            causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
        }
        Err(error) => error.to_string(),
    };
    tracing::error!(template, error, "page of the console cannot be rendered");
    let text = "this page cannot be rendered; the log has the reason\n";
    (StatusCode::INTERNAL_SERVER_ERROR, text).into_response()
}

fn environment() -> Environment<'static> {
    let mut templates = Environment::new();
    templates.set_loader(|name| {
        let found = files::TEMPLATES.iter().find(|(known, _)| *known == name);
        Ok(found.map(|(_, source)| (*source).to_owned()))
    });
    let syntax = SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build();
    // Only delimiters can be invalid, and those are the usual ones.
    templates.set_syntax(syntax.unwrap_or_default());
    // Templates must tolerate undefined values: the API omits empty fields, and a page lacks the responses that its
    // visitor may not read.
    templates.set_undefined_behavior(UndefinedBehavior::Chainable);
    templates.set_formatter(|output, state, value| match value.is_none() {
        true => Ok(()),
        false => escape_formatter(output, state, value),
    });
    let mut hasher = DefaultHasher::new();
    files::ASSETS.hash(&mut hasher);
    templates.add_global("assets_version", hasher.finish());
    let notices = TroubleKind::ALL.iter().filter(|it| it.is_notice());
    templates.add_global("notice_kinds", Value::from_iter(notices.map(|it| it.name())));
    language::register(&mut templates);
    templates.add_function("link", lists::link);
    templates.add_function("window", lists::window);
    templates.add_filter("matching", lists::matching);
    templates.add_filter("as_set", lists::as_set);
    templates.add_filter("unfolded", lists::unfolded);
    templates.add_filter("own_script", |name: String| portolan_dns::unicode_name(&name));
    templates.add_filter("runs", lists::runs);
    templates.add_filter("labelled", lists::labelled);
    crate::form::register(&mut templates);
    templates.add_function("may", rights::may);
    templates.add_function("day_chart", day::chart);
    templates.add_function("hour_chart", hour::chart);
    templates.add_function("slot_map", slots::map);
    templates.add_function("slot_chart", crate::slot_chart::chart);
    templates.add_filter("samples", metrics::samples);
    templates.add_filter("url", |text: String| url::encode(&text));
    templates.add_filter("keyed", keyed);
    templates.add_filter("flat", flat);
    templates.add_filter("json", format::json);
    templates.add_filter("reason", format::reason);
    templates.add_filter("utc", format::utc);
    templates.add_filter("exact_duration", format::exact_duration);
    templates.add_filter("bytes", portolan_types::byte_size);
    templates
}

/// `items|keyed("name")` in a template: a map of the items, keyed by the given attribute.
fn keyed(items: &Value, member: &str) -> Result<Value, Error> {
    let pairs = items.try_iter()?.map(|item| Ok((item.get_attr(member)?, item)));
    pairs.collect::<Result<Vec<_>, _>>().map(Value::from_pairs)
}

/// `items|flat("zones")` in a template: concatenates the lists that the items have in the given attribute.
fn flat(items: &Value, member: &str) -> Result<Vec<Value>, Error> {
    let mut all = Vec::new();
    for item in items.try_iter()? {
        all.extend(item.get_attr(member)?.try_iter()?);
    }
    Ok(all)
}

/// Deserializes the argument of a template function into `T`.
pub(crate) fn typed<T: DeserializeOwned>(value: &Value) -> Result<T, Error> {
    let typed = serde_json::to_value(value).and_then(serde_json::from_value);
    typed.map_err(|error| Error::new(ErrorKind::InvalidOperation, error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages;

    #[test]
    fn each_template_parses_and_none_turns_escaping_off() {
        for (name, source) in files::TEMPLATES {
            TEMPLATES.get_template(name).unwrap();
            let source = source.replace(' ', "");
            assert!(name.ends_with(".html"), "{name}");
            assert!(!source.contains("|safe") && !source.contains("autoescape"), "{name}");
        }
    }

    #[test]
    fn html_in_a_plugin_log_is_escaped() {
        let line = json!({"member": 2, "at_us": 60_000_001, "level": "warn", "text": "<script>"});
        let context = json!({"plugin": {}, "log": {"lines": [line], "silent": [3]}});
        let html = TEMPLATES.get_template("plugin.html").unwrap().render(Serde(context)).unwrap();
        for part in ["1970-01-01 00:01:00Z", "&lt;script&gt;", "do not answer: 3"] {
            assert!(html.contains(part), "{part}");
        }
    }

    #[test]
    fn survivor_mode_is_shown_without_a_quorum() {
        let zones = json!([{"quorum": "lost", "held": ["shop CT"]}]);
        let context = json!({"missing": {"status": 503}, "survivor": {"zones": zones}});
        let html = TEMPLATES.get_template("dns/lines.html").unwrap().render(Serde(context));
        assert!(html.unwrap().contains("shop CT"));
    }

    #[test]
    fn each_page_gives_the_reason_when_the_api_fails() {
        let missing = json!({"status": 503, "message": "no leader"});
        let context = json!({"me": {"rules": []}, "missing": missing, "here": "/ui/", "now_ms": 0});
        for page in pages::all() {
            let html = TEMPLATES.get_template(page.template).unwrap().render(Serde(&context));
            assert!(html.unwrap().contains("no leader"), "{}", page.path);
        }
    }
}
