//! The flags that limit how much a rebalancing plan or a migration may move, how fast, and at what risk.

use clap::Args;
use portolan_shards::Risk;

use super::words::one_of;

/// The limits of one rebalancing plan. Omitted flags get the API's defaults.
#[derive(Debug, Args)]
pub(super) struct Budget {
    /// The maximum number of moves in one plan
    #[arg(long, value_name = "N")]
    pub(super) max_moves: Option<u32>,
    /// The maximum number of slots that one plan moves
    #[arg(long, value_name = "N")]
    pub(super) max_slots: Option<u32>,
    /// The maximum number of bytes that one plan moves, as far as sizes are known
    #[arg(long, value_name = "N")]
    pub(super) max_bytes: Option<u64>,
}

/// The rate limit of a plan or a migration.
#[derive(Debug, Default, Args)]
pub(super) struct Rate {
    /// Pause between steps, so that no more than this moves in a second on average, such as 10MiB
    #[arg(long = "rate", value_name = "SIZE", value_parser = size)]
    pub(super) max_bytes_per_s: Option<u64>,
}

/// The consent to harm that Portolan otherwise refuses.
#[derive(Debug, Args)]
pub(super) struct Consent {
    /// Move slots even if a big key may outlast `cluster-node-timeout` (stall), Kvrocks may empty a key whose TTL is
    /// extended (emptied-keys), or the keys lose their second copy (single-copy)
    #[arg(
        long,
        value_name = "stall,emptied-keys,single-copy",
        value_delimiter = ',',
        value_parser = one_of::<Risk>(&["stall", "emptied-keys", "single-copy"]),
        hide_possible_values = true
    )]
    pub(super) accept: Vec<Risk>,
}

fn size(text: &str) -> Result<u64, String> {
    parse_size::parse_size(text.trim_end_matches("/s"))
        .map_err(|_| "write a size such as 500KiB or 10MB".to_owned())
}
