"""Signs and works with Baidu AI Cloud's own SDK; see replay.py."""

import datetime
import urllib.parse

import replay
from baidubce.auth import bce_v1_signer
from baidubce.auth.bce_credentials import BceCredentials
from baidubce.bce_client_configuration import BceClientConfiguration
from baidubce.services.dns.dns_client import DnsClient

ZONE = "example.com"


def sign(it):
    headers = {name: it.headers[name] for name in ["content-type", "host", "x-bce-date"]}
    if it.token:
        headers["x-bce-security-token"] = it.token
    headers = {name.encode(): value.encode() for name, value in headers.items()}
    query = dict(urllib.parse.parse_qsl(it.query, keep_blank_values=True))
    time = int(datetime.datetime.fromisoformat(it.headers["x-bce-date"]).timestamp())
    key = BceCredentials(it.key_id, it.secret)
    path = urllib.parse.quote(urllib.parse.unquote(it.path)).encode()
    return bce_v1_signer.sign(key, it.method.encode(), path, headers, query, time, 1800, list(headers)).decode()


def work(url, key):
    client = DnsClient(BceClientConfiguration(credentials=BceCredentials(key.key_id, key.secret), endpoint=url))

    def add(fields):
        client.create_record(ZONE, fields)
        return client.list_record(ZONE, rr=fields["rr"]).records[-1].id

    mail = {"rr": "sdk", "type": "MX", "value": "mail.example.net", "priority": 10}
    kept = add({**mail, "line": "ct"})
    client.update_record(ZONE, kept, {**mail, "ttl": 900})
    client.update_record_disable(ZONE, kept)
    client.delete_record(ZONE, add({"rr": "sdk", "type": "A", "value": "192.0.2.1"}))
    return [record.value for record in client.list_record(ZONE, rr="plugin").records]


replay.main(sign, work)
