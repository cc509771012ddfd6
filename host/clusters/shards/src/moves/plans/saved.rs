//! Keeps the snapshots of a cluster's last plans, so that the author of a policy can repeat the call.

use std::io::{BufWriter, Read as _};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use portolan_consensus::documents::Document;
use portolan_sandbox::migration::Snapshot;
use serde::{Deserialize, Serialize};

/// How many snapshots of a cluster are kept. One with figures for all slots takes some hundred KiB.
pub(crate) const KEPT_SNAPSHOTS: u64 = 3;
/// The most JSON that a stored snapshot is unpacked to.
const MOST_BYTES: u64 = 64 << 20;

/// The snapshot that a plan was made from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedSnapshot {
    pub(crate) plan: u64,
    /// The snapshot as JSON, compressed with DEFLATE, in base64.
    packed: String,
}

impl Document for SavedSnapshot {}

impl SavedSnapshot {
    pub(crate) fn pack(plan: u64, snapshot: &Snapshot) -> Option<Self> {
        let mut packer = BufWriter::new(DeflateEncoder::new(vec![], Compression::default()));
        serde_json::to_writer(&mut packer, snapshot).ok()?;
        let packed = packer.into_inner().ok()?.finish().ok()?;
        Some(Self { plan, packed: BASE64_STANDARD.encode(packed) })
    }

    pub(crate) fn unpack(&self) -> Option<serde_json::Value> {
        let (packed, mut json) = (BASE64_STANDARD.decode(&self.packed).ok()?, vec![]);
        DeflateDecoder::new(&packed[..]).take(MOST_BYTES).read_to_end(&mut json).ok()?;
        serde_json::from_slice(&json).ok()
    }
}
