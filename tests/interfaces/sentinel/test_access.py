"""TLS, tokens and roles on a port beyond loopback."""

from harness import eventually
from servers import Member, ReplicaSet
from wire import NO_ADDRESS, OK, PONG, Connection, as_dict


def test_a_client_needs_tls_and_a_token_although_the_api_is_open(group):
    member = group.members[0]
    dns_only = group.new_token("zones", scope="dns")
    with Connection(member.port) as clear:
        assert "speaks TLS" in clear(f"AUTH {group.token}").text
        assert clear.until_closed() == []
    with Connection(member.port, member.ca) as client:
        assert client("AUTH mistyped").text.startswith("WRONGPASS")
        assert client(f"AUTH {dns_only}").text.startswith("NOPERM")
        for command in ["PING", "HELLO 3", "INFO", "ROLE", "SENTINEL MASTERS", "PSUBSCRIBE *"]:
            assert client(command).text.startswith("NOAUTH"), command
        assert client(f"HELLO 3 AUTH anybody {group.token} SETNAME app")["proto"] == 3
        assert client("PING") == PONG
        assert group.token.lower() not in client(group.token).text.lower()
    assert member.metric("failed_logins_total") == 1
    eventually("the audit", lambda: any(it["method"] == "AUTH" for it in group.call("GET", "audit")["entries"]))
    log = member.log.read_text()
    assert group.token not in log and "mistyped" not in log


def test_a_token_sees_its_namespace_until_it_is_revoked(group):
    token = group.new_token("blog", "blog/*")
    # The Sentinel port learns of new voters a moment late, and the event below names the quorum.
    with ReplicaSet(group, "shop/first", 1), group.connect(group.token) as admin:
        eventually("a quorum of two", lambda: as_dict(admin("SENTINEL MASTER shop/first"))["quorum"] == "2")
    with group.connect(token) as client, group.connect(token) as events:
        events("PSUBSCRIBE *")
        with ReplicaSet(group, "shop/orders", 1), ReplicaSet(group, "blog/posts", 1) as posts:
            assert [as_dict(it)["name"] for it in client("SENTINEL MASTERS")] == ["blog/posts", "posts"]
            assert client("SENTINEL GET-MASTER-ADDR-BY-NAME orders") == NO_ADDRESS
            assert client("SENTINEL REPLICAS shop/orders") == client("SENTINEL REPLICAS nobody")
            earlier = events.skip_to("+monitor", f"master posts {posts.nodes[0].in_events} quorum 2")
            assert "orders" not in str([earlier, client("INFO"), client("ROLE")])

            group.call("DELETE", "access/tokens/blog")
            client.send("PING\r\n")
            assert client.until_closed() == []
            events.until_closed()
    eventually("the metric", lambda: group.members[0].metric('disconnects_total{reason="revoked"}') == 2)


def test_given_networks_speak_in_clear_with_a_password_that_is_no_token(tmp_path):
    (tmp_path / "password").write_text("\ufeffshared\r\n")
    variables = {
        "PORTOLAN_SENTINEL_CLEAR_TEXT_NETWORKS": '["127.0.0.1/32"]',
        "PORTOLAN_SENTINEL_PASSWORD_FILE": str(tmp_path / "password"),
    }
    with Member(tmp_path / "member", "0.0.0.0", **variables) as member:
        token = member.call("POST", "/api/v1/access/tokens", {"name": "all", "role": "admin"})["token"]
        with Connection(member.port) as client:
            assert client("SENTINEL MASTERS").text.startswith("NOAUTH")
            assert client(f"AUTH {token}").text.startswith("WRONGPASS")
            assert client("AUTH shared") == OK
            assert client("SENTINEL MASTERS") == []
        with Connection(member.port, source="127.0.0.2") as outsider:
            assert "speaks TLS" in outsider("AUTH shared").text
        with Connection(member.port, member.ca, source="127.0.0.2") as outsider:
            assert outsider("AUTH shared").text.startswith("WRONGPASS")
            assert outsider(f"AUTH {token}") == OK
        assert "shared" not in member.log.read_text()
