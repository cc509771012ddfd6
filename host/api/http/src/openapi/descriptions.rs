//! What the summary of an operation leaves open: whether the call waits for its effect, and whether it can be repeated.

/// The ids of the operations that `/docs` lists first, in the order in which a new user needs them.
pub(super) const EVERYDAY: [&str; 18] = [
    "get_status",
    "get_key",
    "put_key",
    "list_keys",
    "list_members",
    "add_member",
    "promote_learner",
    "create_cluster",
    "import_cluster",
    "get_cluster",
    "migrate_slots",
    "fail_over",
    "rebalance",
    "install_plugin",
    "put_provider",
    "fail_name_over",
    "put_site",
    "put_service",
];

/// The descriptions, by operation id.
#[rustfmt::skip]
const DESCRIPTIONS: &[(&str, &str)] = &[
    ("get_status", "Lists what is in trouble, with the members, sites and clusters. The call succeeds while something is in trouble, and also without a leader, so read `ok`."),
    ("download_backup", "Streams a backup with every write that was acknowledged before the request."),
    ("rotate_cluster_key", "Returns once the rotation has begun. Follow it with `GET /api/v1/key`."),

    ("get_key", "Returns the value as it was stored, with its revision as `ETag`."),
    ("put_key", "The body is the value, whatever its type. Returns once a majority has stored it. A call that timed out may have succeeded, so repeat it with `If-Match` or `If-None-Match: *` if it must not overwrite a later write."),
    ("delete_key", "Also succeeds if there is no such key, so it can be repeated."),
    ("list_keys", "Returns one page. Pass its `next` as `start`, together with its `revision`, to read all pages from one snapshot. After a minute the snapshot is gone, and the answer is 410."),
    ("run_transaction", "Carries out `then` if all comparisons hold, and otherwise `else`, as one write. A failed comparison is no error, so read `succeeded`."),
    ("watch_keys", "Streams each change after a revision, once and in order, until the client hangs up. Resume at any member with `Last-Event-ID`. After a 410, list the keys again."),
    ("grant_lease", "Each call makes a new lease. Its keys are deleted when it expires, which is never early but can be late."),
    ("keep_lease_alive", "Starts the lease's time anew. Repeat it well before the lease expires."),
    ("revoke_lease", "Deletes the lease's keys as well."),

    ("list_members", "Lists the voters and learners, and says which member leads."),
    ("add_member", "Adds a daemon that runs with `--standby` as a learner, which gets all data but does not vote. Promote it once it has caught up."),
    ("promote_learner", "Refused until the learner has caught up, so repeat it."),
    ("remove_member", "The member need not be running. A leader hands over first. The id can never be used again."),
    ("invite_member", "Each call makes a new invitation for `portolan serve --join`. It admits one member, whoever has it."),

    ("create_namespace", "A namespace holds clusters. A second call with the same name gets 409."),
    ("create_cluster", "Needs empty nodes. `replicas` counts the nodes of a shard including its master, which is the first of each group. Returns once the topology is stored and sent; the replicas then still copy their masters. A second call with the same name gets 409."),
    ("import_cluster", "Takes over a running cluster or replica set, and changes no role. Refused while a slot is half moved."),
    ("get_cluster", "Returns the stored topology. With `status=true`, it also asks each node."),
    ("delete_cluster", "Ends Portolan's management. The nodes keep running, with their data."),
    ("push_topology", "Sends the stored topology to the nodes, and can be repeated. `adopt=true` takes theirs instead. `force=true` overwrites a newer one, which loses the writes of a master that was chosen there."),
    ("create_shard", "The new shard has no slots until you migrate some or rebalance."),
    ("delete_shard", "Refused while the shard has slots."),
    ("add_node", "Returns once the node is stored and told. A new replica then still copies its master, and cannot take over before it has finished."),
    ("fail_over", "Waits until a replica has taken over, and loses no write unless `force` is set. Each call swaps the roles again, so read the cluster before you repeat one that has timed out."),
    ("drain_node", "Takes a node out of service. A master first hands over to a replica, and the call waits for that."),
    ("adopt_node", "Says that the server now at the node's address is this node. With `keep_data`, its data wins and the other nodes of its shard give up theirs."),
    ("migrate_slots", "Measures the keys, queues the migration and returns. Follow it in the list of migrations. Refused if the keys do not fit, or if the slots are at the target or in another migration already."),
    ("list_migrations", "Lists the queued, running and recently ended migrations. They run one after another."),
    ("change_migration", "Pauses, resumes or cancels a migration. The step in transit is completed or called off afterwards, and slots that have moved stay where they are."),
    ("rebalance", "Has a policy plugin propose a plan, which can take some seconds of measuring. Each call makes a new plan. With `dry_run`, nothing moves until you apply it."),
    ("apply_plan", "Queues the plan's moves and returns. Follow them with the plan. Refused if the cluster has changed so that the plan is stale."),
    ("pause_slot_plan", "The step in transit is completed or called off, and no other starts."),
    ("resume_slot_plan", "Goes on after a pause, and tries a failed move again. Also changes the rate of a running plan."),
    ("cancel_slot_plan", "Gives up the slots that have not moved. Those that have moved stay where they are."),
    ("put_password_of_cluster", "Stores a password that you have already set on the nodes. It changes nothing there."),

    ("install_plugin", "The body is a WebAssembly component. Every member then runs it in place of a plugin of the same name, once it has compiled it. Sending the same file again changes nothing."),
    ("accept_held_plugin", "Runs a new version that is held back, with the credentials and grants of the present one."),
    ("roll_back_plugin", "Returns to the version that ran before the present one."),

    ("put_provider", "Stores an account at a DNS service. `hosts` lists all that its plugin may reach. Credentials are sealed, and no response shows them. The call can be repeated. To try the credentials, check the provider."),
    ("check_provider", "Reads from the DNS service with the stored credentials, and waits for its answer."),
    ("test_provider", "Starts the conformance suite and returns. The suite writes records below `portolan-test` in the zone, and deletes them. Follow it with `GET`."),
    ("fail_name_over", "Creates the zone, the sites and the service that point a name to the first healthy server of a list. Checks each server, and waits some seconds for the name servers to answer. Repeat it to change the servers or the check."),
    ("put_site", "Replaces the whole site, and can be repeated. Returns once it is stored; the leader then changes the records."),
    ("put_service", "Replaces the whole service, and can be repeated. Returns once it is stored; the leader then writes the records. A `Warning` header says if some cannot be published."),
    ("get_site", "Returns the site with its state, and the reason for it."),
    ("drain_site", "Moves the site's clients to other sites, if any can serve them. Returns before the records have changed, and can be repeated."),
    ("resume_site", "Ends a drain or a forced state, so that health checks decide again."),
    ("put_record_set", "Returns once the set is stored, and can be repeated. The leader then writes it to the zone's providers."),
    ("import_records", "The body is the file. Send the `ETag` of a dry run as `If-Match` to make exactly the changes that it has shown."),

    ("evacuate_site", "Makes a plan, and moves nothing unless `apply` is set. Returns while the plan still runs, so follow it with the site plan."),
    ("return_site", "Makes a plan that undoes an evacuation, and moves nothing unless `apply` is set. Returns while the plan still runs."),
    ("forecast_loss_of_site", "Says what would not recover if the site were lost now. It tries the spares, which can take some seconds, and changes nothing."),
    ("move_resource", "Orders the move and returns. Read the resource to see its result. `force` may lose data."),

    ("create_token", "The response is the only one that shows the token."),
    ("test_webhook", "Sends a test message and waits for the service's answer, which an error includes."),
    ("compare_desired_state", "Shows what an apply would change, and changes nothing."),
    ("apply_desired_state", "Stores what differs, so a second call changes nothing. Records and nodes follow afterwards."),
];

pub(super) fn of(id: &str) -> Option<&'static str> {
    DESCRIPTIONS.iter().find(|it| it.0 == id).map(|it| it.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_description_has_an_operation_and_each_everyday_one_a_description() {
        let routes = crate::routes::table().into_iter().flat_map(|it| it.1);
        let ids = Vec::from_iter(routes.flat_map(|it| it.endpoints).map(|it| it.id()));
        for (id, _) in DESCRIPTIONS {
            assert!(ids.iter().any(|it| it == id), "{id}");
        }
        assert_eq!(EVERYDAY.into_iter().find(|it| of(it).is_none()), None);
    }
}
