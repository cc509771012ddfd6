//! The part of `portolan config check` that finds the plugins which this release cannot run.

use anyhow::{Context as _, ensure};
use portolan_consensus::StoredData;
use portolan_plugins::{RetiredComponents, RetiredPlugin};
use portolan_types::Joined as _;

use crate::config::Config;
use crate::plugin_users::users_in;

/// Fails if a plugin in use was built for a retired interface. Returns warnings, such as for one that nothing uses. The
/// member may be running, and nothing in its directory changes.
pub fn check_plugins(config: &Config) -> anyhow::Result<Vec<String>> {
    let found = match RetiredComponents::find(&config.data, config.plugins.as_deref()) {
        Ok(found) if found.is_empty() => return Ok(Vec::new()),
        Ok(found) => found,
        Err(error) => {
            let advice = "run this as the daemon's user";
            return Ok(vec![format!("the stored plugins were not checked ({error}); {advice}")]);
        }
    };
    let unknown =
        "some plugins are built for retired interfaces, and it is unknown which are in use";
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let StoredData { state, key } =
        runtime.block_on(StoredData::read(&config.data)).context(unknown)?;
    let retired = found.unreplaced(
        (&state, config.plugins_trust),
        users_in(&state, key.as_ref()).context(unknown)?,
        portolan_included::COMPONENTS,
        config.plugins_require_signature,
    );
    let (unused, used): (Vec<_>, Vec<_>) = retired.iter().partition(|it| it.users.is_empty());
    let faults = Vec::from_iter(used.into_iter().map(RetiredPlugin::explain));
    ensure!(faults.is_empty(), "{}", faults.joined("\n"));
    Ok(unused.iter().map(|it| it.explain().to_string()).collect())
}
