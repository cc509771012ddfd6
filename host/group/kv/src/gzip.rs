//! gzip (RFC 1952) from pieces that are compressed once for many streams.
//!
//! Each piece consists of whole DEFLATE blocks (RFC 1951) that refer to nothing before them. So a piece fits into any
//! stream, and its reader can decompress all of it without waiting for the next.

use std::io::{self, Write as _};

use bytes::Bytes;
use crc32fast::Hasher;
use flate2::Compression;
use flate2::write::DeflateEncoder;
use tokio::task::spawn_blocking;

/// Text shorter than this is stored uncompressed, because starting a compressor would cost more than it saves.
const MIN_COMPRESSED: usize = 1 << 10;
/// The lowest compression level that uses dynamic Huffman codes.
const LEVEL: Compression = Compression::new(2);

/// A piece of text, compressed so that it can be added to any gzip stream.
#[derive(Debug)]
pub struct Deflated {
    blocks: Bytes,
    crc: u32,
    text_bytes: u64,
}

impl Deflated {
    /// Compresses a text on a blocking thread, because Raft's heartbeats share the caller's thread.
    pub async fn of(text: Bytes) -> Self {
        let mut compressed = None;
        if text.len() >= MIN_COMPRESSED {
            let text = text.clone();
            compressed = spawn_blocking(move || compress(&text)).await.ok().and_then(Result::ok);
        }
        Self {
            blocks: compressed.unwrap_or_else(|| store(&text)),
            crc: crc32fast::hash(&text),
            text_bytes: text.len() as u64,
        }
    }
}

fn compress(text: &[u8]) -> io::Result<Bytes> {
    let mut encoder = DeflateEncoder::new(Vec::new(), LEVEL);
    encoder.write_all(text)?;
    Ok(encoder.flush_finish()?.into())
}

/// Wraps a text in stored (uncompressed) DEFLATE blocks.
fn store(text: &[u8]) -> Bytes {
    let block = |part: &[u8]| {
        let [low, high] = (part.len() as u16).to_le_bytes();
        [&[0, low, high, !low, !high], part].concat()
    };
    text.chunks(u16::MAX.into()).flat_map(block).collect()
}

/// The running CRC and length of the text that one gzip stream has sent.
#[derive(Default)]
pub struct GzipStream {
    crc: Hasher,
    text_bytes: u64,
}

impl GzipStream {
    /// The gzip header of every stream: no file name, no time, an unknown system.
    pub const HEADER: &[u8] = &[0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];

    /// The bytes to send in order to add a precompressed piece of text to this gzip stream.
    pub fn add(&mut self, piece: &Deflated) -> Bytes {
        self.crc.combine(&Hasher::new_with_initial_len(piece.crc, piece.text_bytes));
        self.text_bytes += piece.text_bytes;
        piece.blocks.clone()
    }

    /// The bytes that end the stream: a final block and the gzip trailer.
    pub fn finish(self) -> Bytes {
        const LAST_BLOCK: &[u8] = &[1, 0, 0, 0xff, 0xff];
        let [crc, length] = [self.crc.finalize(), self.text_bytes as u32].map(u32::to_le_bytes);
        [LAST_BLOCK, &crc, &length].concat().into()
    }
}

#[cfg(test)]
mod tests {
    use flate2::write::GzDecoder;

    use super::*;

    #[tokio::test]
    async fn a_stream_begins_at_any_piece_and_each_is_read_without_the_next() {
        let line = |it: u64| format!("{:x}\n", it.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let texts =
            [1, 70, 0, 60_000, 3, 3_500, 70].map(|lines| String::from_iter((0..lines).map(line)));
        let mut pieces = Vec::new();
        for text in &texts {
            pieces.push(Deflated::of(text.clone().into()).await);
        }
        assert!(pieces[3].blocks.len() < texts[3].len() * 2 / 3);
        for first in 0..texts.len() {
            let (mut stream, mut reader) = (GzipStream::default(), GzDecoder::new(Vec::new()));
            reader.write_all(GzipStream::HEADER).unwrap();
            for (piece, text) in pieces.iter().zip(&texts).skip(first) {
                reader.write_all(&stream.add(piece)).unwrap();
                reader.flush().unwrap();
                assert!(std::mem::take(reader.get_mut()) == text.as_bytes());
            }
            reader.write_all(&stream.finish()).unwrap();
            reader.finish().expect("the sums are right");
        }
    }
}
