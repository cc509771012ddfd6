"""Signs and works with Volcengine's own SDK; see replay.py."""

import datetime
import urllib.parse
from unittest import mock

import replay
import volcenginesdkcore as core
import volcenginesdkdns as dns
from volcenginesdkcore import signv4


def sign(it):
    headers = {"Host": it.headers["host"], "Content-Type": it.headers["content-type"]}
    query = urllib.parse.parse_qsl(it.query)
    with mock.patch.object(signv4, "datetime") as clock:
        clock.datetime.utcnow.return_value = datetime.datetime.strptime(it.headers["x-date"], "%Y%m%dT%H%M%SZ")
        signv4.SignerV4.sign(
            it.path, it.method, headers, it.body, None, query, it.key_id, it.secret, "cn-beijing", "dns", it.token
        )
    return headers["Authorization"]


def work(url, key):
    config = core.Configuration()
    config.host, config.region = url, "cn-beijing"
    config.ak, config.sk, config.session_token = key.key_id, key.secret, key.token
    api = dns.DNSApi(core.ApiClient(config))
    (zone,) = api.list_zones(dns.ListZonesRequest(key="example.com", search_mode="exact")).zones

    def add(**fields):
        return api.create_record(dns.CreateRecordRequest(zid=zone.zid, host="sdk", **fields)).record_id

    kept = add(type="MX", value="10 mail.example.net", line="telecom")
    api.update_record(dns.UpdateRecordRequest(record_id=kept, host="sdk", line="telecom", ttl=900))
    api.update_record_status(dns.UpdateRecordStatusRequest(record_id=kept, enable=False))
    api.delete_record(dns.DeleteRecordRequest(record_id=add(type="A", value="192.0.2.1")))
    listed = api.list_records(dns.ListRecordsRequest(zid=zone.zid, host="plugin"))
    return [record.value for record in listed.records]


replay.main(sign, work)
