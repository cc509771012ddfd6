// A DNS provider for the record sets of the service in service.py. wit/provider.wit says what each function does.

import { send } from "portolan:plugin/http@0.2.0";
import { json as settings } from "portolan:plugin/settings@0.2.0";

const [MIN_TTL, MAX_TTL] = [60, 86400];
const LINE = "default";
const ERRORS = { 401: "auth", 402: "quota", 403: "auth", 404: "not-found", 408: "transient", 409: "conflict" };

export const provider = {
  describe: () => ({
    features: { weights: true, disable: true, atomicRrset: true },
    recordTypes: ["A", "AAAA", "CNAME", "MX", "TXT"],
    maxValues: 100,
    changesPerCall: 20,
    settleMs: 0,
  }),

  zones: () => ({ zones: call("get", "/zones").zones.map((name) => ({ name, minTtl: MIN_TTL })) }),

  // This becomes zone.handle. If your service has ids for zones, look the id up here.
  findZone: (name) => name,

  lines: () => [{ code: LINE, label: "All clients" }],

  read,

  normalize: (zone, wanted) => wanted.map((set) => attempt(() => normal(set))),

  apply(zone, changes) {
    let last;
    // After throttling, more requests would only make it worse.
    return changes.map((change) => (last = last?.val.tag === "throttled" ? last : attempt(() => make(zone, change))));
  },

  // The daemon calls it only after apply has returned the outcome `pending`.
  poll() {
    throw { tag: "unsupported", val: "this service has no jobs" };
  },
};

// The result for one item of a list.
function attempt(work) {
  try {
    return { tag: "ok", val: work() };
  } catch (error) {
    if (error instanceof Error) throw error;
    return { tag: "err", val: error };
  }
}

function read(zone, name, cursor) {
  const page = call("get", `/zones/${zone.handle}/sets?name=${encodeURIComponent(name ?? "")}&page=${cursor ?? 1}`);
  return { sets: page.sets.map(fromApi), next: page.next };
}

// The set as it will read back. If your service spells contents its own way, do the same here.
function normal(set) {
  if (set.key.line !== LINE || set.key.setId || set.comment) {
    throw { tag: "unsupported", val: `${set.key.name}: this service has no lines, set ids or comments` };
  }
  if (set.values.some(({ weight }) => weight === 0 || weight > 100)) {
    throw { tag: "unsupported", val: `${set.key.name}: a weight must be between 1 and 100` };
  }
  return { ...set, ttl: Math.min(Math.max(set.ttl, MIN_TTL), MAX_TTL) };
}

// Makes a change, unless somebody else has changed the set since the daemon read it.
function make(zone, { key, before, after }) {
  const current = toApi(key, find(zone, key));
  if (current === toApi(key, after)) return { tag: "already" };
  if (current !== toApi(key, before)) return { tag: "stale" };
  call("put", `/zones/${zone.handle}/sets`, toApi(key, after));
  return { tag: "applied" };
}

function find(zone, key, cursor) {
  const { sets, next } = read(zone, key.name, cursor);
  return sets.find((set) => set.key.rtype === key.rtype) ?? (next && find(zone, key, next));
}

const fromApi = ({ name, type, ttl, values }) => ({
  key: { name, rtype: type, line: LINE, setId: "" },
  ttl,
  values: values.map(({ content, weight, paused }) => ({ content, weight, enabled: !paused })),
  handle: "",
  extras: "",
  attributes: [],
  facts: { proxied: false },
});

// As JSON with sorted values, so that sets can be compared. One that does not exist has no values.
function toApi({ name, rtype }, set) {
  const values = (set?.values ?? []).map((it) => ({ content: it.content, weight: it.weight, paused: !it.enabled }));
  values.sort((one, other) => (one.content < other.content ? -1 : 1));
  return JSON.stringify({ name, type: rtype, ttl: set?.ttl, values });
}

// Sends one request, and returns the JSON of its response.
function call(method, path, body = "") {
  const url = JSON.parse(settings()).url + path;
  // The daemon replaces {{token}} with the credential of that name.
  const headers = [["authorization", "Bearer {{token}}"], ["content-type", "application/json"]];
  // The service may have done what it was asked. `transient` would promise that nothing has changed.
  const uncertain = method === "get" ? "transient" : "unknown-outcome";
  let response;
  try {
    response = send({ method, url, headers, body: new TextEncoder().encode(body) });
  } catch ({ payload: { tag, val } }) {
    throw { tag: { denied: "denied", invalid: "invalid", "not-sent": "transient" }[tag] ?? uncertain, val };
  }
  const { status } = response;
  const text = new TextDecoder().decode(response.body);
  const message = `the service answers ${status}: ${text.slice(0, 500).toWellFormed()}`;
  if (status === 429) {
    const seconds = Number.parseInt(new Map(response.headers).get("retry-after"));
    throw { tag: "throttled", val: { message, retryAfterMs: seconds >= 0 ? Math.min(seconds, 86400) * 1000 : null } };
  }
  if (status >= 400 && status < 500) throw { tag: ERRORS[status] ?? "invalid", val: message };
  if (status >= 300) throw { tag: uncertain, val: message };
  try {
    return JSON.parse(text);
  } catch {
    throw { tag: uncertain, val: message };
  }
}
