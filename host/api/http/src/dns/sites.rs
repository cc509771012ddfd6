//! Actions on a site: drain, resume and force.

use axum::extract::State;
use portolan_api_types::dns::{ForceOptions, ForcedTo, SiteView};
use portolan_steering::SiteOrder;

use crate::params::{Names, Params};
use crate::replies::Found;
use crate::{ApiState, Shared};

/// `POST /api/v1/dns/sites/{code}/drain`: moves the ISP lines that the site serves to other sites, if any can serve
/// them.
pub(crate) async fn drain(State(state): Shared, Names(code): Names) -> Found<SiteView> {
    order(&state, &code, SiteOrder::Drain).await
}

/// `POST /api/v1/dns/sites/{code}/resume`: ends a drain or a forced state, so that health checks decide the site's
/// state again.
pub(crate) async fn resume(State(state): Shared, Names(code): Names) -> Found<SiteView> {
    order(&state, &code, SiteOrder::Resume).await
}

/// `POST /api/v1/dns/sites/{code}/force?to=up|down`: makes the site count as up or down, regardless of its health
/// checks.
pub(crate) async fn force(
    State(state): Shared,
    Names(code): Names,
    Params(ForceOptions { to }): Params<ForceOptions>,
) -> Found<SiteView> {
    let up = to == ForcedTo::Up;
    order(&state, &code, SiteOrder::Force { up }).await
}

async fn order(state: &ApiState, code: &str, order: SiteOrder) -> Found<SiteView> {
    let sites = &state.steering.catalogue.sites;
    Ok(sites.order(code, order).await?.into())
}
