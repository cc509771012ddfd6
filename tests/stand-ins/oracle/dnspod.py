"""Signs generated requests with Tencent Cloud's own SDK and prints what it signed and sent (`vectors.py`).

The SDK talks to a server on loopback that answers an empty response. Only the time is replaced.
Everything else in a vector is what the server received, except the canonical request, which is captured
where the SDK hashes it. A vector has the time as seconds, too.

Every other request leaves its body as UTF-8 instead of escapes: the signature covers the octets, whatever
they are.
"""

import hashlib
import itertools
import json
import random
import time

from tencentcloud.common import abstract_client, credential
from tencentcloud.common.profile.client_profile import ClientProfile
from tencentcloud.common.profile.http_profile import HttpProfile
from tencentcloud.dnspod.v20210323 import dnspod_client, models
from vectors import ALPHABET, PLAIN, TYPES, characters, received, server, write
from vectors import text as any_text

SEED = 20210323

LINES = [("默认", "0"), ("电信", "10=0"), ("联通", "10=1"), ("移动", "10=3"), ("境外", "3=0")]


class Digests:
    """`hashlib` that remembers what was hashed."""

    def __init__(self):
        self.hashed = []

    def sha256(self, data=b""):
        self.hashed.append(bytes(data))
        return hashlib.sha256(data)


def text(rng):
    # A line feed is an escape in JSON.
    return any_text(rng, ALPHABET + "\n")


def request(rng):
    """An action of the SDK and its parameters. Any of them may be an empty text."""
    domain = {"Domain": rng.choice(["example.com", "xn--fiqs8s", "中国.example", text(rng)])}
    line, line_id = rng.choice(LINES + [(text(rng), text(rng))])
    record = {
        **domain,
        "SubDomain": rng.choice(["@", "*", "www", "_sip._tcp", text(rng)]),
        "RecordType": rng.choice(TYPES),
        "RecordLine": line,
        "RecordLineId": line_id,
        "Value": rng.choice(["192.0.2.1", "", text(rng), text(rng)]),
        "TTL": rng.randint(1, 604800),
        "Status": rng.choice(["ENABLE", "DISABLE"]),
        "Remark": rng.choice(["", text(rng)]),
        "Weight": rng.randint(0, 100),
    }
    if record["RecordType"] == "MX":
        record["MX"] = rng.randint(0, 50)
    ident = {"RecordId": rng.randint(1, 10**12)}
    page = {"Offset": rng.randint(0, 99), "Limit": rng.choice([100, 3000])}
    return rng.choice(
        [
            ("CreateRecord", record),
            ("ModifyRecord", {**record, **ident}),
            ("ModifyRecordStatus", {**domain, **ident, "Status": "DISABLE"}),
            ("DeleteRecord", {**domain, **ident}),
            ("DescribeDomainList", page),
            ("DescribeDomain", domain),
            ("DescribePackageDetail", {}),
            ("DescribeRecordLineList", {**domain, "DomainGrade": "DP_FREE"}),
            (
                "DescribeRecordList",
                {**domain, **page, "Subdomain": text(rng), "ErrorOnEmpty": "no"},
            ),
        ]
    )


def vectors(server):
    rng = random.Random(SEED)
    endpoint = f"127.0.0.1:{server.server_port}"
    profile = ClientProfile(httpProfile=HttpProfile(protocol="http", endpoint=endpoint))

    digests = Digests()
    abstract_client.hashlib = digests
    real_dumps = json.dumps
    real_time = time.time

    for escaped in itertools.cycle([True, False]):
        seconds = rng.randint(1_300_000_000, 4_000_000_000)
        secret_id = "AKID" + characters(rng, PLAIN, 32)
        secret_key = characters(rng, PLAIN, 32)
        token = rng.choice([None, characters(rng, PLAIN + "+/=", 600)])
        client = dnspod_client.DnspodClient(
            credential.Credential(secret_id, secret_key, token), "", profile
        )
        action, parameters = request(rng)
        call = getattr(models, f"{action}Request")()
        call.from_json_string(real_dumps(parameters))

        digests.hashed.clear()
        abstract_client.json.dumps = lambda data, *args, **named: real_dumps(
            data, *args, **{"ensure_ascii": escaped, **named}
        )
        abstract_client.time.time = lambda: seconds
        try:
            getattr(client, action)(call)
        finally:
            abstract_client.json.dumps = real_dumps
            abstract_client.time.time = real_time

        headers = server.received[0].headers
        assert headers["x-tc-action"] == action
        assert headers["x-tc-timestamp"] == str(seconds)
        # The test finds that the signature does not cover it.
        assert headers["x-tc-token"] == token
        yield received(
            server,
            canonical_request=digests.hashed[-1].decode(),
            key_id=secret_id,
            secret=secret_key,
            seconds=seconds,
        )


if __name__ == "__main__":
    with server(b'{"Response":{"RequestId":"R"}}') as server:
        write(vectors(server))
