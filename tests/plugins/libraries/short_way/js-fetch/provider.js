// The provider of on_library.js. A word at the end of the setting `url` gives it the habit of another library.

import { json as settings } from "portolan:plugin/settings@0.2.0";
import { records as onLibrary } from "./on_library.js";
import { placeholder } from "./runtime/placeholders.js";

const url = () => JSON.parse(settings()).url;
const habit = () => url().split("/").at(-1);
const get = (path) => fetch(`${url()}/${path}`, { headers: { authorization: `Bearer ${placeholder("token")}` } });
const ignore = () => [];

async function zones(path = "client/v4/zones") {
  const response = await get(path);
  if (!response.ok) throw new Error("an error that hides its cause");
  return (await response.json()).result.map((zone) => zone.name);
}

function retried(run, pause) {
  const again = () => new Promise((resolve) => setTimeout(resolve, pause)).then(() => run());
  return run().catch(again).catch(again);
}

const habits = {
  wrapping: () => zones(),
  hasty: () => retried(zones, 0),
  sleepy: () => retried(zones, 3600e3),
  swallowing: () => zones().catch(ignore),
  probing: () => zones("missing").catch(() => zones()),
  tolerant: () => zones().then((found) => zones("missing").catch(() => found)),

  async mistaken() {
    await habits.probing();
    throw new RangeError("a mistake");
  },

  async tidy() {
    const response = await get("client/v4/zones");
    await zones();
    throw Object.assign(new Error("refused"), { response });
  },
};

export const records = {
  ...onLibrary,
  listZones: () => (habits[habit()] ?? onLibrary.listZones)(),

  async addRecord(zone, item) {
    const add = () => onLibrary.addRecord(zone, item);
    // The library retries by itself, and the call would end there.
    const addOnce = () => fetch(`${url()}/client/v4/zones/${zone.handle}/dns_records`, {
      method: "POST",
      headers: { authorization: `Bearer ${placeholder("token")}` },
      body: JSON.stringify({ ...item, type: item.rtype }),
    });
    if (habit() === "swallowing") await addOnce();
    else if (habit() === "checking") await addOnce().then(() => zones("missing"));
    else await add();
  },
};
