//! Converts CocoaSyncer platforms (DNS accounts) to provider bindings.

use portolan_dns::BindingName;
use portolan_steering::SteeringError;
use portolan_types::{Message, message};

use super::desired::{BindingChange, DesiredDeployment, at};
use crate::snapshot::DeploymentSnapshot;
use crate::vocabulary::ALI;
use crate::wire::{CloudPlatform, ClusterInfo, Hidden};

/// The credentials of a DNS account, each as CocoaSyncer's field name, the plugin's name for it, and its value.
pub(super) fn keys(platform: &CloudPlatform) -> [(&'static str, &'static str, &Hidden); 2] {
    [
        ("accessKey", "access-key-id", &platform.access_key),
        ("accessSecret", "access-key-secret", &platform.access_secret),
    ]
}

/// Converts all DNS accounts ("platforms") of CocoaSyncer, an earlier DNS failover tool, to Portolan's provider
/// configurations.
pub(super) fn convert(
    info: &ClusterInfo,
    snapshot: &DeploymentSnapshot,
    desired: &mut DesiredDeployment,
) {
    let platforms = info.cloud_platform_info.iter().flatten();
    for (index, platform) in platforms.enumerate() {
        let at = at(format_args!("cloudPlatformInfo[{index}]"));
        match read(platform, &at, snapshot) {
            Ok((name, change)) => {
                desired.bindings.insert(name, change);
            }
            Err(error) => desired.leave_out(&error),
        }
    }
}

fn read(
    platform: &CloudPlatform,
    at: &str,
    snapshot: &DeploymentSnapshot,
) -> Result<(BindingName, BindingChange), SteeringError> {
    let called = &platform.platform_provider;
    let binding = snapshot.binding_of(called).cloned();
    let exists = binding.is_some();
    let Some(name) = binding.or_else(|| new_name(called)) else {
        return Err(unknown(format!("{at}.platformProvider"), called));
    };
    let mut change = BindingChange::default();
    for (field, credential, value) in keys(platform) {
        let wrong = |sentence: &Message| SteeringError::invalid(format!("{at}.{field}"), sentence);
        if value.given().is_some() {
            if called != ALI {
                return Err(wrong(&message!(
                    "cocoa-cannot-handed-provider-whose-credentials",
                    "cannot be handed to this provider, whose credentials have other names; set them \
                     at /api/v1/dns/providers, and send `***` here"
                )));
            }
            change.credentials.insert(credential, Hidden::clone(value));
        } else if !exists && value.is_masked() {
            return Err(wrong(&message!(
                "cocoa-masked-no-key-stored-here",
                "is masked, but no key is stored here; send the key itself"
            )));
        } else if !exists {
            return Err(wrong(&message!("check-is-empty", "is empty")));
        }
    }
    Ok((name, change))
}

/// The provider name to use for a DNS vendor ("platform") of CocoaSyncer, an earlier DNS failover tool. `None` if
/// CocoaSyncer has no such platform.
pub(super) fn new_name(platform: &str) -> Option<BindingName> {
    let known = Some(platform).filter(|platform| *platform == ALI)?;
    BindingName::parse(&known.to_ascii_lowercase()).ok()
}

pub(super) fn unknown(at: String, platform: &str) -> SteeringError {
    SteeringError::invalid(
        at,
        message!(
            "cocoa-neither-nor-name-provider-here",
            "`{platform}` is neither {ALI} nor the name of a provider here; create one with that name first, at \
             /api/v1/dns/providers",
            platform = platform.escape_debug()
        ),
    )
}
