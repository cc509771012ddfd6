//! Where the addresses and the members are. Finding that out takes a pass over all sites, so forecasts that follow one
//! another share it.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::Member;
use portolan_site_model::{AddressBook, SitesError, Traffic, TrafficSite};
use portolan_types::Revision;
use tokio::time::Instant;

/// A layout is reused for at most this many times as long as it took to find, because the health of its sites also
/// depends on the time.
const REUSED_FOR: u32 = 20;

pub(crate) struct Layout {
    pub(crate) book: AddressBook,
    /// The sites that have members.
    pub(crate) sites: Vec<TrafficSite>,
}

/// The last layout. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct LayoutCache(Arc<Mutex<Option<Cached>>>);

#[derive(Clone)]
struct Cached {
    layout: Arc<Layout>,
    revision: Revision,
    until: Instant,
}

impl LayoutCache {
    /// Returns a layout that includes every change that this member has applied.
    pub(crate) async fn current(
        &self,
        member: &Member,
        traffic: &dyn Traffic,
    ) -> Result<Arc<Layout>, SitesError> {
        let (revision, began) = (member.state(Stale).await?.revision(), Instant::now());
        let known = self.0.lock().clone();
        if let Some(known) = known.filter(|it| it.revision == revision && began < it.until) {
            return Ok(known.layout);
        }
        let (book, mut sites) = (traffic.addresses().await?, traffic.sites().await?);
        sites.retain(|it| !it.members.is_empty());
        let layout = Arc::new(Layout { book, sites });
        let until = began + began.elapsed() * REUSED_FOR;
        *self.0.lock() = Some(Cached { layout: Arc::clone(&layout), revision, until });
        Ok(layout)
    }
}
