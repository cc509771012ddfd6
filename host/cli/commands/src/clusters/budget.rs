//! The flags that limit how much one rebalancing plan may move.

use clap::Args;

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
