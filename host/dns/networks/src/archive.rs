//! Unpacks the archives in which network data is published: gzip for DB-IP, tar and gzip for MaxMind.

use std::io::Read as _;

use flate2::read::MultiGzDecoder;
use portolan_types::message;
use portolan_types::text::max_unpacked;

use crate::error::NetworksError;
use crate::read::MAX_FILE_BYTES;

const GZIP: &[u8] = b"\x1f\x8b";
const ZIP: &[u8] = b"PK\x03\x04";
/// The size of a header in a tar archive. Contents are padded to a multiple of it.
const BLOCK: usize = 512;

/// Unpacks a gzip or tar file. A file that is not packed is returned unchanged.
pub(crate) fn unpack(mut bytes: Vec<u8>) -> Result<Vec<u8>, NetworksError> {
    if bytes.starts_with(ZIP) {
        let reason = message!(
            "networks-zip-archive-spreadsheet",
            "it is a ZIP archive or a spreadsheet; unpack it, or save it as text"
        );
        return Err(NetworksError::new(reason));
    }
    if bytes.starts_with(GZIP) {
        let mut plain = Vec::new();
        let limit = max_unpacked(bytes.len()).min(MAX_FILE_BYTES);
        let mut stream = MultiGzDecoder::new(&bytes[..]).take(limit as u64 + 1);
        let read = stream.read_to_end(&mut plain);
        read.map_err(|error| {
            NetworksError::new(message!(
                "networks-gzip-damaged-cut-short",
                "its gzip is damaged or cut short: {error}"
            ))
        })?;
        if plain.len() > limit && limit < MAX_FILE_BYTES {
            let reason = message!(
                "networks-unpacks-more-than-times-size",
                "it unpacks to more than 100 times its size, which no list of networks does"
            );
            return Err(NetworksError::new(reason));
        }
        bytes = plain;
    }
    if bytes.len() > MAX_FILE_BYTES {
        let reason = message!(
            "dns-larger-than-mib",
            "it is larger than {max_file_bytes} MiB",
            max_file_bytes = MAX_FILE_BYTES >> 20
        );
        return Err(NetworksError::new(reason));
    }
    if bytes.get(257..262) != Some(b"ustar") {
        return Ok(bytes);
    }
    let database = mmdb_in_tar(&bytes).map(<[u8]>::to_vec);
    database.ok_or_else(|| {
        NetworksError::new(message!(
            "networks-tar-archive-without-whole-mmdb",
            "it is a tar archive without a whole .mmdb file"
        ))
    })
}

fn mmdb_in_tar(mut rest: &[u8]) -> Option<&[u8]> {
    loop {
        let header = rest.split_off(..BLOCK)?;
        let size = str::from_utf8(&header[124..136]).ok()?;
        let size = usize::from_str_radix(size.trim_matches(['\0', ' ']), 8).ok()?;
        let content = rest.split_off(..size.checked_next_multiple_of(BLOCK)?)?;
        let name = header[..100].split(|byte| *byte == 0).next()?;
        // Check the content too, because the tar of macOS stores a file's attributes before it, under a similar name.
        if name.ends_with(b".mmdb") && crate::mmdb::is_mmdb(&content[..size]) {
            return Some(&content[..size]);
        }
    }
}
