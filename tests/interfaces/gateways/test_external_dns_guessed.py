"""The webhook provider with a real daemon, but without the real external-dns, which Debian does not package.

No request here is recorded. They are guessed from the source of kubernetes-sigs/external-dns:

- routes, headers and statuses: provider/webhook/webhook.go at 061b0003
- fields: api/webhook.yaml at 0a1c52b1; in capitals: plan/plan.go at 0136cc54
- ownership records: registry/txt.go at 013f8cf9; a change of owner: registry/txt/registry.go at babd0b72
"""

import json

import pytest
from stage import Gateway, send

MEDIA_TYPE = "application/external.dns.webhook+json;version=1"
ACCEPT = {"Accept": MEDIA_TYPE}
CONTENT = {"Content-Type": MEDIA_TYPE}
RETRIED = range(500, 511)
HERITAGE = '"heritage=external-dns,external-dns/owner=default,external-dns/resource=ingress/shop/web"'


class Client:
    """The requests of external-dns."""

    def __init__(self, url, zone):
        self.url, self.zone = url, zone

    def endpoint(self, name, rtype, *targets, **more):
        return {"dnsName": f"{name}.{self.zone.name}", "recordType": rtype, "targets": list(targets)} | more

    def records(self):
        return json.loads(send(f"{self.url}/records", None, ACCEPT).text)

    def adjust(self, endpoints):
        return json.loads(send(f"{self.url}/adjustendpoints", endpoints, ACCEPT | CONTENT).text)

    def apply(self, expect=204, **changes):
        answer = send(f"{self.url}/records", changes, CONTENT)
        assert answer.status == expect, answer.text
        return answer.text


def owned(*endpoints, prefix="_owner_{}."):
    """Endpoints, followed by their ownership records."""
    claims = [
        {
            "dnsName": prefix.format(endpoint["recordType"].lower()) + endpoint["dnsName"],
            "recordType": "TXT",
            "targets": [HERITAGE],
            "setIdentifier": endpoint.get("setIdentifier", ""),
            "labels": {"ownedRecord": endpoint["dnsName"]},
        }
        for endpoint in endpoints
    ]
    return [*endpoints, *claims]


@pytest.fixture
def gateway(zone, tmp_path):
    with Gateway(zone, tmp_path, "external-dns", "--health-listen", "127.0.0.1:0") as gateway:
        yield gateway


@pytest.fixture
def client(gateway, zone):
    return Client(gateway.url("external-dns"), zone)


def test_negotiation(client, zone):
    for accept in [MEDIA_TYPE, "*/*", "text/html, application/external.dns.webhook+json; version=1; q=0.9"]:
        answer = send(client.url, None, {"Accept": accept})
        assert answer.headers["Content-Type"] == MEDIA_TYPE
        assert json.loads(answer.text) == {"include": [zone.name]}
    assert send(client.url, None, {"Accept": MEDIA_TYPE + "0"}).status == 406
    assert send(f"{client.url}/records", {}, {"Content-Type": "text/plain"}).status == 415
    assert send(f"{client.url}/records", None, {"Host": "evil.example"}).status == 403
    assert client.records() == client.adjust(b"null\n") == []


def test_a_record_is_created_updated_replaced_and_deleted(client, zone):
    first = owned(client.endpoint("www", "A", "192.0.2.1", "192.0.2.2"))
    client.apply(create=first)
    zone.await_answer("www", "A", ["192.0.2.1", "192.0.2.2"])
    zone.await_answer("_owner_a.www", "TXT", [HERITAGE])

    second = owned(client.endpoint("www", "A", "192.0.2.3", recordTTL=30))
    client.apply(Create=None, UpdateOld=first, UpdateNew=second, Delete=None)
    zone.await_answer("www", "A", ["192.0.2.3"])
    assert {it["recordType"]: it["recordTTL"] for it in client.records()} == {"A": 30, "TXT": 300}

    alias = owned(client.endpoint("www", "CNAME", "lb.example.net"))
    client.apply(create=alias, delete=second)
    zone.await_answer("www", "CNAME", ["lb.example.net."])

    client.apply(delete=alias)
    zone.await_answer("www", "CNAME", [])
    assert zone.desired() == []


def test_adjusted_endpoints_read_back_unchanged(client):
    long = f'"{"x" * 300}"'
    endpoints = [
        client.endpoint("A", "AAAA", "2001:DB8:0::1", "2001:db8::1", setIdentifier="default"),
        client.endpoint("b", "CNAME", "LB.example.net.", providerSpecific=[{"name": "alias", "value": "true"}]),
        client.endpoint("c", "MX", "0  localhost"),
        client.endpoint("d", "SRV", "0 5 443 web.example.net."),
        client.endpoint("e", "TXT", 'say "é"', '"two" "strings"', long),
    ]
    adjusted = client.adjust([endpoint | {"recordTTL": 60} for endpoint in endpoints])
    assert adjusted[-1]["targets"] == [r'"say \"\195\169\""', '"two" "strings"', long]
    client.apply(create=adjusted)
    assert client.records() == adjusted

    wrong = client.endpoint("f", "A", "no address", recordTTL=60, labels={"resource": "service/a/b"})
    assert client.adjust([wrong]) == [wrong]


@pytest.mark.parametrize(
    "line", [{"setIdentifier": "CT"}, {"providerSpecific": [{"name": "webhook/line", "value": "CT"}]}]
)
def test_an_endpoint_names_its_line(client, zone, line):
    endpoints = [client.endpoint("www", "A", "192.0.2.1"), client.endpoint("www", "A", "192.0.2.2", **line)]
    client.apply(create=owned(*client.adjust(endpoints)))
    zone.await_answer("www", "A", ["192.0.2.1"])
    zone.await_answer("www", "A", ["192.0.2.2"], "+subnet=203.0.113.0/24")
    assert {it["recordType"] for it in client.records() if it.get("setIdentifier") == "CT"} == {"A", "TXT"}
    # Some providers take no TXT set on a line, and others only beside one on `default`.
    assert {it["line"] for it in zone.desired() if it["type"] == "TXT"} == {"default"}
    zone.await_answer("_line-ct._owner_a.www", "TXT", [HERITAGE])


def test_a_new_owner_takes_over(client, zone):
    endpoints = owned(client.endpoint("www", "A", "192.0.2.1"))
    client.apply(create=endpoints)
    # With --migrate-from-txt-owner, the old state has the new owner, too.
    endpoints[1]["targets"] = [HERITAGE.replace("owner=default", "owner=shanghai")]
    client.apply(updateOld=endpoints, updateNew=endpoints)
    zone.await_answer("_owner_a.www", "TXT", endpoints[1]["targets"])


def test_wrong_endpoints_block_no_others_and_claim_nothing(client, daemon, gateway, zone):
    daemon.call("PUT", "/api/v1/dns/services/shop", {"zone": zone.name, "record": "shop", "lines": ["default"]})
    record = {"type": "A", "ttl": 60, "values": ["192.0.2.9"]}
    before = zone.desire(record | {"name": "mail"}, record | {"name": "pool", "set_id": "blue"})
    wrong = [client.endpoint(name, "A", "192.0.2.1") for name in ["shop", "mail", "pool", "*"]]
    wrong.append(client.endpoint("typo", "A", "192.0.2"))
    wrong.append(client.endpoint("line", "A", "192.0.2.1", setIdentifier="nowhere"))
    good = client.endpoint("right", "A", "192.0.2.1")
    wrong.append(good | {"dnsName": "www.other.test"})
    apex = owned(good | {"dnsName": zone.name}, prefix="{}-")

    reasons = client.apply(expect=500, create=owned(*wrong, good) + apex)

    for endpoint in wrong:
        assert f"{endpoint['dnsName']}: " in reasons
    assert f"a-{zone.name} is not in the zone" in reasons and "--txt-prefix" in reasons
    assert reasons in gateway.log.read_text()
    assert [record for record in zone.desired() if "right" not in record["name"]] == before
    zone.await_answer("right", "A", ["192.0.2.1"])


def test_a_refusal_of_the_daemon_is_retried_and_is_no_empty_list(client, daemon, zone):
    daemon.call("DELETE", f"/api/v1/access/tokens/{zone.account}")
    assert send(f"{client.url}/records", None, ACCEPT).status in RETRIED
    client.apply(expect=500, create=[client.endpoint("www", "A", "192.0.2.1")])


def test_probes_get_nothing_else_and_sigterm_ends_the_gateway(client, gateway):
    probes = gateway.url("probes")
    assert send(f"{probes}/healthz", None, {"Host": "10.0.0.7:8080"}).status == 200
    assert send(f"{probes}/records", None, ACCEPT).status == 404
    gateway.process.terminate()
    assert gateway.process.wait(90) == 0
