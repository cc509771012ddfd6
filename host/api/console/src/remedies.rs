//! Rewords messages for the console: where the daemon suggests a command-line flag, the console suggests its own form
//! field.

use portolan_types::messages::{Argument, Meaning, WORD};
use portolan_types::{Joined as _, Message, message};

/// Returns the web console's own wording of a message from the daemon, if there is one. The message may be wrapped in
/// others that name its context, such as a zone. Those names are kept as a prefix.
pub(crate) fn reworded(message: &Message) -> Option<Message> {
    let (mut meaning, mut parts) = (message.meaning()?, Vec::new());
    loop {
        if let Some(remedy) = remedy(meaning) {
            parts.push(remedy);
            return Some(parts.joined(": "));
        }
        let mut inner = Vec::new();
        for argument in meaning.args.values().flat_map(|it| match it {
            Argument::List(all) => all,
            one => std::slice::from_ref(one),
        }) {
            match argument {
                Argument::Message(it) if it.id != WORD => inner.push(&**it),
                Argument::Text(text) | Argument::Verbatim { text }
                    if text.contains(char::is_alphanumeric) =>
                {
                    parts.push(Message::verbatim(text))
                }
                _ => {}
            }
        }
        // Reword an error only if it wraps exactly one other message, not if it lists several.
        let [only] = inner[..] else { return None };
        meaning = only;
    }
}

fn remedy(found: &Meaning) -> Option<Message> {
    let has = |id: &str| found.id == id;
    if has("dial-network-not-allowed") {
        let (address, network) = found.datum("address").zip(found.datum("network"))?;
        return Some(message!(
            "console-network-not-allowed",
            "{address} is in a private network; an administrator can add {network} to “Private networks” in “Group settings”"
        ));
    }
    if has("adopt-name-has-other-records") {
        let (key, data) = found.datum("key").zip(found.datum("data"))?;
        return Some(message!(
            "console-name-has-other-records",
            "{key} is {data} now; nothing was changed: to replace that, tick “Replace other records of this name”"
        ));
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rewording_keeps_the_subject_and_skips_lists_of_findings() {
        let refusal =
            Message::new("webhook-leads-private-address", "use a flag".to_owned(), &mut []);
        let said = reworded(&message!("{name}: {refusal}", name = "ops")).unwrap();
        assert!(said.starts_with("ops: the URL must be https"), "{said}");
        let other = Message::new("another", "another finding".to_owned(), &mut []);
        assert_eq!(reworded(&[refusal, other].joined("; ")), None);
    }
}
