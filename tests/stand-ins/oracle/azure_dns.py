"""Logs in on loopback with azure-identity, and uses an Azure DNS there through azure-mgmt-dns.

Arguments: the settings of a binding in JSON, the client secret. It lists the zones, reads example.com, adds a record
set of each type to it, and makes requests that must fail. Prints one JSON object: `zones`, `before` (the sets that it
found, as the client's models have them) and `errors`.
"""

import json
import sys

from azure.core.credentials import AccessToken
from azure.core.exceptions import HttpResponseError
from azure.core.pipeline.transport import RequestsTransport
from azure.identity._internal import AadClient
from azure.mgmt.dns import DnsManagementClient, models

ZONE = ("dns", "example.com")
WANTED = [
    ("sdk", "A", {"a_records": [models.ARecord(ipv4_address="192.0.2.10")], "metadata": {"owner": "web"}}),
    ("sdk", "AAAA", {"aaaa_records": [models.AaaaRecord(ipv6_address="2001:DB8:0::10")]}),
    ("@", "CAA", {"caa_records": [models.CaaRecord(flags=0, tag="issue", value="ca.example")]}),
    ("alias", "CNAME", {"cname_record": models.CnameRecord(cname="Example.com.")}),
    ("@", "MX", {"mx_records": [models.MxRecord(preference=10, exchange="mail.example.net")]}),
    ("sub", "NS", {"ns_records": [models.NsRecord(nsdname="ns1.example.net.")]}),
    ("1", "PTR", {"ptr_records": [models.PtrRecord(ptrdname="host.example.net")]}),
    ("_sip._tcp", "SRV", {"srv_records": [models.SrvRecord(priority=1, weight=2, port=5060, target="sip.example")]}),
    ("*", "TXT", {"txt_records": [models.TxtRecord(value=['say "a"', "b"])]}),
]
# The client refuses to send a token by plain HTTP unless told otherwise.
PLAIN = {"enforce_https": False}


class WithoutTls(RequestsTransport):
    """The login insists on the scheme https."""

    def send(self, request, **options):
        request.url = request.url.replace("https://", "http://", 1)
        return super().send(request, **options)


class Application:
    """ClientSecretCredential, without its discovery of the tenant."""

    def __init__(self, settings, secret):
        authority = settings["login_endpoint"].replace("http://", "https://", 1)
        transport = WithoutTls(use_env_settings=False)
        self.client = AadClient(settings["tenant_id"], settings["client_id"], authority, transport=transport)
        self.secret = secret

    def get_token(self, *scopes, **_):
        token = self.client.obtain_token_by_client_secret(scopes, self.secret)
        return AccessToken(token.token, token.expires_on)


def refusal(call, *arguments, **named):
    """The status of what must be refused."""
    try:
        call(*arguments, **named, **PLAIN)
    except HttpResponseError as error:
        return error.status_code
    return 200


def main(settings_in_json, secret):
    settings = json.loads(settings_in_json)
    client = DnsManagementClient(
        Application(settings, secret), settings["subscription_id"], settings["endpoint"], use_env_settings=False
    )
    sets = client.record_sets
    seen = {
        "zones": [zone.name for zone in client.zones.list(**PLAIN)],
        "before": {found.name: found.as_dict() for found in sets.list_by_dns_zone(*ZONE, **PLAIN)},
    }
    for name, rtype, fields in WANTED:
        sets.create_or_update(*ZONE, name, rtype, models.RecordSet(ttl=600, **fields), if_none_match="*", **PLAIN)
    address = sets.get(*ZONE, "sdk", "A", **PLAIN)
    sets.create_or_update(*ZONE, "doomed", "A", address, **PLAIN)
    sets.delete(*ZONE, "doomed", "A", **PLAIN)
    seen["errors"] = [
        refusal(sets.create_or_update, *ZONE, "sdk", "A", address, if_none_match="*"),
        refusal(sets.delete, *ZONE, "sdk", "AAAA", if_match=address.etag),
        refusal(sets.create_or_update, *ZONE, "alias", "A", address),
        refusal(sets.get, *ZONE, "doomed", "A"),
    ]
    print(json.dumps(seen))


if __name__ == "__main__":
    main(*sys.argv[1:])
