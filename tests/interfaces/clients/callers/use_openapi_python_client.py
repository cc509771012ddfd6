"""Calls the daemon at the URL in the first argument, with the client that openapi-python-client has written."""

import sys
from io import BytesIO

from portolan_client import Client, models
from portolan_client.api.clusters import create_namespace, list_namespaces
from portolan_client.api.dns import get_site, put_provider, put_service, put_site
from portolan_client.api.keys import get_key, put_key, run_transaction
from portolan_client.api.operations import get_status
from portolan_client.types import File

client = Client(sys.argv[1], raise_on_unexpected_status=True)

written = put_key.sync("a/b", client=client, body=File(BytesIO(b"\xffone")))
assert get_key.sync("a/b", client=client).payload.read() == b"\xffone"
step = models.TxnStepInputDelete(models.TxnStepInputDeleteDelete("a/b"))
assert run_transaction.sync(client=client, body=models.TxnInput(then=[step])).revision > written.revision

provider = models.BindingSpecInput(plugin="local", zones=["example.test"])
assert put_provider.sync("home", client=client, body=provider).zones == ["example.test"]

site = models.SiteSpecInput(
    lines=["default", models.SiteLineInputLine("CT", 10)],
    addresses=models.SiteSpecInputAddresses.from_dict({"ipv4": ["192.0.2.10"]}),
)
site = put_site.sync("sh", client=client, body=site)
assert (site.addresses["ipv4"], site.fallback) == (["192.0.2.10"], 100)

service = models.ServiceSpecInput(zone="example.test", record="shop", target=models.SitesTargetInput(["sh"]))
service = put_service.sync("shop", client=client, body=service)
assert (service.ttl, service.target.sites) == (60, ["sh"])

create_namespace.sync(client=client, body=models.NamespaceBodyInput("shop"))
assert list_namespaces.sync(client=client).data.namespaces == ["shop"]

assert [it.code for it in get_status.sync(client=client).sites] == ["sh"]

assert get_site.sync("bj", client=client).error.code == "not_found"
