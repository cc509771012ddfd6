// A provider on the library cloudflare, with no code of its own for errors.

import Cloudflare from "cloudflare";
import { json as settings } from "portolan:plugin/settings@0.2.0";
import { placeholder } from "./runtime/placeholders.js";

const client = () => new Cloudflare({ apiToken: placeholder("token"), baseURL: `${JSON.parse(settings()).url}/client/v4` });
const toApi = (zone, { name, rtype, ttl, content }) => ({ zone_id: zone.handle, name, type: rtype, ttl, content });

function fromApi({ id, name, type, ttl, content }) {
  return { id, name, rtype: type, line: "default", ttl, content, paused: false, attributes: [], facts: { proxied: false } };
}

async function all(pages) {
  const items = [];
  for await (const item of pages) items.push(item);
  return items;
}

export const records = {
  describe: () => ({
    recordTypes: ["A", "AAAA", "CNAME", "TXT"],
    minTtl: 30,
    maxTtl: 86400,
    lines: [],
    needsDefaultLine: false,
    settleMs: 0,
    plainTxt: true,
    canPause: false,
  }),
  listZones: async () => (await all(client().zones.list())).map((zone) => zone.name),
  // The stand-in takes a zone's name for its id.
  findZone: (name) => name,
  listRecords: async (zone) => ({ records: (await all(client().dns.records.list({ zone_id: zone.handle }))).map(fromApi) }),
  checkRecords: () => [],

  async addRecord(zone, item) {
    await client().dns.records.create(toApi(zone, item));
  },

  async updateRecord(zone, item) {
    await client().dns.records.update(item.id, toApi(zone, item));
  },

  async deleteRecord(zone, item) {
    await client().dns.records.delete(item.id, { zone_id: zone.handle });
  },
};
