"""Calls the daemon at the URL in the first argument, with the Python that openapi-generator has written."""

import sys

import openapi_client as api
from openapi_client.exceptions import NotFoundException

client = api.ApiClient(api.Configuration(host=sys.argv[1]))
keys, dns, clusters = api.KeysApi(client), api.DNSApi(client), api.ClustersApi(client)

written = keys.put_key("a/b", body=b"\xffone")
assert keys.get_key("a/b") == b"\xffone"
step = api.TxnStepInput(api.TxnStepInputDelete(delete=api.TxnStepInputDeleteDelete(key="a/b")))
assert keys.run_transaction(api.TxnInput(then=[step])).revision > written.revision

provider = api.BindingSpecInput(plugin="local", zones=["example.test"])
assert dns.put_provider("home", provider).zones == ["example.test"]

site = api.SiteSpecInput(
    lines=[api.SiteLineInput("default"), api.SiteLineInput(api.SiteLineInputLine(line="CT", priority=10))],
    addresses={"ipv4": api.AddressesInput(["192.0.2.10"])},
)
site = dns.put_site("sh", site)
assert (site.addresses["ipv4"].actual_instance, site.fallback) == (["192.0.2.10"], 100)

target = api.TargetInput(api.SitesTargetInput(sites=api.SiteChoiceInput(["sh"])))
service = dns.put_service("shop", api.ServiceSpecInput(zone="example.test", record="shop", target=target))
assert (service.ttl, service.target.to_dict()) == (60, {"sites": ["sh"]})

clusters.create_namespace(api.NamespaceBodyInput(namespace="shop"))
assert clusters.list_namespaces().data.namespaces == ["shop"]

assert [it.code for it in api.OperationsApi(client).get_status().sites] == ["sh"]

try:
    dns.get_site("bj")
except NotFoundException as refusal:
    assert refusal.data.error.code == "not_found"
else:
    sys.exit("an unknown site was found")
