//! Tests of the provider, compiled natively, against moto, the AWS mock server.

mod bench;
mod failures;
mod oracle;
mod service;
