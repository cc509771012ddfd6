"""Signs and works with JD Cloud's own SDK; see replay.py."""

import importlib

import replay
from jdcloud_sdk.core import const, util
from jdcloud_sdk.core.config import Config
from jdcloud_sdk.core.credential import Credential
from jdcloud_sdk.core.logger import FATAL, Logger
from jdcloud_sdk.core.signer import Signer
from jdcloud_sdk.services.domainservice.client.DomainserviceClient import DomainserviceClient

REGION = "cn-north-1"
QUIET = Logger(FATAL)


def sign(it):
    headers = {name: it.headers[name] for name in ["content-type", const.JDCLOUD_DATE, const.JDCLOUD_NONCE]}
    if it.token:
        # The client does this before it signs.
        assert const.JDCLOUD_SECURITY_TOKEN in const.HEADER_BASE64
        headers[const.JDCLOUD_SECURITY_TOKEN] = util.base64encode(it.token)
    url = f"http://{it.headers['host']}{it.path}?{it.query}"
    Signer(QUIET).sign(it.method, "domainservice", REGION, url, headers, it.body, Credential(it.key_id, it.secret), "")
    return headers[const.JDCLOUD_AUTH]


def work(url, key):
    client = DomainserviceClient(Credential(key.key_id, key.secret), Config(url.removeprefix("http://"), "http"), QUIET)

    def call(api, **parameters):
        module = importlib.import_module(f"jdcloud_sdk.services.domainservice.apis.{api}Request")
        response = client.send(getattr(module, f"{api}Request")({"regionId": REGION, **parameters}))
        assert response.error is None, vars(response.error)
        return response.result

    zones = call("DescribeDomains", pageNumber=1, pageSize=10)["dataList"]
    (zone,) = [it["id"] for it in zones if it["domainName"] == "example.com"]

    def add(fields):
        return call("CreateResourceRecord", domainId=zone, req=fields)["dataList"]["id"]

    mail = {"hostRecord": "sdk", "type": "MX", "hostValue": "mail.example.net", "mxPriority": 10, "viewValue": 1}
    kept = {"domainId": zone, "resourceRecordId": add({**mail, "ttl": 600})}
    call("ModifyResourceRecord", **kept, req={**mail, "ttl": 900, "domainName": "example.com"})
    call("ModifyResourceRecordStatus", **kept, action="disable")
    gone = add({"hostRecord": "sdk", "type": "A", "hostValue": "192.0.2.1", "viewValue": -1, "ttl": 600})
    call("DeleteResourceRecord", domainId=zone, resourceRecordId=gone)
    return [it["hostValue"] for it in call("DescribeResourceRecord", domainId=zone, search="plugin")["dataList"]]


replay.main(sign, work)
