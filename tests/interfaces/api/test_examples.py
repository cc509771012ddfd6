"""Every operation works as its example shows it, and answers as it is described."""

import subprocess

from examples import examples
from harness import PLUGINS, PORTOLAN, Process, eventually


def test_every_operation_works_as_described(tmp_path):
    with examples(tmp_path) as api:
        api.furnish()
        for part in (keys, sites, dns, line_sources, clusters, plugins, members, the_rest):
            part(api)
        assert api.sent == set(api.operations)


def keys(api):
    api.all("write read read_all get_key run_transaction run_transaction")
    lease = api.send("grant_lease")["id"]
    api.send("put_key", query={"lease": lease}, body=b"\xff")
    api.all("get_key list_keys list_leases")
    for name in ("get_lease", "keep_lease_alive", "revoke_lease"):
        api.send(name, id=lease)
    api.send("watch_keys", query={"from": 0})
    api.send("delete_key")


def sites(api):
    def reaches(plan, state):
        eventually(state, lambda: api.send("get_site_plan", id=plan)["state"] == state)

    api.send("put_site", code="bj", body={"addresses": {"ipv4": ["192.0.2.20"]}})
    # A plan would wait out the TTL of the service.
    api.send("delete_service")
    api.all("put_credential get_credential list_credentials delete_credential")
    api.all("put_window get_window list_windows delete_window put_hook get_hook list_hooks")
    api.all("list_whole_sites get_whole_site forecast_loss_of_site forecast_loss_of_each_site")
    eventually("a plan without risks", lambda: not api.send("evacuate_site")["forecast"]["risks"])
    for name in ("second", "third"):
        api.send("put_hook", name=name)
    plan = api.send("evacuate_site")["id"]
    api.send("apply_site_plan", id=plan)
    for actions in (["pause_site_plan", "resume_site_plan"], ["reject_step", "skip_failed_step"], ["approve_step"]):
        reaches(plan, "awaiting-approval")
        for action in actions:
            api.send(action, id=plan)
    reaches(api.send("roll_back_site_plan", id=plan)["id"], "done")
    reaches(api.send("evacuate_site", body={"apply": True})["id"], "awaiting-approval")
    reaches(api.send("return_site")["id"], "done")
    api.all("list_site_plans delete_hook")
    placed = api.send("put_resource")["resource"] | {"placement": {"127.0.0.2:8008": {"site": "bj"}}}
    api.send("put_resource", body=placed)
    api.soon("move_resource")
    api.all("get_resource list_resources delete_resource")
    api.send("delete_site", code="bj")
    api.send("put_service")


def dns(api):
    api.all("patch_provider check_provider patch_site patch_service drain_site resume_site test_webhook")
    api.all("test_provider stop_test_of_provider")
    eventually("the end of the test", lambda: api.send("get_test_of_provider")["passed"] is not None)
    api.all("put_record_set patch_record_set pause_record_set resume_record_set get_record_set list_record_sets")
    api.all("delete_record_set edit_desired_records put_mode_of_zone")
    api.all("fail_back_service get_servers_of_service")
    api.send("report_figures")
    api.send("force_site_up_or_down", query={"to": "up"})
    api.all("get_health_checks_of_each_voter get_health_of_each_line plan_zones verify_services apply_zones_now")
    eventually("a change", lambda: api.send("get_history_of_zone")["changes"])
    api.all("list_providers get_provider list_zones get_desired_records get_history_of_all_zones get_state_of_zones")
    entry = api.send("list_changes_of_zone")["entries"][0]["id"]
    api.send("get_change_of_zone", id=entry)
    for _ in ("the revert", "its own revert"):
        preview = api.send("preview_revert", query={"entry": entry})["preview"]
        entry = api.send("revert_zone", body={"entry": entry, "preview": preview})["id"]
    api.all("list_sites get_site list_services get_service list_webhooks get_webhook get_state_of_survivor_mode")
    assert api.send("import_records", query={"dry_run": "true"}, body=b"mail 60 A 192.0.2.25\n")["counts"]["added"] == 1
    for kind in ("zone", "csv", "json"):
        api.send("export_records", query={"format": kind})
    # Only the token of a site may push, so only the refusals are seen here.
    api.send("push_addresses", status=401)
    api.send("push_addresses_under_v3", status=401)
    api.all("read_events_of_sites get_status get_badge get_status_page update_cluster_info")
    assert api.send("get_cluster_info")["statusCode"] == 201, "the example push has no nodes"
    api.send("read_events_of_sites", query={"watch": "true"})
    api.all("delete_webhook delete_service delete_site")
    api.all("put_desired_records list_zones_of_account list_existing_records list_proposals get_proposal")
    api.send("release_records", query={"dry_run": "true"})
    api.send("adopt_records", query={"dry_run": "true"}, body={})
    api.send("accept_proposal", query={"dry_run": "true"})
    failover = {"name": "new.example.test", "servers": [{"address": "127.0.0.2"}, {"address": "127.0.0.3"}]}
    api.send("delete_service", name=api.send("fail_name_over", body=failover)["service"])
    api.all("sign_zone get_signing_of_zone list_signed_zones")
    # The key of a zone that was only just signed cannot be replaced yet.
    api.send("roll_key_of_zone", status=409)
    api.send("stop_signing_zone")
    api.soon("confirm_parent_of_zone")
    api.soon("get_signing_of_zone", status=404)
    api.send("delete_provider", query={"force": "true"})
    api.send("stop_serving_zone")


def line_sources(api):
    api.send("put_line_source")
    api.send("import_networks", query={"line": "CT"}, body=b"203.0.113.0/24\n")
    api.all("list_line_sources get_line_source")
    assert api.send("look_up_line_of_client", query={"address": "203.0.113.7"})["line"] == "CT"
    # These need a server of files, which tests/blackbox/dns_line_data.rs has.
    for name in ("download_line_source_now", "accept_held_download", "discard_held_download"):
        api.send(name, status=409)
    api.send("delete_line_source")


def clusters(api):
    def nodes():
        return {node["addr"]: node for node in api.send("list_nodes")["data"]["nodes"]}

    def is_at_rest():
        return all(it["state"] in ("done", "cancelled") for it in api.send("list_migrations")["data"]["migrations"])

    api.all("check_that_namespace_exists")
    api.all("get_leader list_namespaces list_clusters list_shards get_shard patch_shard push_topology")
    api.all("put_settings_of_cluster get_settings_of_cluster put_mode_of_cluster get_mode_of_cluster")
    api.send("get_cluster", query={"status": "true"})
    assert api.send("get_node", id="127.0.0.1:7001")["data"]["node"]["figures"]["clients"]
    api.send("set_address_of_node", id=nodes()["127.0.0.1:7003"]["id"])
    api.send("adopt_node", id="127.0.0.1:7003")
    api.send("drain_node", id="127.0.0.1:7003")
    assert (nodes()["127.0.0.1:7003"]["site"], nodes()["127.0.0.1:7003"]["drained"]) == ("east", True)
    api.send("resume_node", id="127.0.0.1:7003", body={"timeout_ms": 60001}, status=400)
    api.soon("resume_node", id="127.0.0.1:7003")
    api.send("delete_shard", shard=1)
    api.soon("create_shard")
    api.soon("migrate_slots")
    long = api.send("migrate_slots", body={"target": 1, "slot": "100-16000"})["migrations"][0]
    api.send("change_migration", id=long)
    api.soon("change_migration", id=long, action="cancel")
    eventually("the migrations", is_at_rest)
    # With keys and a low rate, the plan is still running when it is cancelled.
    writes = "".join(f"setrange key{number} 2000 x\n" for number in range(200))
    subprocess.run(["redis-cli", "-c", "-p", "7001"], input=writes, text=True, stdout=subprocess.DEVNULL, check=True)
    api.send("rebalance", body={"max_slots": 16, "accept": ["single-copy"]})
    api.all("rebalance list_plans get_plan explain_plan get_snapshot_of_plan get_load_of_shards_and_slots")
    for name in ("apply_plan", "resume_slot_plan"):
        assert api.send(name, body={"max_bytes_per_s": 1024})["data"]["plan"]["state"] == "applying"
        api.send("pause_slot_plan")
    api.send("cancel_slot_plan")
    eventually("the plan", is_at_rest)
    api.all("delete_cluster")
    api.soon("import_cluster")
    api.soon("fail_over")
    api.soon("delete_node", id=nodes()["127.0.0.1:7001"]["id"])
    api.send("get_lag_of_replicas_of_cluster")
    api.all("read_events_of_cluster start_automatic_rebalancing get_automatic_rebalancing stop_automatic_rebalancing")
    for port in ("7002", "7003"):
        subprocess.run(["redis-cli", "-p", port, "config", "set", "requirepass", "the-new-password"], check=True)
    api.send("put_password_of_cluster")
    # These nodes do not speak TLS.
    api.send("put_tls_settings_of_cluster", status=409)
    api.send("put_tls_settings_of_cluster", query={"force": "true"})
    assert api.send("get_cluster")["data"]["cluster"]["tls"]["server_name"] == "cache.example.com"
    api.all("delete_tls_settings_of_cluster delete_cluster delete_namespace")


def plugins(api):
    # An empty custom section makes it another version.
    second = api.send("install_plugin", body=(PLUGINS / "even-slots.wasm").read_bytes() + b"\0\2\1x")
    api.all("list_plugins get_plugin get_log_of_plugin roll_back_plugin")
    api.send("accept_held_plugin", query={"digest": second["digest"]})
    api.send("remove_plugin")


def members(api):
    folder = api.daemon.folder
    standby = [PORTOLAN, "serve", "--standby", "--id", 2, "--listen", "127.0.0.1:21002", "--data", folder / "second"]
    with Process(standby, folder / "second.log"):
        for name in ("add_member", "add_learner", "promote_learner", "demote_voter", "change_membership"):
            api.soon(name)
        api.all("add_or_remove_peer set_address_of_member list_members list_peers get_raft_metrics")
        for name in ("make_member_leader", "transfer_leadership", "remove_member"):
            api.soon(name)
    api.send("confirm_new_group")
    # Only members speak these, so only their refusals are seen here.
    api.send("join_by_invitation", body={}, status=400)
    api.send("welcome_standby", body={}, status=400)
    api.send("connect_as_member", status=426)


def the_rest(api):
    # These need an identity provider, which tests/interfaces/console/test_sign_in.py has.
    api.send("get_identity_provider", status=404)
    api.send("sign_in", body={"identity_token": "none"}, status=401)
    api.send("sign_out")
    api.all("compare_desired_state apply_desired_state export_desired_state")
    api.all("identify_client list_tokens revoke_token list_roles get_role delete_role read_audit invite_member")
    api.all("put_settings_of_group get_settings_of_group")
    assert api.send("search", query={"find": "admin"})["groups"]
    assert eventually("an entry", lambda: api.send("read_timeline", query={"kind": "change"})["entries"])
    api.all("list_incidents list_availability")
    api.send("get_incident", number=999_999, status=404)
    api.all("get_front_page get_greeting get_greeting_with_slash check_liveness check_readiness get_metrics")
    api.all("download_backup rotate_certificate_authority list_certificates rotate_cluster_key get_state_of_cluster_key")
    assert api.send("describe_api") == api.schema.raw_schema
