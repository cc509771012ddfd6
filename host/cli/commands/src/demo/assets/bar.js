// The demo's bar above each page of the console: buttons for the sites, and what the clients get.

const REFRESH_MS = 400;
const CHINESE = {
  Demo: "演示",
  Kill: "终止",
  Start: "启动",
  "What happened": "经过",
  Incidents: "事故",
  Availability: "可用性",
  "Evacuate…": "撤离…",
  running: "运行中",
  killed: "已终止",
  failing: "失败",
  Writes: "写入",
  "Clients get": "客户端访问",
  "Failed requests": "失败的请求",
  "Lost writes": "丢失的写入",
  "The demo has ended.": "演示已结束。",
};

const t = (text) => (document.documentElement.lang.startsWith("zh") ? CHINESE[text] : text);

function element(tag, properties, ...children) {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children);
  return made;
}

const badge = (isGood, text) => element("span", { className: `badge ${isGood ? "good" : "bad"}` }, text);
const row = (...children) => element("div", { className: "actions" }, ...children);
const cell = (title, content) => element("div", {}, element("small", {}, title), content);

/** Each of these adds a cell to the bar, and returns the function that updates it. */
function addSite(bar, { name }, index) {
  const condition = element("span", {});
  const button = element("button", { type: "button" });
  const link = element("a", { className: "button", href: `/ui/sites/site?name=${name}` }, t("Evacuate…"));
  button.addEventListener("click", ({ detail }) => {
    // The second half of a double click would undo the first.
    if (detail < 2) fetch(`/demo/${button.value}/${name}`, { method: "POST" });
  });
  bar.append(element("div", {}, row(element("b", {}, name), condition), row(button, link)));
  return (state) => {
    const isRunning = state.sites[index].is_running;
    const value = isRunning ? "kill" : "start";
    button.disabled = state.is_playing;
    if (button.value === value) return;
    condition.replaceChildren(badge(isRunning, t(isRunning ? "running" : "killed")));
    const textContent = `${t(isRunning ? "Kill" : "Start")} ${name}`;
    Object.assign(button, { value, textContent, className: isRunning ? "danger" : "primary" });
  };
}

function addRoutes(bar) {
  const list = row();
  bar.append(cell(t("Clients get"), list));
  const show = ({ line, site }) => badge(site, `${line ?? t("Writes")} → ${site ?? t("failing")}`);
  return ({ routes }) => list.replaceChildren(...routes.map(show));
}

function addHistory(bar) {
  const link = (href, text) => element("a", { className: "button", href }, t(text));
  bar.append(cell(t("What happened"), row(link("/ui/incidents", "Incidents"), link("/ui/availability", "Availability"))));
  return () => {};
}

function addCount(bar, title, bad, all) {
  const figure = element("div", { className: "muted" });
  bar.append(cell(t(title), figure));
  return ({ counts }) =>
    figure.replaceChildren(element("strong", { className: counts[bad] ? "bad" : "good" }, counts[bad]), ` / ${counts[all]}`);
}

function fill(bar, state) {
  bar.replaceChildren();
  return [
    ...state.sites.map((site, index) => addSite(bar, site, index)),
    addRoutes(bar),
    addHistory(bar),
    addCount(bar, "Failed requests", "failed", "requests"),
    ...(state.counts.writes === null ? [] : [addCount(bar, "Lost writes", "lost", "writes")]),
  ];
}

async function stayLive(bar) {
  let updates;
  for (;;) {
    try {
      const state = await (await fetch("/demo/state", { cache: "no-store" })).json();
      updates ??= fill(bar, state);
      for (const update of updates) update(state);
    } catch {
      updates = undefined;
      bar.replaceChildren(t("The demo has ended."));
    }
    await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
  }
}

const bar = element("section", { id: "demo", className: "card", ariaLabel: t("Demo") });
document.getElementById("main").prepend(bar);
stayLive(bar);
