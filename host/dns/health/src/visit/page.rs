//! A summary of the page that a web server returns, for comparing servers.

use portolan_types::Message;

use super::excerpt;
use super::samples::Samples;

/// Phrases from the default pages that web servers show until they are configured, in lower case.
const PLACEHOLDERS: [&str; 14] = [
    "welcome to nginx",
    "welcome to openresty",
    "welcome to tengine",
    "default page: it works",
    "<h1>it works!",
    "http server test page",
    "<title>test page for the",
    "<title>iis windows",
    "<title>caddy works",
    "<title>apache tomcat",
    "<title>index of /",
    "<title>directory listing for /",
    "恭喜，站点创建成功",
    "没有找到站点",
];

/// A summary of the response to a `GET`.
#[derive(Debug, Clone)]
pub struct Page {
    pub status: u16,
    /// The page's title as one short line; empty if it has none.
    pub title: String,
    pub(super) media_type: String,
    /// The redirect target, without its query.
    pub(super) location: String,
    /// Whether the page is the default page of an unconfigured web server.
    pub(super) is_placeholder: bool,
    pub(super) bytes: usize,
    /// Why the body has not arrived whole.
    pub(super) break_off: Option<Message>,
    /// What the same server has answered on later visits.
    pub(super) repeats: Vec<Page>,
}

impl Page {
    pub(crate) fn broken_off(self, break_off: Option<Message>) -> Self {
        Self { break_off, ..self }
    }

    /// This page as each visit has shown it.
    pub(super) fn all(&self) -> impl Iterator<Item = &Self> {
        [self].into_iter().chain(&self.repeats)
    }

    pub(super) fn titles(&self) -> Samples<'_> {
        Samples(self.all().map(|it| it.title.as_str()).collect())
    }

    pub(super) fn locations(&self) -> Samples<'_> {
        Samples(self.all().map(|it| it.location.as_str()).collect())
    }

    /// Summarises an HTTP response from its status, its `Content-Type` and `Location` headers, and the start of its
    /// body.
    pub fn read(status: u16, content_type: &str, location: &str, body: &[u8]) -> Self {
        let text = String::from_utf8_lossy(body);
        let lower = text.to_ascii_lowercase();
        let title =
            lower.find("<title").and_then(|at| text[at..].split_once('>')?.1.split('<').next());
        let bare = |value: &str| excerpt(value.split([';', '?', '#']).next().unwrap_or_default());
        Self {
            status,
            title: excerpt(title.unwrap_or_default()),
            media_type: bare(content_type).to_ascii_lowercase(),
            location: bare(location),
            is_placeholder: PLACEHOLDERS.iter().any(|it| lower.contains(it)),
            bytes: body.len(),
            break_off: None,
            repeats: Vec::new(),
        }
    }
}
