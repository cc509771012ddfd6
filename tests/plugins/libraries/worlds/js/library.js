// Sends as a library does: it retries after the status 502, and throws an error that hides its cause.

import { send } from "portolan:plugin/http@0.2.0";
import { json as settings } from "portolan:plugin/settings@0.2.0";

export function request(method) {
  const once = () => send({ method, url: JSON.parse(settings()).url, headers: [], body: new Uint8Array() }).status;
  const first = once();
  if ((first === 502 ? once() : first) >= 300) throw new Error("an error that hides its cause");
}
