// Replaces the example's list of zones with requests such as a vendor's library makes.

import { json as settings } from "portolan:plugin/settings@0.2.0";
import { records as example } from "./example.js";
import { placeholder } from "./runtime/placeholders.js";

async function send(url, headers, body) {
  try {
    return await fetch(url, { method: "POST", headers, body });
  } catch (error) {
    throw error.cause ? { tag: "no-response", val: error.cause } : error;
  }
}

export const records = {
  ...example,
  async listZones() {
    const [url, key] = [JSON.parse(settings()).url, placeholder("token")];
    console.log("placeholder", key);
    const form = new URLSearchParams({ key });
    await send(`${url}?${form}`, { "x-key": `Key ${key} {{token}}` }, JSON.stringify({ key }));
    const response = await send(url, { authorization: `Basic ${btoa(`ann:${key}`)}` }, form);
    if (!response.ok) throw { tag: "refused", val: { status: response.status, message: await response.text() } };
    return (await response.json()).zones;
  },
};
