//! Work on a data directory in which no member runs: founding, recovery, restore and relocation. Only
//! `stored_data` may also read that of a running member.

pub(crate) mod founding;
pub(crate) mod recover;
pub(crate) mod refounding;
pub(crate) mod relocation;
pub(crate) mod restore;
pub(crate) mod stored_data;
