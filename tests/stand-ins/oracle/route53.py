"""Signs generated requests with AWS's own SDK and prints what it signed and would send (`vectors.py`).

botocore builds each request from the parameters of its operation, as a client would; nothing is sent.
Time and credentials are replaced, and the canonical request is captured where it is hashed. A vector
has the time as seconds, and the region, too.
"""

import datetime
import random
import urllib.parse

import botocore.auth
import botocore.session
from botocore.auth import SigV4Auth
from botocore.config import Config
from vectors import CAPITALS, PLAIN, TYPES, characters, text, write
from vectors import request as as_sent

SEED = 20130401

# What may stand in a path without a client taking it for another path.
PATH_ALPHABET = PLAIN + "-_~+*% &=:;,@!$'()é中🌍"
REGIONS = ["us-east-1", "cn-northwest-1", "us-gov-west-1"]


def record_set(rng):
    name = rng.choice(["example.com.", "*.example.com.", "\\052.example.com.", text(rng)])
    record = {
        "Name": name,
        "Type": rng.choice(TYPES),
        "TTL": rng.randint(0, 2**31 - 1),
        "ResourceRecords": [{"Value": text(rng)} for _ in range(rng.randint(1, 3))],
    }
    if rng.random() < 0.5:
        record["SetIdentifier"] = text(rng, shortest=1)
        record["GeoLocation"] = rng.choice([{"CountryCode": "*"}, {"ContinentCode": "AS"}])
    return record


def request(rng):
    """An operation and its parameters."""
    zone = rng.choice(["Z1D633PJN98FT9", text(rng, PATH_ALPHABET, 1).strip() or "Z"])
    items = str(rng.randint(1, 300))
    kind = rng.randrange(5)
    if kind == 0:
        changes = [
            {"Action": rng.choice(["CREATE", "DELETE"]), "ResourceRecordSet": record_set(rng)}
            for _ in range(rng.randint(1, 3))
        ]
        batch = {"Changes": changes}
        return "ChangeResourceRecordSets", {"HostedZoneId": zone, "ChangeBatch": batch}
    if kind == 1:
        return "ListHostedZonesByName", {"DNSName": text(rng), "MaxItems": items}
    if kind == 2:
        return "ListHostedZones", {"Marker": text(rng), "MaxItems": items}
    if kind == 3:
        return "ListGeoLocations", {
            "StartCountryCode": rng.choice(["CN", "*"]),
            "StartSubdivisionCode": "WA",
            "MaxItems": items,
        }
    return "ListResourceRecordSets", {
        "HostedZoneId": zone,
        "StartRecordName": text(rng),
        "StartRecordType": rng.choice(TYPES),
        "StartRecordIdentifier": text(rng, shortest=1),
        "MaxItems": items,
    }


def vectors():
    rng = random.Random(SEED)
    session = botocore.session.Session()
    caught = []
    moment = None

    real_canonical_request = SigV4Auth.canonical_request

    def catching_canonical_request(self, request):
        canonical = real_canonical_request(self, request)
        caught.append(canonical)
        return canonical

    SigV4Auth.canonical_request = catching_canonical_request
    botocore.auth.get_current_datetime = lambda **_: moment

    while True:
        seconds = rng.randint(1_000_000_000, 4_000_000_000)
        moment = datetime.datetime.fromtimestamp(seconds, datetime.UTC).replace(tzinfo=None)
        access_key_id = "AKIA" + characters(rng, CAPITALS, 16)
        secret = characters(rng, PLAIN + "+/", 40)
        token = rng.choice([None, characters(rng, PLAIN + "+/=", 600)])
        region = rng.choice(REGIONS)
        client = session.create_client(
            "route53",
            region_name=region,
            endpoint_url="http://127.0.0.1:9",
            aws_access_key_id=access_key_id,
            aws_secret_access_key=secret,
            aws_session_token=token,
            config=Config(signature_version="v4"),
        )
        sent = []

        def keep(request, sent=sent, **_):
            sent.append(request)
            return botocore.awsrequest.AWSResponse(request.url, 200, {}, None)

        client.meta.events.register("before-send", keep)
        operation, parameters = request(rng)
        caught.clear()
        try:
            client._make_api_call(operation, parameters)
        except Exception:
            # There is no reply to read; the request has been captured by then.
            if not sent:
                raise
        decode = lambda value: value.decode() if isinstance(value, bytes) else value  # noqa: E731
        headers = {name.lower(): decode(value) for name, value in sent[0].headers.items()}
        headers["host"] = urllib.parse.urlsplit(sent[0].url).netloc
        yield as_sent(
            sent[0].method,
            sent[0].url,
            headers,
            sent[0].body or b"",
            canonical_request=caught[-1],
            key_id=access_key_id,
            secret=secret,
            seconds=seconds,
            region=headers["authorization"].split("/")[2],
        )


if __name__ == "__main__":
    write(vectors())
