//! Tests of the provider, compiled natively, against a stub of its service.

mod oracle;
mod service;
