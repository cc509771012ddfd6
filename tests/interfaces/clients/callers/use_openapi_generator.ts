// Calls the daemon at the URL in the first argument, with the TypeScript that openapi-generator has written.

import { deepEqual, equal, ok } from "node:assert/strict";
import * as api from "./typescript";

async function main() {
  const server = new api.Configuration({ basePath: process.argv[2] });
  const [keys, dns, clusters] = [new api.KeysApi(server), new api.DNSApi(server), new api.ClustersApi(server)];

  const written = await keys.putKey({ key: "a/b", body: new Blob(["one"]) });
  equal(await (await keys.getKey({ key: "a/b" })).text(), "one");
  const deleted = await keys.runTransaction({ txnInput: { then: [{ _delete: { key: "a/b" } }] } });
  ok(deleted.revision > written.revision);

  const bindingSpecInput = { plugin: "local", zones: ["example.test"] };
  deepEqual((await dns.putProvider({ name: "home", bindingSpecInput })).zones, ["example.test"]);

  const site = await dns.putSite({
    code: "sh",
    siteSpecInput: { lines: ["default", { line: "CT", priority: 10 }], addresses: { ipv4: ["192.0.2.10"] } },
  });
  deepEqual([site.addresses.ipv4, site.fallback], [["192.0.2.10"], 100]);

  const service = await dns.putService({
    name: "shop",
    serviceSpecInput: { zone: "example.test", record: "shop", target: { sites: ["sh"] } },
  });
  deepEqual([service.ttl, service.target], [60, { sites: ["sh"] }]);

  await clusters.createNamespace({ namespaceBodyInput: { namespace: "shop" } });
  deepEqual((await clusters.listNamespaces()).data.namespaces, ["shop"]);

  deepEqual((await new api.OperationsApi(server).getStatus()).sites?.map((it) => it.code), ["sh"]);

  const refusal = await dns.getSite({ code: "bj" }).catch((error: api.ResponseError) => error);
  ok(refusal instanceof api.ResponseError);
  equal(api.Native404FromJSON(await refusal.response.json()).error.code, "not_found");
}

main();
