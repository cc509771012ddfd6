//! Frames: `length u32, crc32 u32, id u64, kind u8, protocol u8, direction u8, part u8` (big endian), then the body in
//! postcard. The length is that of the body, and the checksum covers everything after the checksum. This layout never
//! changes, so members of any two releases can read one another's frames.

use std::io;

use bytes::{BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

/// The protocol number in frames that are sent before two members have agreed on a version.
pub(crate) const NOT_AGREED: u8 = 0;
const HEADER: usize = 20;
/// The offset in a frame at which the bytes covered by its checksum begin.
const CHECKED: usize = 8;
/// The size limit of a frame's body. It is far above any real message, so a longer frame does not belong to this
/// protocol.
pub(super) const MAX_BODY: usize = 256 << 20;

/// Whether a frame is a request or a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    /// The frame is a request, sent by the member that opened the connection.
    Request,
    /// Sent to the member that has opened the connection.
    Reply,
}

/// Which part of a message a frame carries ([`super::wire`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// The frame carries the whole message.
    Whole = 0,
    /// A fragment, and more follow under the same id.
    More = 1,
    /// The last fragment.
    Last = 2,
    /// The message is cancelled: no more fragments follow, and the earlier ones are discarded.
    Abandoned = 3,
    /// An acknowledgement of fragments. The frame's id field says how many more have arrived.
    Receipt = 4,
}

/// One frame on a connection between members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Frame {
    /// The request id, chosen by the requester and repeated in the reply.
    pub id: u64,
    /// The kind of message that the frame carries.
    pub kind: u8,
    /// The protocol that the two members have agreed on, or [`NOT_AGREED`].
    pub protocol: u8,
    pub direction: Direction,
    /// Whether the frame carries a whole message, or which part of one.
    pub part: Part,
    /// The encoded message, or a fragment of it.
    pub body: Bytes,
}

impl Frame {
    /// Encodes the frame as it is sent on the wire.
    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(HEADER + self.body.len());
        // A body is at most `MAX_BODY` long, so its length fits a `u32`.
        bytes.put_u32(self.body.len() as u32);
        bytes.put_u32(0);
        bytes.put_u64(self.id);
        bytes.put_u8(self.kind);
        bytes.put_u8(self.protocol);
        bytes.put_u8(match self.direction {
            Direction::Request => 0,
            Direction::Reply => 1,
        });
        bytes.put_u8(self.part as u8);
        bytes.put_slice(&self.body);
        let crc = crc32fast::hash(&bytes[CHECKED..]);
        bytes[CHECKED - 4..CHECKED].copy_from_slice(&crc.to_be_bytes());
        bytes.freeze()
    }

    /// Reads one frame; none if the connection has ended cleanly.
    pub(crate) async fn read(io: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Self>> {
        let mut header = [0; HEADER];
        match io.read_exact(&mut header).await {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            result => result?,
        };
        let mut fields = header.as_slice();
        let (length, crc, id) =
            (take_u32(&mut fields), take_u32(&mut fields), take_u64(&mut fields));
        let [kind, protocol, direction, part] = [fields[0], fields[1], fields[2], fields[3]];
        if length as usize > MAX_BODY {
            return Err(invalid(format!("a frame of {length} bytes")));
        }
        let direction = match direction {
            0 => Direction::Request,
            1 => Direction::Reply,
            other => return Err(invalid(format!("a frame of direction {other}"))),
        };
        let part = match part {
            0 => Part::Whole,
            1 => Part::More,
            2 => Part::Last,
            3 => Part::Abandoned,
            4 => Part::Receipt,
            other => return Err(invalid(format!("a frame of part {other}"))),
        };
        let mut body = BytesMut::zeroed(length as usize);
        io.read_exact(&mut body).await?;
        let mut found = crc32fast::Hasher::new();
        found.update(&header[CHECKED..]);
        found.update(&body);
        if found.finalize() != crc {
            return Err(invalid("a frame whose checksum is wrong".into()));
        }
        Ok(Some(Self { id, kind, protocol, direction, part, body: body.freeze() }))
    }
}

fn take_u32(bytes: &mut &[u8]) -> u32 {
    bytes::Buf::get_u32(bytes)
}

fn take_u64(bytes: &mut &[u8]) -> u64 {
    bytes::Buf::get_u64(bytes)
}

pub(super) fn invalid(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame() -> Frame {
        Frame {
            id: 7,
            kind: 3,
            protocol: 1,
            direction: Direction::Reply,
            part: Part::Whole,
            body: Bytes::from_static(b"body"),
        }
    }

    #[tokio::test]
    async fn a_frame_reads_back_and_the_end_is_clean() {
        let bytes = [frame().encode(), frame().encode()].concat();
        let mut reader = bytes.as_slice();
        assert_eq!(Frame::read(&mut reader).await.unwrap(), Some(frame()));
        assert_eq!(Frame::read(&mut reader).await.unwrap(), Some(frame()));
        assert_eq!(Frame::read(&mut reader).await.unwrap(), None);
    }

    #[tokio::test]
    async fn the_parts_keep_their_numbers() {
        use Part::*;
        for (number, part) in (0..).zip([Whole, More, Last, Abandoned, Receipt]) {
            let frame = Frame { part, ..frame() };
            let bytes = frame.encode();
            assert_eq!(bytes[HEADER - 1], number);
            assert_eq!(Frame::read(&mut &bytes[..]).await.unwrap(), Some(frame));
        }
    }

    #[tokio::test]
    async fn a_flipped_bit_anywhere_is_refused() {
        for byte in 0..24 {
            let mut bytes = frame().encode().to_vec();
            bytes[byte] ^= 0x40;
            let result = Frame::read(&mut bytes.as_slice()).await;
            assert!(result.is_err(), "byte {byte}: {result:?}");
        }
    }
}
