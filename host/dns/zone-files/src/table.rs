//! Tables with a row for each record: the exports of Alibaba Cloud DNS and DNSPod, and Portolan's own.
//!
//! * `header`: the meaning of each column. `sheets`: which rows are records of the zone.
//! * `row`: one record; `cells` and `lines` read its cells. `sets`: from records to record sets.
//! * `write`: writes Portolan's own table.

mod cells;
mod header;
mod lines;
mod row;
mod sets;
mod sheets;
mod write;

pub(crate) use self::cells::whole_number;
pub(crate) use self::header::{delimited_sheet, no_header, resembles_table};
pub(crate) use self::sheets::read_sheets;
pub use self::write::write_table;
