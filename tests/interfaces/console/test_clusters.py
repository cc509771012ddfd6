"""Clusters of real Redis servers."""

from browsing import card, confirm, create, fill, follow, press, row, send, succeeded, unfold
from harness import Daemon, eventually
from playwright.sync_api import expect
from servers import CART, CART_QUERY, Redis, cluster_is_up

CART_PAGE = f"/ui/clusters/cluster?{CART_QUERY}"


def test_a_cluster_is_created_and_failed_over_after_a_preview(world, visit, keep, tmp_path):
    master, replica = keep(Redis(tmp_path)), keep(Redis(tmp_path))
    page = visit(world, "/ui/clusters")
    create(page, {"Name": "team"})
    follow(card(page, "team"), "Add a cluster")
    create(card(page, "From empty servers"), {"Name": "cache", "Nodes": f"{master.address}\n{replica.address}"})
    eventually("the replica", lambda: cluster_is_up(world, "/api/v1/namespaces/team/clusters/cache"))
    eventually("the master to know it", lambda: "slave" in master.ask("cluster", "nodes"))
    follow(page, "cache")
    follow(page, "Fail over…")
    expect(row(page, replica.address)).to_contain_text("Nothing: it takes over only when it has all writes")
    confirm(page, "Fail over")
    assert replica.ask("role").startswith("master")

    world.call("PUT", "/api/v1/namespaces/team/clusters/cache/settings", {"automatic_failover": False})
    eventually("the new replica", lambda: cluster_is_up(world, "/api/v1/namespaces/team/clusters/cache"))
    replica.kill()
    follow(page, "Fail over…")
    expect(row(page, master.address)).to_contain_text("All writes that it has not received")
    expect(row(page, master.address).get_by_role("button")).to_have_text(["Force"])
    follow(page, "← team/cache")
    confirm(page, "Remove the cluster")


def test_memory_is_drawn_over_the_slots_and_a_big_key_is_named_as_text(world, visit):
    key = "{b}<i>big</i>"
    assert world.nodes[0].ask("setrange", key, "3000000", "x") == "3000001"
    page = visit(world, CART_PAGE)
    expect(card(page, "What the shards hold").locator("tbody tr")).to_have_count(4)
    expect(card(page, "What the shards hold").locator("tbody tr").first).to_contain_text("MiB")
    expect(card(page, "Memory and load").locator("figure")).to_have_count(2)
    follow(page, "Measure now")
    expect(page.locator("figure").first).to_contain_text("measured")
    expect(page.locator("figure").first.locator(".scale span").first).to_contain_text("MiB")
    expect(card(page, "Biggest keys").locator("tbody th").first).to_have_text(key)
    world.nodes[0].ask("del", key)


def test_a_plan_is_explained_applied_and_paused(world, visit):
    page = visit(world, CART_PAGE)
    send(page, "Propose a plan", {"If the target has no replica": '["single-copy"]'})
    expect(card(page, "Before").locator(".count small")).to_have_text(["33.3%"] * 3 + ["0.0%"])
    expect(card(page, "After").locator(".count small")).to_have_text(["25.0%"] * 4)
    expect(card(page, "Moves").locator("td.prose")).to_contain_text(["shard"] * 3)
    # The new shard refuses its slots for now, or they would have moved before anybody can pause them.
    target = world.nodes[-1]
    world.call("PUT", f"{CART}/settings", {"accepted_differences": ["users"]})
    assert target.ask("acl", "setuser", "default", "-cluster|setslot") == "OK"
    confirm(page, "Apply")
    expect(page.locator("#done")).to_contain_text("Started")
    jobs = card(page, "Migrations").locator("tbody tr")
    plan = card(page, "Rebalancing")
    # An action on the migration that is making an attempt acts on its whole plan, so the others are stopped first.
    press(plan, "Pause the plan")
    expect(jobs).to_contain_text(["paused"] * 3)
    confirm(jobs.nth(1), "Cancel the migration")
    press(jobs.last, "Resume")
    press(jobs.last, "Pause")
    expect(jobs.last).to_contain_text("paused")
    target.ask("acl", "setuser", "default", "+@all")
    press(jobs.last, "Resume")
    expect(jobs.last.locator("progress")).not_to_have_attribute("value", "0")
    expect(jobs).to_contain_text(["paused", "cancelled", "done"])
    expect(plan).to_contain_text("paused")
    expect(plan.get_by_role("button", name="Resume the plan")).to_be_visible()
    confirm(plan, "Cancel the plan")
    expect(plan).to_contain_text("cancelled")
    expect(plan).not_to_contain_text("→")
    world.call("PUT", f"{CART}/settings", {})


def test_a_failover_is_seen_live_and_does_not_disturb_typing(world, visit):
    master, replica = world.nodes[2:4]
    page = visit(world, CART_PAGE)
    expect(row(page, replica.address)).to_contain_text("replica")
    unfold(page, "Move slots", {"Slots": "1-"})
    master.kill()
    expect(row(page, replica.address)).to_contain_text("master")
    expect(row(page, master.address)).to_contain_text("down")
    expect(card(page, "Last events")).to_contain_text(f"{replica.address} takes over")
    expect(page.locator("#news")).not_to_be_empty()
    expect(page.locator(":focus")).to_have_value("1-")

    follow(page, "Overview")
    page.get_by_role("link", name="Start the node, or remove it").click()
    press(row(page, master.address), "Remove")
    press(page, "Remove")
    expect(page.get_by_role("alert")).to_contain_text(f"{master.address}: cannot be reached")
    expect(row(page, master.address)).to_have_count(0)


def imported(folder, keep, visit):
    """The page of a running cluster of one node, which a new daemon has imported, and that node."""
    node, daemon = keep(Redis(folder)), keep(Daemon(folder))
    assert node.ask("cluster", "addslotsrange", 0, 16383) == "OK"
    daemon.call("POST", "/api/v1/namespaces", {"namespace": "shop"})
    page = visit(daemon, "/ui/clusters/new?namespace=shop")
    fill(card(page, "From a running cluster"), {"Name": "cart", "One of its nodes": node.address})
    press(page, "Import")
    succeeded(page)
    daemon.call("PUT", f"{CART}/settings", {"automatic_failover": False})
    page.goto(CART_PAGE)
    return page, node


def test_an_imported_cluster_gets_a_replica_that_is_forced_to_take_over(tmp_path, keep, visit):
    page, master = imported(tmp_path, keep, visit)
    replica = keep(Redis(tmp_path))
    send(page, "Add a replica", {"Address": replica.address})
    succeeded(page)
    eventually("the copy", lambda: "master_link_status:up" in replica.ask("info", "replication"))
    master.kill()
    follow(page, "Fail over…")
    press(row(page, replica.address), "Force")
    press(page, "Force")
    expect(page.get_by_role("alert")).to_contain_text(f"{master.address}: cannot be reached")
    eventually("the new master", lambda: replica.ask("role").startswith("master"))


def test_an_imported_cluster_gets_a_shard_and_adopts_a_slot_that_was_moved_by_hand(tmp_path, keep, visit):
    page, first = imported(tmp_path, keep, visit)
    second = keep(Redis(tmp_path))
    send(page, "Add a shard", {"Nodes": second.address})
    succeeded(page)
    owner = second.ask("cluster", "myid")
    eventually("the nodes to meet", lambda: owner in first.ask("cluster", "nodes"))
    eventually("the slots", lambda: " 0-16383" in second.ask("cluster", "nodes"))

    # Gossip that is still under way must not undo the move.
    second.ask("cluster", "bumpepoch")
    for node in [first, second]:
        assert node.ask("cluster", "setslot", 0, "node", owner) == "OK"
    # To take the slot back would lose its keys.
    press(page, "Overwrite the nodes")
    press(page, "Overwrite the nodes")
    expect(page.get_by_role("alert")).to_contain_text(f"have given its slots 0 to {owner}")
    confirm(page, "Adopt from the nodes")
    shards = page.request.get(CART).json()["data"]["cluster"]["shards"]
    assert [shard["slot_ranges"] for shard in shards] == [["1-16383"], ["0"]]
    confirm(page, "Overwrite the nodes")
