//! The front page of a web server.

use portolan_health::{Page, Visit};

pub(crate) const PAGE: &str = "<html><TITLE lang=zh>商店\n 1</title><h1>It works!</h1>";

/// A title is one short line, and no page differs from itself.
pub(crate) fn front_page(input: &[u8]) -> bool {
    let header = String::from_utf8_lossy(input);
    let page = Page::read(200, &header, &header, input);
    let title = page.title.clone();
    assert!(title.chars().count() <= 100 && !title.contains(char::is_control));
    let visit = Visit { certificate: None, page: Ok(page) };
    assert_eq!(visit.differences_from(&visit, "a.test", &[]), []);
    !title.is_empty()
}
