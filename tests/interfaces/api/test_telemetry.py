"""What a daemon tells a collector of traces, and systemd."""

import socket
import urllib.request

from examples import receiver
from harness import DIRECT, PLUGINS, Daemon, eventually
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

TRACE, CLIENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


def ways_to_plugins(exports):
    """For each call of a plugin: the spans from the client's request to it, each with its member."""
    spans = {}
    for export in exports:
        for member in ExportTraceServiceRequest.FromString(export).resource_spans:
            (address,) = [it.value.string_value for it in member.resource.attributes if it.key == "service.instance.id"]
            for scope in member.scope_spans:
                spans |= {it.span_id: (it, address) for it in scope.spans if it.trace_id.hex() == TRACE}
    for at in [at for at, (span, _) in spans.items() if span.name == "plugin.call"]:
        way = []
        while at in spans:
            span, address = spans[at]
            way.insert(0, (span.name, address))
            at = span.parent_span_id
        if at.hex() == CLIENT:
            yield way


def test_one_trace_leads_from_a_follower_over_the_log_to_a_plugin(tmp_path):
    exports = []
    with receiver(0, exports.append) as collector:
        traced = {"PORTOLAN_TRACE_ENDPOINT": f"http://127.0.0.1:{collector.server_port}", "OTEL_BSP_SCHEDULE_DELAY": "100"}
        with (
            Daemon(tmp_path / "1", **traced) as leader,
            Daemon(tmp_path / "2", "--join", leader.address, **traced) as follower,
        ):
            # As a learner, it cannot come to lead.
            eventually("two voters", lambda: "learner" not in str(leader.call("GET", "/api/v1/members")))
            eventually("a learner", lambda: leader.call("POST", "/api/v1/members/2/demote"))
            leader.call("PUT", "/api/v1/plugins/powerdns", (PLUGINS / "powerdns.wasm").read_bytes())
            account = {"settings": {"url": "http://127.0.0.1:1"}, "credentials": {"api-key": "a-private-credential"}}
            leader.call("PUT", "/api/v1/dns/providers/home", {"plugin": "powerdns", "zones": ["a.test"]} | account)
            follower.call("PUT", "/api/v1/kv/a-private-key", b"a-private-value")

            records = b'{"records": [{"name": "www", "type": "A", "ttl": 60, "values": ["192.0.2.1"]}]}'
            headers = {"traceparent": f"00-{TRACE}-{CLIENT}-01"}
            url = f"{follower.url}/api/v1/dns/zones/a.test/records"
            DIRECT.open(urllib.request.Request(url, records, headers, method="PUT")).close()

            way = [(it, follower.address) for it in ("PUT /api/v1/dns/zones/{zone}/records", "raft.forward")]
            way += [(it, leader.address) for it in ("member.answer", "raft.replicate", "dns.reconcile", "plugin.call")]
            eventually("the whole trace", lambda: way in ways_to_plugins(list(exports)))
    assert b"PUT /api/v1/kv/" in b"".join(exports)
    assert b"a-private" not in b"".join(exports)


def test_systemd_hears_of_the_start_the_state_and_the_end(tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(tmp_path / "notify"))
        systemd.settimeout(60)

        def hears(message):
            eventually(message, lambda: systemd.recv(1024).decode().strip() == message)

        with Daemon(tmp_path, NOTIFY_SOCKET=str(tmp_path / "notify"), WATCHDOG_USEC="3000000") as daemon:
            for message in ("READY=1", "STATUS=member 1 leads", "WATCHDOG=1", "WATCHDOG=1"):
                hears(message)
            daemon.process.terminate()
            hears("STOPPING=1")
