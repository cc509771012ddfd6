// Calls the daemon at the URL in the first argument, with openapi-fetch and the types of openapi-typescript.

import { deepEqual, equal, ok } from "node:assert/strict";
import createClient from "openapi-fetch";
import type { components, paths } from "./portolan";

// @ts-expect-error: a field without a default is demanded.
export const withoutZone: components["schemas"]["ServiceSpecInput"] = { record: "shop" };

async function main() {
  const client = createClient<paths>({ baseUrl: process.argv[2] });

  const key = { path: { key: "a/b" } };
  const written = await client.PUT("/api/v1/kv/{key}", { params: key, body: "one", bodySerializer: (it) => it });
  equal((await client.GET("/api/v1/kv/{key}", { params: key, parseAs: "text" })).data, "one");
  const deleted = await client.POST("/api/v1/kv/txn", { body: { then: [{ delete: { key: "a/b" } }] } });
  ok(deleted.data!.revision > written.data!.revision);

  const provider = await client.PUT("/api/v1/dns/providers/{name}", {
    params: { path: { name: "home" } },
    body: { plugin: "local", zones: ["example.test"] },
  });
  deepEqual(provider.data?.zones, ["example.test"]);

  const sh = { path: { code: "sh" } };
  const site = await client.PUT("/api/v1/dns/sites/{code}", {
    params: sh,
    body: { lines: ["default", { line: "CT", priority: 10 }], addresses: { ipv4: ["192.0.2.10"] } },
  });
  deepEqual([site.data?.addresses.ipv4, site.data?.fallback], [["192.0.2.10"], 100]);
  // An answer can be sent back, and a patch can have any field.
  ok((await client.PUT("/api/v1/dns/sites/{code}", { params: sh, body: site.data! })).response.ok);
  equal((await client.PATCH("/api/v1/dns/sites/{code}", { params: sh, body: { weight: 3 } })).data?.weight, 3);

  const service = await client.PUT("/api/v1/dns/services/{name}", {
    params: { path: { name: "shop" } },
    body: { zone: "example.test", record: "shop", target: { sites: ["sh"] } },
  });
  deepEqual([service.data?.ttl, service.data?.target], [60, { sites: ["sh"] }]);

  await client.POST("/api/v1/namespaces", { body: { namespace: "shop" } });
  deepEqual((await client.GET("/api/v1/namespaces")).data?.data.namespaces, ["shop"]);

  deepEqual((await client.GET("/api/v1/status")).data?.sites?.map((it) => it.code), ["sh"]);

  const refused = await client.GET("/api/v1/dns/sites/{code}", { params: { path: { code: "bj" } } });
  equal(refused.error?.error.code, "not_found");
}

main();
