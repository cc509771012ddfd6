// A site resource for the manager in manager.py. wit/resource.wit says what each function does.

import { send } from "portolan:plugin/http@0.2.0";
import { json as settings } from "portolan:plugin/settings@0.2.0";

export const control = {
  observe,

  readiness({ target: name, lost }) {
    const target = observe().find((it) => it.name === name);
    if (!target) throw { tag: "permanent", val: `there is no node ${name}` };
    const finding = target.healthy
      ? { topic: "replication", state: "proven", reason: `${name} has the primary's writes` }
      : { topic: "replication", state: "failed", reason: `${name} has no link to the primary` };
    // The manager hands over without a loss only from a primary that is alive. It replaces no lost one by itself.
    const mayLoseData = target.role !== "active" && lost.length > 0;
    return { findings: [finding], mayLoseData, fences: false, recoveryMs: null };
  },

  moveTo({ target, mayLoseData }) {
    call("post", `/nodes/${encodeURIComponent(target)}/promote${mayLoseData ? "?force" : ""}`);
    return { mayLoseData };
  },
};

function observe() {
  return JSON.parse(call("get", "/nodes")).map(({ name, address, site, primary, linked }) => ({
    name,
    address,
    site,
    role: primary ? "active" : "standby",
    healthy: linked,
    lag: null,
    note: linked ? "" : "it has no link to the primary",
  }));
}

function call(method, path) {
  const url = JSON.parse(settings()).url + path;
  let response;
  try {
    // The daemon replaces {{token}} with the credential of that name.
    response = send({ method, url, headers: [["authorization", "Bearer {{token}}"]], body: new Uint8Array() });
  } catch (error) {
    throw { tag: "no-response", val: error.payload };
  }
  const { status } = response;
  const text = new TextDecoder().decode(response.body);
  if (status < 300) return text;
  throw { tag: status === 409 || status >= 500 ? "transient" : "permanent", val: `the manager answers ${status}: ${text}` };
}
