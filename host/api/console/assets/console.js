// What pages gain with a script: live updates, local times, the watch of keys, uploads, and the key /. All else works without it.

const REFRESH_MS = 2000;
const PATIENCE_MS = 12000;
const KEPT_CHANGES = 50;

const byId = (id) => document.getElementById(id);
const isLive = () => !document.hidden && byId("live").ariaPressed === "true";
const keyOf = (node) => `${node.nodeName} ${node.dataset?.key ?? ""}`;

/** Makes `shown` equal to `fresh` in place, so that focus, selection, open panels and typed text stay. */
function update(shown, fresh) {
  if (shown.isEqualNode(fresh)) return;
  if (shown.nodeType !== Node.ELEMENT_NODE) {
    shown.nodeValue = fresh.nodeValue;
    return;
  }
  if (shown.hasAttribute("data-keep") && fresh.hasAttribute("data-keep")) return;
  for (const name of new Set([...shown.getAttributeNames(), ...fresh.getAttributeNames()])) {
    if (name === "open" || name === "aria-busy") continue;
    if (fresh.hasAttribute(name)) shown.setAttribute(name, fresh.getAttribute(name));
    else shown.removeAttribute(name);
  }

  const spare = Map.groupBy(shown.children, keyOf);
  const pairs = [...fresh.childNodes].map((child) => [spare.get(keyOf(child))?.shift(), child]);
  for (const gone of [...spare.values()].flat()) gone.remove();
  let place = shown.firstChild;
  const isText = (node) => node?.nodeType === Node.TEXT_NODE;
  const advance = () => {
    const passed = place;
    place = place.nextSibling;
    return passed;
  };
  for (const [known, child] of pairs) {
    // Text gives way, because an element that is moved loses the focus.
    while (known && isText(place)) advance().remove();
    if (known === place || (isText(child) && isText(place))) update(advance(), child);
    else update(shown.insertBefore(known ?? child, place), child);
  }
  while (place) advance().remove();
}

/** Writes the times of a page in the viewer's zone. */
function localise(page) {
  const language = document.documentElement.lang;
  const format = new Intl.DateTimeFormat(language, { dateStyle: "medium", timeStyle: "long", hourCycle: "h23" });
  for (const time of page.querySelectorAll("time[datetime]")) {
    time[time.title ? "title" : "textContent"] = format.format(new Date(time.dateTime));
  }
}

/** Shows the page as it is now, and tells screen readers about new events and troubles. */
async function refresh() {
  const answer = await fetch(location.href, { signal: AbortSignal.timeout(PATIENCE_MS) });
  if (answer.status === 401) location.assign(location.pathname + location.search);
  const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
  localise(fresh);
  if (byId("live").ariaPressed !== "true") return;
  update(byId("always"), fresh.getElementById("always") ?? byId("always"));
  const reason = fresh.getElementById("missing")?.textContent;
  // The last known state is worth more than an error, unless the page has only an error anyway.
  if (!answer.ok && !(reason && byId("missing"))) throw new Error(reason ?? `HTTP ${answer.status}`);
  if (answer.ok && byId("missing")) location.assign(location.pathname + location.search);

  const newsOf = (page) => [...page.querySelectorAll("[data-news]")].map((item) => item.textContent);
  const known = newsOf(document);
  const news = newsOf(fresh).filter((text) => !known.includes(text));
  if (news.length > 0) byId("news").textContent = news.join(". ");
  document.title = fresh.title;
  update(byId("content"), fresh.getElementById("content"));
}

async function stayLive(button) {
  button.hidden = false;
  button.addEventListener("click", () => (button.ariaPressed = button.ariaPressed !== "true"));
  const stale = byId("stale");
  let updated = new Date();
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
    if (!isLive()) continue;
    try {
      await refresh();
      updated = new Date();
      stale.hidden = true;
    } catch (error) {
      if (!stale.hidden) continue;
      stale.querySelector("time").textContent = updated.toLocaleString(document.documentElement.lang);
      stale.querySelector("span").textContent = `(${error.message})`;
      stale.hidden = false;
    }
  }
}

/** Lists the changes of keys. A hidden tab gives up its connection: browsers have only six for each host. */
function watchKeys(list) {
  let { prefix, from } = list.dataset;
  let source;
  const add = (className, textContent) => {
    list.prepend(Object.assign(document.createElement("li"), { className, textContent }));
    list.children[KEPT_CHANGES]?.remove();
  };
  const show = ({ type, data }) => {
    const { key, value, revision } = JSON.parse(data);
    const ending = value === undefined ? "" : ` = ${value.slice(0, 120)}`;
    add(type === "put" ? "good" : "bad", `${revision} ${list.dataset[type]} ${key}${ending}`);
    from = revision;
  };
  const connect = () => {
    source?.close();
    if (!isLive()) return;
    source = new EventSource(`/ui/kv/watch?${new URLSearchParams({ prefix, from })}`);
    source.addEventListener("put", show);
    source.addEventListener("delete", show);
    source.addEventListener("error", () => {
      if (source.readyState === EventSource.CLOSED) add("warn", list.dataset.ended);
    });
  };
  document.addEventListener("visibilitychange", connect);
  byId("live").addEventListener("click", connect);
  connect();
}

function offerInstall(form) {
  const { files: chosen, plugin: name } = form.elements;
  const [zone, button, output] = [".drop", "button", "output"].map((part) => form.querySelector(part));
  const component = () => [...chosen.files].find((file) => file.name.endsWith(".wasm")) ?? chosen.files[0];
  const suggestName = () => (name.value = component()?.name.replace(/\.wasm$/, "") ?? "");

  async function upload() {
    const headers = { "content-type": "application/wasm" };
    const signature = [...chosen.files].find((file) => file !== component());
    if (signature) {
      headers["portolan-signature"] = btoa(String.fromCharCode(...new Uint8Array(await signature.arrayBuffer())));
    }
    const query = new URLSearchParams({ name: name.value });
    const answer = await fetch(`/ui/plugins/install?${query}`, { method: "POST", headers, body: component() });
    if (!answer.ok) throw new Error((await answer.json()).error.message);
    location.assign(`/ui/plugins/plugin?${query}&done=1`);
  }

  button.disabled = false;
  chosen.addEventListener("change", suggestName);
  document.addEventListener("dragover", (event) => {
    event.preventDefault();
    zone.classList.add("over");
  });
  document.addEventListener("dragleave", () => zone.classList.remove("over"));
  document.addEventListener("drop", (event) => {
    event.preventDefault();
    zone.classList.remove("over");
    chosen.files = event.dataTransfer.files;
    suggestName();
    button.focus();
  });
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    button.disabled = true;
    Object.assign(output, { className: "", value: form.dataset.busy });
    await upload().catch((error) => Object.assign(output, { className: "danger", value: error.message }));
    button.disabled = false;
  });
}

/** A double click sends a form once. */
function sendOnce(event) {
  const form = event.target;
  if (form.method !== "post") return;
  if (form.ariaBusy) event.preventDefault();
  form.ariaBusy = "true";
  setTimeout(() => form.removeAttribute("aria-busy"), PATIENCE_MS);
}

/** The key / leads to the search, unless it is typed into a field. */
function focusSearch(event) {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.closest("input, textarea, select")) return;
  event.preventDefault();
  byId("find").focus();
}

localise(document);
for (const field of document.querySelectorAll("[data-own-zone] input")) {
  field.value = Intl.DateTimeFormat().resolvedOptions().timeZone;
}
document.addEventListener("submit", sendOnce);
if (byId("find")) document.addEventListener("keydown", focusSearch);
if (byId("done")) history.replaceState(null, "", location.href.replace(/[?&]done=1$/, ""));
if (byId("live")) stayLive(byId("live"));
if (byId("watch")) watchKeys(byId("watch"));
if (byId("install")) offerInstall(byId("install"));
