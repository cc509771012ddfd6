//! The daemon's messages name flags of the command line as their remedy. The console names its own fields instead.

use portolan_types::{Message, message};

/// The console's wording of a message, if it has one.
pub(crate) fn reworded(message: &Message) -> Option<Message> {
    if let Some(found) = message.find("dial-network-not-allowed") {
        let (address, network) = found.datum("address").zip(found.datum("network"))?;
        return Some(message!(
            "console-network-not-allowed",
            "{address} is in a private network; an administrator can add {network} to “Private networks” in “Group settings”"
        ));
    }
    if let Some(found) = message.find("adopt-name-has-other-records") {
        let (key, data) = found.datum("key").zip(found.datum("data"))?;
        return Some(message!(
            "console-name-has-other-records",
            "{key} is {data} now; nothing was changed: to replace that, tick “Replace other records of this name”"
        ));
    }
    let has = |id| message.find(id).is_some();
    if has("adopt-no-server-passes") {
        Some(message!(
            "console-no-server-passes",
            "no server passes the check, so the name cannot fail over; if the check is wrong, choose another under “Check by”"
        ))
    } else if has("adopt-private-certificate") {
        Some(message!(
            "console-private-certificate",
            "the check takes any certificate that has not expired; to verify a private one, set `checks.extra_ca_file` on each member, and choose a check under “Check by”"
        ))
    } else if has("adopt-mode-of-other-names") {
        Some(message!(
            "console-mode-of-other-names",
            "“Only watch” would change the mode of all records in the zone; if you want that, change it on the zone's page"
        ))
    } else if has("webhook-http-show-secret-network") || has("webhook-leads-private-address") {
        Some(message!(
            "console-url-not-public",
            "the URL must be https and have a public address; for a host of your own, tick “The host may have a private address”"
        ))
    } else {
        None
    }
}
