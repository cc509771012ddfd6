// A notifier for the chat in chat.py. wit/notify.wit says what each function does.

import { send } from "portolan:plugin/http@0.2.0";
import { json as settings } from "portolan:plugin/settings@0.2.0";

export const notify = {
  describe: () => ({ grouped: true, pace: { burst: 5, intervalMs: 1000, scope: "" }, maxTextBytes: 1000 }),

  deliver(notification) {
    const url = `${JSON.parse(settings()).url}/messages`;
    // The daemon replaces {{token}} with the credential of that name.
    const headers = [["authorization", "Bearer {{token}}"], ["content-type", "application/json"]];
    // If your service finds markup or mentions in a text, escape them here.
    const body = new TextEncoder().encode(JSON.stringify({ text: notification.text }));
    let response;
    try {
      response = send({ method: "post", url, headers, body });
    } catch (error) {
      throw { tag: "no-response", val: error.payload };
    }
    // Some services report errors with the status 200. For those, read the body, too.
    if (response.status >= 300) throw failure(response);
  },
};

function failure({ status, headers, body }) {
  const message = `the chat answers ${status}: ${new TextDecoder().decode(body)}`;
  if (status === 429) {
    const seconds = new Map(headers).get("retry-after") ?? "";
    const retryAfterMs = /^\d+$/.test(seconds) ? Math.min(Number(seconds), 3600) * 1000 : null;
    return { tag: "throttled", val: { message, retryAfterMs } };
  }
  if (status === 408 || status === 503) return { tag: "transient", val: message };
  return { tag: status >= 500 ? "unknown-outcome" : "permanent", val: message };
}
