//! Displays the migration enums with the case names of the WIT file.

use std::fmt;

use super::{Metric, MoveOutcome, Role, SlotRange, Trigger};

/// Implements `Display` for enums, from a list of each variant's name.
macro_rules! names {
    ($($kind:ident { $($case:ident: $name:literal),* })*) => {$(
        impl fmt::Display for $kind {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    $(Self::$case => $name,)*
                })
            }
        }
    )*};
}

names! {
    Metric { Keys: "keys", Bytes: "bytes", Ops: "ops", Cpu: "cpu", Network: "network" }
    Trigger { Manual: "manual", ScaleOut: "scale-out", Drain: "drain", Periodic: "periodic", Hot: "hot" }
    Role { Master: "master", Replica: "replica" }
    MoveOutcome { Done: "done", Failed: "failed", Cancelled: "cancelled" }
}

impl fmt::Display for SlotRange {
    /// Formats the range as `5-9`, or as `5` for a single slot.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            write!(f, "{}", self.first)
        } else {
            write!(f, "{}-{}", self.first, self.last)
        }
    }
}
