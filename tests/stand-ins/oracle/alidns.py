"""Signs generated requests with Alibaba Cloud's own SDK and prints what it signed and sent (`vectors.py`).

The SDK talks to a server on loopback that answers `{}`. Only time and nonce are replaced.
Everything else in a vector is what the server received, except the canonical request, which is captured
where the SDK hashes it.
"""

import random

from alibabacloud_alidns20150109 import models
from alibabacloud_alidns20150109.client import Client
from alibabacloud_tea_openapi import utils
from alibabacloud_tea_openapi.utils_models import Config
from vectors import PLAIN, TYPES, characters, received, server, text, write

SEED = 20150109

LINES = ["default", "telecom", "unicom", "mobile", "edu", "oversea", "cn_unicom_hainan"]


def request(rng):
    """An action of the SDK and its parameters. Any of them may be an empty text."""
    domain = rng.choice(["example.com", "xn--fiqs8s", "中国.example", text(rng)])
    rr = rng.choice(["@", "*", "www", "_sip._tcp", text(rng)])
    record = {
        "rr": rr,
        "type": rng.choice(TYPES),
        "value": rng.choice(["192.0.2.1", "", text(rng), text(rng)]),
        "ttl": rng.randint(1, 86400),
        "line": rng.choice(LINES + [text(rng)]),
    }
    if record["type"] == "MX":
        record["priority"] = rng.randint(1, 50)
    ident = str(rng.randint(1, 10**18))
    page = {"page_number": rng.randint(1, 99), "page_size": rng.choice([20, 100, 500])}
    return rng.choice(
        [
            ("add_domain_record", "AddDomainRecord", {"domain_name": domain, **record}),
            ("update_domain_record", "UpdateDomainRecord", {"record_id": ident, **record}),
            ("delete_domain_record", "DeleteDomainRecord", {"record_id": ident}),
            (
                "set_domain_record_status",
                "SetDomainRecordStatus",
                {"record_id": ident, "status": rng.choice(["Enable", "Disable"])},
            ),
            ("describe_domains", "DescribeDomains", page),
            (
                "describe_domain_info",
                "DescribeDomainInfo",
                {"domain_name": domain, "need_detail_attributes": True},
            ),
            ("describe_support_lines", "DescribeSupportLines", {"domain_name": domain, "lang": "en"}),
            ("describe_domain_records", "DescribeDomainRecords", {"domain_name": domain, **page}),
            (
                "describe_sub_domain_records",
                "DescribeSubDomainRecords",
                {"domain_name": domain, "sub_domain": f"{rr}.{domain}", **page},
            ),
        ]
    )


def vectors(server):
    rng = random.Random(SEED)
    endpoint = f"127.0.0.1:{server.server_port}"

    hashed = []
    real_hash = utils.Utils.hash

    def catching_hash(raw, sign_type):
        hashed.append(bytes(raw))
        return real_hash(raw, sign_type)

    utils.Utils.hash = staticmethod(catching_hash)

    while True:
        moment = (
            f"20{rng.randint(10, 99)}-{rng.randint(1, 12):02}-{rng.randint(1, 28):02}"
            f"T{rng.randint(0, 23):02}:{rng.randint(0, 59):02}:{rng.randint(0, 59):02}Z"
        )
        nonce = f"{rng.getrandbits(128):032x}"
        utils.Utils.get_timestamp = staticmethod(lambda moment=moment: moment)
        utils.Utils.get_nonce = staticmethod(lambda nonce=nonce: nonce)
        access_key_id = "LTAI" + characters(rng, PLAIN, 20)
        secret = characters(rng, PLAIN, 30)
        token = rng.choice([None, characters(rng, PLAIN + "+/=", 600)])
        client = Client(
            Config(
                access_key_id=access_key_id,
                access_key_secret=secret,
                security_token=token,
                endpoint=endpoint,
                protocol="HTTP",
            )
        )

        method, action, parameters = request(rng)
        hashed.clear()
        getattr(client, method)(getattr(models, f"{action}Request")(**parameters))

        assert server.received[0].headers["x-acs-action"] == action
        assert server.received[0].headers["x-acs-security-token"] == token
        yield received(
            server, canonical_request=hashed[-1].decode(), key_id=access_key_id, secret=secret
        )


if __name__ == "__main__":
    with server() as server:
        write(vectors(server))
