// A DNS provider for the service in service.py. wit/records.wit says what each function does.

import { send } from "portolan:plugin/http@0.2.0";
import { json as settings } from "portolan:plugin/settings@0.2.0";

export const records = {
  describe: () => ({
    recordTypes: ["A", "AAAA", "CNAME", "MX", "TXT"],
    minTtl: 60,
    maxTtl: 86400,
    lines: [],
    needsDefaultLine: false,
    settleMs: 0,
    plainTxt: false,
    canPause: true,
    weights: { min: 1, max: 100, implicit: null },
  }),

  listZones: () => call("get", "/zones").zones,

  // This becomes zone.handle. If your service has ids for zones, look the id up here.
  findZone: (name) => name,

  listRecords(zone, name, cursor) {
    const query = `name=${encodeURIComponent(name ?? "")}&page=${cursor ?? 1}`;
    const page = call("get", `/zones/${zone.handle}/records?${query}`);
    return { records: page.records.map(fromApi), next: page.next };
  },

  checkRecords: () => [],

  addRecord(zone, item) {
    call("post", `/zones/${zone.handle}/records`, toApi(item));
  },

  updateRecord(zone, item) {
    call("put", `/zones/${zone.handle}/records/${item.id}`, toApi(item));
  },

  deleteRecord(zone, item) {
    call("delete", `/zones/${zone.handle}/records/${item.id}`);
  },
};

const fromApi = ({ type, ...record }) => ({
  ...record,
  rtype: type,
  line: "default",
  attributes: [],
  facts: { proxied: false },
});
const toApi = ({ name, rtype, ttl, content, weight, paused }) => ({ name, type: rtype, ttl, content, weight, paused });

// Sends one request, and returns the JSON of its response.
function call(method, path, body) {
  const url = JSON.parse(settings()).url + path;
  // The daemon replaces {{token}} with the credential of that name.
  const headers = [["authorization", "Bearer {{token}}"], ["content-type", "application/json"]];
  let response;
  try {
    response = send({ method, url, headers, body: new TextEncoder().encode(JSON.stringify(body)) });
  } catch (error) {
    throw { tag: "no-response", val: error.payload };
  }
  const message = new TextDecoder().decode(response.body);
  const retryAfter = new Map(response.headers).get("retry-after");
  const refused = { tag: "refused", val: { status: response.status, message, retryAfter } };
  if (response.status >= 300) throw refused;
  try {
    return JSON.parse(message || "null");
  } catch {
    throw refused;
  }
}
