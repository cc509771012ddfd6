//! The test bench: the provider connected to a stub of the service.

use portolan_huaweicloud::HuaweiCloud;
use portolan_vendors::{Front, Huawei, bench::Bench};

pub(crate) const ZONE: &str = "example.com";

pub(crate) async fn bench() -> Bench<Front<Huawei>, HuaweiCloud> {
    Bench::new(Front::start(Huawei::new()).await)
}
