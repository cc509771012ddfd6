"""What one client can take of a member."""

import pytest
from harness import eventually
from servers import Member
from wire import PONG, Connection, Error

TIMEOUT = {"PORTOLAN_SENTINEL_CLIENT_TIMEOUT_MS": "3000"}


@pytest.fixture
def member(tmp_path):
    with Member(tmp_path, "127.0.0.1", PORTOLAN_SENTINEL_MAX_CONNECTIONS="3", **TIMEOUT) as member:
        yield member


def test_wrong_and_large_commands_are_refused(member):
    for text, reason in [
        ("*1\r\n$5000\r\n", "at most 4096 bytes"),
        ("*200\r\n", "at most 128 words"),
        ("POST / HTTP/1.1\r\nHost: localhost\r\n\r\nPING\r\n", "not HTTP"),
    ]:
        with Connection(member.port) as client:
            client.send(text)
            [error] = client.until_closed()
            assert reason in error.text
    with Connection(member.port) as client:
        assert "at most 256 bytes" in client(f"CLIENT SETNAME {'a' * 257}").text
        assert "at most 64 bytes" in client(f"PSUBSCRIBE {'*' * 65}").text
        assert [client(f"SUBSCRIBE {number}")[2] for number in range(64)] == list(range(1, 65))
        assert "at most 64 subscriptions" in client("SUBSCRIBE more").text
        member.process.terminate()
        assert client.until_closed() == []
        assert member.process.wait() == 0


def test_stuck_clients_lose_their_connections_and_idle_ones_do_not(member):
    with Connection(member.port) as idle, Connection(member.port) as halting, Connection(member.port) as deaf:
        assert idle("PING") == halting("PING") == deaf("PING") == PONG
        with Connection(member.port) as fourth:
            assert fourth.until_closed() == [Error("ERR max number of clients reached")]
        halting.send("*1\r\n$4\r\nPI")
        with pytest.raises(ConnectionError):
            while True:
                deaf.send(f"PING {'a' * 4000}\r\n")
        assert halting.until_closed() == []
        eventually("the metric", lambda: member.metric('disconnects_total{reason="slow"}') == 1)
        with Connection(member.port) as later:
            later.send("PING\r\n" * 1000)
            assert [later.read() for _ in range(1000)] == [PONG] * 1000
        assert idle("PING") == PONG


def test_clients_that_do_not_log_in_are_few_and_do_not_stay(tmp_path):
    with Member(tmp_path, "0.0.0.0", PORTOLAN_ACCESS_LIMITS_HANDSHAKES="1", **TIMEOUT) as member:
        eventually("its certificate", member.ca.exists)
        with eventually("a handshake", lambda: Connection(member.port, member.ca)) as first:
            with Connection(member.port) as second:
                assert second.until_closed() == [Error("ERR max number of clients reached")]
            assert first.until_closed() == []
