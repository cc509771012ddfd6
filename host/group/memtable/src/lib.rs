//! An ordered table in memory whose rows take little more room than their data, or less. Clones share their structure.
//!
//! Neighbouring rows are alike: they have the same folders in their keys and, if they are documents, the same fields.
//! So a *leaf* packs a few dozen of them into one allocation, each as its difference from one sample row. A row is read
//! and written without touching its neighbours. This format exists only in memory, and never reaches the disk or
//! another member.

#![forbid(unsafe_code)]

mod cell;
mod leaf;
mod leaves;
mod order;
mod table;
#[cfg(test)]
mod tests;

pub use cell::Revisions;
pub use leaf::Row;
pub use order::sort_rows;
pub use table::{NewRow, Rows, Table};
