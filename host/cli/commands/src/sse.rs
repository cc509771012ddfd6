//! A parser for server-sent events (WHATWG HTML, 9.2.6), limited to the features that Portolan uses.

/// One server-sent event.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Message {
    /// The event's number, if the server sent one.
    pub(crate) id: Option<String>,
    /// The event's type; empty if the server sent none.
    pub(crate) event: String,
    /// The event's `data` lines, joined with line feeds.
    pub(crate) data: String,
}

/// An incremental parser that splits a stream into messages, wherever its chunks begin and end.
#[derive(Debug, Default)]
pub(crate) struct Messages {
    /// The beginning of a line whose end is still to come.
    line: Vec<u8>,
    message: Message,
    has_data: bool,
    /// Whether the last byte was a carriage return, so that a following line feed is part of the same line ending.
    after_return: bool,
}

impl Messages {
    /// Takes the next piece of the stream, and returns the messages that it completes.
    pub(crate) fn feed(&mut self, piece: &[u8]) -> Vec<Message> {
        let mut complete = Vec::new();
        for byte in piece {
            let line_feed_of_pair = self.after_return && *byte == b'\n';
            self.after_return = *byte == b'\r';
            match byte {
                b'\n' if line_feed_of_pair => {}
                b'\n' | b'\r' => complete.extend(self.end_of_line()),
                other => self.line.push(*other),
            }
        }
        complete
    }

    fn end_of_line(&mut self) -> Option<Message> {
        let line = String::from_utf8_lossy(&std::mem::take(&mut self.line)).into_owned();
        if line.is_empty() {
            let message = std::mem::take(&mut self.message);
            return std::mem::take(&mut self.has_data).then_some(message);
        }
        let (field, value) = line.split_once(':').unwrap_or((&line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "id" => self.message.id = Some(value.to_owned()),
            "event" => value.clone_into(&mut self.message.event),
            "data" => {
                if self.has_data {
                    self.message.data.push('\n');
                }
                self.message.data.push_str(value);
                self.has_data = true;
            }
            // Ignore the line: it is either a server-sent-events comment, which only keeps the connection alive, or an
            // unknown field.
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STREAM: &str = ": welcome\n\nid: 7\nevent: node-up\ndata: {\"text\":\ndata: \"é\"}\n\n\
                          retry: 5\r\nid:8\r\ndata:two\r\n\r\ndata\r\revent: alone\n\ndata: cut";

    fn expected() -> Vec<Message> {
        let message = |id: Option<&str>, event: &str, data: &str| Message {
            id: id.map(str::to_owned),
            event: event.to_owned(),
            data: data.to_owned(),
        };
        vec![
            message(Some("7"), "node-up", "{\"text\":\n\"é\"}"),
            message(Some("8"), "", "two"),
            message(None, "", ""),
        ]
    }

    #[test]
    fn a_stream_is_cut_into_messages() {
        assert_eq!(Messages::default().feed(STREAM.as_bytes()), expected());
    }

    #[test]
    fn chunk_boundaries_do_not_change_the_parsed_messages() {
        for size in 1..8 {
            let mut messages = Messages::default();
            let pieces = STREAM.as_bytes().chunks(size);
            let cut: Vec<Message> = pieces.flat_map(|piece| messages.feed(piece)).collect();
            assert_eq!(cut, expected(), "in pieces of {size} bytes");
        }
    }
}
