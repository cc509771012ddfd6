//! The list of all API error codes, and the OpenAPI description of the error responses in each format.

use serde_json::{Value, json};

use crate::form::Form;

/// The HTTP status, code and meaning of every API error.
#[rustfmt::skip]
const CODES: &[(u16, &str, &str)] = &[
    (400, "bad_host", "the header `Host` is missing or malformed"),
    (400, "bad_request", "the path, the query or a header is malformed"),
    (400, "incomplete_body", "the body has ended early"),
    (400, "invalid", "a field is wrong (sharded clusters)"),
    (400, "malformed_json", "the body is not JSON"),
    (400, "node_password", "a node refuses the password"),
    (400, "node_tls", "TLS with a node has failed, or its TLS port was addressed in clear"),
    (400, "tls_required", "this is only served over TLS"),
    (400, "unexpected_json", "the JSON has another shape (sharded clusters)"),
    (400, "unknown_consistency", "there is no such consistency"),
    (400, "wrong_server", "the server there cannot be a node of this cluster"),
    (401, "bad_token", "the token or the certificate is not known"),
    (401, "expired_token", "the token has expired"),
    (401, "no_token", "the request has no token"),
    (401, "sign_in_refused", "the proof of identity is wrong, or no rule gives it a role"),
    (403, "cross_site", "a page of another site has sent the request"),
    (403, "forbidden", "the role does not allow this"),
    (403, "members_only", "only members may ask for this"),
    (403, "not_empty", "it still contains others"),
    (403, "not_invited", "the invitation is not known, or has expired"),
    (403, "not_standing_by", "this is no standby, or its code is another"),
    (404, "no_lease", "the lease has ended, or never existed"),
    (404, "not_found", "nothing has this name"),
    (405, "method_not_allowed", "the path has other methods"),
    (408, "slow_body", "the body did not arrive in time"),
    (409, "address_taken", "another member has this address"),
    (409, "ambiguous", "several versions fit"),
    (409, "breaks_users", "the version does not fit those who use the plugin"),
    (409, "cannot_move", "the member cannot move to this address"),
    (409, "change_in_progress", "the membership is being changed"),
    (409, "changed_meanwhile", "others keep changing it; try again"),
    (409, "conflict", "the present state does not allow this"),
    (409, "exists", "the name is taken"),
    (409, "future_revision", "the store has not reached this revision"),
    (409, "id_taken", "a member has or had this id"),
    (409, "in_progress", "the cluster key is being rotated"),
    (409, "in_use", "the plugin is in use"),
    (409, "invitation_used", "the invitation was used"),
    (409, "node_too_old", "a node's version or configuration cannot do this"),
    (409, "not_handed_over", "no other member took over"),
    (409, "plugins_are_files", "this member runs the files of its directory"),
    (409, "replaced", "another data directory answers for the member"),
    (409, "rotating", "the certificate authority is being rotated"),
    (409, "too_old", "the member's release is too old for the group"),
    (410, "compacted", "the revision is no longer kept; for a watch, `oldest` is the first that is"),
    (410, "removed", "this member was removed from its group"),
    (410, "too_slow", "the watch was read too slowly"),
    (412, "changed_meanwhile", "`If-Match` or `If-None-Match` does not hold"),
    (412, "not_fit", "a member is not fit to vote or to lead"),
    (413, "too_large", "the body, a key or a value is too large"),
    (421, "unknown_host", "this member does not answer for that host name"),
    (422, "bad_address", "the address cannot be a member's"),
    (422, "empty_key", "a key is empty"),
    (422, "empty_membership", "no voter would be left"),
    (422, "invalid", "a field is wrong"),
    (422, "not_members", "some ids belong to no member"),
    (422, "unexpected_json", "the JSON has another shape"),
    (426, "upgrade_required", "the header `Upgrade` is missing"),
    (429, "too_many_logins", "this address has shown too many wrong credentials"),
    (429, "too_many_requests", "the client has too much running"),
    (500, "internal", "a defect, or damaged data; the log has more"),
    (500, "stopped", "the member has failed and stops"),
    (502, "cannot_add", "the new member cannot be reached, or refuses"),
    (502, "grant_missing", "the plugin needs a host that it was not granted"),
    (502, "identity_provider", "the identity provider gives no usable answer"),
    (502, "members_at_odds", "members disagree about their group or protocol"),
    (502, "node_error", "a node has answered with an error"),
    (502, "node_replaced", "another server answers at a node's address"),
    (502, "node_unreachable", "a node cannot be reached"),
    (502, "policy_failed", "the policy has failed"),
    (502, "provider", "the DNS provider or the webhook has failed"),
    (503, "link_too_slow", "the links between members cannot carry this write in time; nothing was changed"),
    (503, "no_authority", "the group has no certificate authority yet"),
    (503, "no_leader", "no leader is known; nothing was changed"),
    (503, "not_initialised", "this member belongs to no group yet"),
    (503, "not_ready", "this member cannot serve"),
    (503, "role_changed", "the role was replaced while the request ran; nothing was changed"),
    (503, "shutting_down", "this member stops"),
    (503, "starting", "this member starts"),
    (503, "too_many_bodies", "other requests and answers take all the memory for them; nothing was changed"),
    (503, "too_many_connections", "running requests take all connections that the member can afford"),
    (503, "unavailable", "it may work later without any change"),
    (503, "upgrade_unfinished", "a member is missing or too old for the upgrade; nothing was changed"),
    (504, "stalled", "a new member does not catch up"),
    (504, "unknown_outcome", "it may or may not have happened"),
    (507, "disk", "a disk is full or fails"),
    (507, "store_full", "the store has reached its limit, or a disk is nearly full; deletes still work"),
];

/// The OpenAPI response object for errors with this status. `None` if the format reports errors with status 200.
pub(super) fn failure(form: Form, status: u16) -> Option<Value> {
    let codes = CODES.iter().filter(|it| it.0 == status);
    let meanings = codes.clone().map(|(_, code, meaning)| format!("- `{code}`: {meaning}"));
    let text = |description: &str| json!({"type": "string", "description": description});
    let reason = text("What was wrong, and what to do.");
    let mut error = json!({
        "type": "object",
        "required": ["code", "message"],
        "properties": {
            "code": {"type": "string", "x-extensible-enum": Vec::from_iter(codes.map(|it| it.1))},
            "message": reason,
            "at": text("Where in the request it was wrong."),
            "field": text("The path of the wrong field, if `at` is a position in the text or the word `query`."),
        },
    });
    if (form, status) == (Form::Native, 410) {
        error["properties"]["oldest"] = json!({"type": "integer"});
    }
    let within = |name: &str, schema| json!({"type": "object", "required": [name], "properties": {name: schema}});
    let mut answer = json!({"description": Vec::from_iter(meanings).join("\n")});
    let schema = match form {
        Form::Native => within("error", error),
        Form::Cluster => within("Err", error),
        Form::Read => within("err", reason),
        Form::Write => {
            answer["headers"]["portolan-error"] = json!({"required": true, "schema": reason});
            json!({"type": "string", "const": "Err"})
        }
        Form::Nodes | Form::Dyndns => return None,
    };
    answer["content"]["application/json"]["schema"] = schema;
    Some(answer)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    use http::StatusCode;

    use super::CODES;

    /// The crate's code without tests and without white space.
    fn sources(path: &Path) -> String {
        if path.is_dir() {
            let entries = fs::read_dir(path).unwrap().map(|it| it.unwrap().path());
            return entries.filter(|it| !it.ends_with("tests")).map(|it| sources(&it)).collect();
        }
        let text = fs::read_to_string(path).unwrap();
        text.split("#[cfg(test)]").next().unwrap().split_whitespace().collect()
    }

    #[test]
    fn the_listed_error_codes_match_the_codes_in_the_source() {
        let text = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"))
            .replace(";Self::new(status,", ",")
            .replace("TLS_REQUIRED", "\"tls_required\"");
        // Add status 400 with the code `unexpected_json` by hand. The cluster routes use this combination instead of
        // the usual 422, and the source scan below cannot find it.
        let mut used = BTreeSet::from([(400, "unexpected_json")]);
        for status in 400..600 {
            let reason = StatusCode::from_u16(status).unwrap().canonical_reason();
            let name = reason.unwrap_or("none").to_uppercase().replace(' ', "_");
            let before = format!("StatusCode::{name},\"");
            let rests = text.split(&before).skip(1);
            used.extend(rests.map(|rest| (status, rest.split('"').next().unwrap())));
        }
        let listed = CODES.iter().map(|it| (it.0, it.1)).collect();
        let different: Vec<_> = used.symmetric_difference(&listed).collect();
        assert!(different.is_empty(), "{different:?}");
    }
}
