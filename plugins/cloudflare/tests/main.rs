//! Tests of the provider, compiled natively, against a stub of its service.

mod bench;
mod failures;
mod oracle;
mod service;
