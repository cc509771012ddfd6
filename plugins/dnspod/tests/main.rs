//! Tests of the provider, compiled natively, against a stub of its service.

mod bench;
mod oracle;
mod reading;
mod service;
mod troubles;
