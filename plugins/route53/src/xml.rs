//! Route 53's XML, as a tree of elements and their texts.

use roxmltree::{Document, Node};

/// The maximum depth of elements. The service's replies are less than ten levels deep.
const MAX_DEPTH: usize = 20;

/// An XML element. Its attributes are not kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Element {
    pub(crate) name: String,
    /// The text between the tags that is not in a child element.
    pub(crate) text: String,
    pub(crate) children: Vec<Element>,
}

impl Element {
    /// The first child of this name.
    pub(crate) fn child(&self, name: &str) -> Option<&Element> {
        self.children.iter().find(|child| child.name == name)
    }

    /// The text of the first child of this name.
    pub(crate) fn text_of(&self, name: &str) -> Option<&str> {
        self.child(name).map(|child| child.text.as_str())
    }
}

/// Parses a whole document and returns its root element, or `None` if it is malformed, has a DTD or is too deep.
pub(crate) fn parse(document: &str) -> Option<Element> {
    element(Document::parse(document).ok()?.root_element(), 0)
}

fn element(node: Node, depth: usize) -> Option<Element> {
    if depth > MAX_DEPTH {
        return None;
    }
    let children = node.children().filter(Node::is_element);
    Some(Element {
        name: node.tag_name().name().to_owned(),
        text: node.children().filter(Node::is_text).filter_map(|it| it.text()).collect(),
        children: children.map(|it| element(it, depth + 1)).collect::<Option<_>>()?,
    })
}

/// Escapes a text for use as the content of an XML element.
pub(crate) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_texts_and_characters_are_read() {
        let document = "<?xml version=\"1.0\"?>\n<!-- x --><a xmlns='>'>\n <b>1 &lt;&#38;&#x41;&quot;</b>\
            <c/><b d=\"/\">2<![CDATA[<&]]></b>\n</a>\n";
        let root = parse(document).unwrap();
        assert_eq!(root.name, "a");
        assert_eq!(root.text_of("b"), Some("1 <&A\""));
        assert_eq!(root.child("c"), Some(&root.children[1]));
        assert_eq!(root.children[2].text, "2<&");
        assert_eq!(parse("<a/>").unwrap().name, "a");
    }

    #[test]
    fn truncated_or_malformed_xml_is_refused() {
        let document = "<a><b>x &amp; y</b><c d=\"e\"/></a>";
        assert!(parse(document).is_some());
        for end in 0..document.len() {
            assert_eq!(parse(&document[..end]), None, "{}", &document[..end]);
        }
        for crooked in
            ["", "text", "<a></b>", "<a>&nbsp;</a>", "<a>&", "<a/><b/>", "<!DOCTYPE html><a/>"]
        {
            assert_eq!(parse(crooked), None, "{crooked}");
        }
        assert_eq!(parse(&"<a>".repeat(100_000)), None);
        assert_eq!(parse(&("<a>".repeat(100_000) + &"</a>".repeat(100_000))), None);
    }

    #[test]
    fn escaped_text_round_trips() {
        let text = "a<b>&\"'é";
        let document = format!("<a>{}</a>", escape(text));
        assert_eq!(parse(&document).unwrap().text, text);
    }
}
