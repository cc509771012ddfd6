"""Signs generated requests with Huawei Cloud's own SDK and prints what it signed and sent (`vectors.py`).

The SDK talks to a server on loopback that answers `{}`. Only the time is replaced. Everything else
in a vector is what the server received, except the canonical request, which is captured where the SDK
hashes it.
"""

import os
import random

# The SDK leaves an id of the application in the home directory, unless there is none.
os.environ["HOME"] = os.devnull

from huaweicloudsdkcore.auth.credentials import BasicCredentials
from huaweicloudsdkcore.signer.signer import Signer
from huaweicloudsdkdns import v2
from vectors import CAPITALS, PLAIN, TYPES, characters, received, server, text, write

SEED = 20191115

LINES = ["default_view", "Dianxin", "Liantong", "Yidong", "Jiaoyuwang", "Abroad", "Dianxin_Hainan"]
HEXADECIMAL = "0123456789abcdef"


def request(rng):
    """A call of the SDK. Any text may be empty, save those in a path."""

    def ident():
        plain = characters(rng, HEXADECIMAL, 32)
        return rng.choice([plain, plain, text(rng, shortest=1).replace("/", "").strip() or plain])

    name = rng.choice(["example.com.", "*.example.com.", "中国.example.", text(rng)])
    values = {
        "ttl": rng.randint(1, 2**31 - 1),
        "records": [rng.choice(["192.0.2.1", "", text(rng)]) for _ in range(rng.randint(1, 3))],
    }
    described = {"description": text(rng)} if rng.random() < 0.3 else {}
    page = {"limit": rng.randint(1, 500), "offset": rng.randint(0, 10**6)}
    return rng.choice(
        [
            lambda c: c.list_public_zones(
                v2.ListPublicZonesRequest(type="public", name=name, **page)
            ),
            lambda c: c.list_record_sets_with_line(
                v2.ListRecordSetsWithLineRequest(
                    zone_id=text(rng), name=name, search_mode="equal", records=text(rng), **page
                )
            ),
            lambda c: c.create_record_set_with_line(
                v2.CreateRecordSetWithLineRequest(
                    zone_id=ident(),
                    body=v2.CreateRecordSetWithLineRequestBody(
                        name=name,
                        type=rng.choice(TYPES),
                        line=rng.choice(LINES + [text(rng)]),
                        **values,
                        **described,
                    ),
                )
            ),
            lambda c: c.update_record_sets(
                v2.UpdateRecordSetsRequest(
                    zone_id=ident(),
                    recordset_id=ident(),
                    body=v2.UpdateRecordSetsReq(name=name, type=rng.choice(TYPES), **values),
                )
            ),
            lambda c: c.batch_update_record_set_with_line(
                v2.BatchUpdateRecordSetWithLineRequest(
                    zone_id=ident(),
                    body=v2.BatchUpdateRecordSetWithLineRequestBody(
                        recordsets=[
                            v2.BatchUpdateRecordSet(id=ident(), weight=1, **values, **described)
                        ]
                    ),
                )
            ),
            lambda c: c.set_record_sets_status(
                v2.SetRecordSetsStatusRequest(
                    recordset_id=ident(),
                    body=v2.SetRecordSetsStatusRequestBody(status="ENABLE"),
                )
            ),
            lambda c: c.delete_record_sets(
                v2.DeleteRecordSetsRequest(zone_id=ident(), recordset_id=ident())
            ),
            lambda c: c.list_system_lines(v2.ListSystemLinesRequest(locale=text(rng), **page)),
            lambda c: c.list_custom_line(
                v2.ListCustomLineRequest(name=text(rng), show_detail=False, **page)
            ),
        ]
    )


def vectors(server):
    rng = random.Random(SEED)

    moment = None
    real_time = Signer._process_header_time
    real_string = Signer._process_string_to_sign
    signed = []

    def catching_time(cls, request):
        request.header_params["X-Sdk-Date"] = moment
        return real_time(request)

    def catching_string(self, canonical_request, time):
        signed.append(canonical_request)
        return real_string(self, canonical_request, time)

    Signer._process_header_time = classmethod(catching_time)
    Signer._process_string_to_sign = catching_string

    while True:
        moment = (
            f"20{rng.randint(10, 99)}{rng.randint(1, 12):02}{rng.randint(1, 28):02}"
            f"T{rng.randint(0, 23):02}{rng.randint(0, 59):02}{rng.randint(0, 59):02}Z"
        )
        access_key = characters(rng, CAPITALS, 20)
        secret = characters(rng, PLAIN, 40)
        project = characters(rng, HEXADECIMAL, 32)
        token = rng.choice([None, characters(rng, PLAIN + "+/=", 600)])
        credentials = BasicCredentials(access_key, secret, project).with_security_token(token)
        client = (
            v2.DnsClient.new_builder()
            .with_credentials(credentials)
            .with_endpoint(f"http://127.0.0.1:{server.server_port}")
            .build()
        )
        signed.clear()
        request(rng)(client)

        yield received(server, canonical_request=signed[-1], key_id=access_key, secret=secret)


if __name__ == "__main__":
    with server() as server:
        write(vectors(server))
