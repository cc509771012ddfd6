//! The test bench: the provider connected to its own instance of moto, the AWS mock server.

use portolan_route53::Route53;
use portolan_vendors::{Moto, bench::Bench};

pub(crate) const ZONE: &str = "example.com";
pub(crate) const WWW: &str = "www.example.com";

pub(crate) async fn bench() -> Bench<Moto, Route53> {
    Bench::new(Moto::start().await)
}
