// What causes the load of the cluster: prefixes of keys, clients and watchers.

import { bytes, count, h, table } from "./dom.js";
import { request } from "./api.js";

const maxRows = 10; // in each table

const perSecond = (n = 0) => (n === 0 ? "" : n < 10 ? n.toFixed(1) : count(Math.round(n)));
const columns = [["Reads/s", "right"], ["Writes/s", "right"], ["Read/s", "right"], ["Written/s", "right"], ["Events/s", "right"], ["Watchers", "right"]];
const figure = (label, text, kind = "") => h("td", { class: `right ${kind}`, "data-label": label }, text || false);
const loadCells = ({ load = {}, watchers }) => [perSecond(load.reads), perSecond(load.writes), load.read_bytes ? bytes(load.read_bytes) : "",
  load.written_bytes ? bytes(load.written_bytes) : "", perSecond(load.events), watchers || ""].map((text, i) => figure(columns[i][0], text));
const clientName = ({ user, address = "unknown address" }) => (user ? `${user} at ${address}` : address);
const watched = ({ key = "", range_end: end = "" }) => (!end ? key : end === "\0" ? `from ${key.replace("\0", "") || "the first key"} on` : `${key}*`);

/** The order of the rows: roughly the operations per second, with bytes and history as a few more. */
const cost = ({ load = {}, history_bytes: history = 0 }) =>
  (load.calls ?? 0) + (load.reads ?? 0) + (load.writes ?? 0) + (load.events ?? 0) + ((load.read_bytes ?? 0) + (load.written_bytes ?? 0) + history / 256) / 4096;

/** Adds up the rows of all members that have the same name, and returns the most expensive ones. */
function total(rows, nameOf) {
  const sums = new Map();
  for (const row of rows) {
    const sum = sums.get(nameOf(row)) ?? { ...row, load: {}, watchers: 0 };
    sums.set(nameOf(row), sum);
    for (const [name, value] of Object.entries(row.load ?? {})) sum.load[name] = (sum.load[name] ?? 0) + value;
    sum.watchers += row.watchers ?? 0;
    sum.history_bytes = Math.max(sum.history_bytes ?? 0, row.history_bytes ?? 0); // all members have the same history
  }
  return [...sums.values()].sort((a, b) => cost(b) - cost(a)).slice(0, maxRows);
}

/** Returns the tables, and a function that reads them again. It shows nothing to users who may not see it. */
export function topTables() {
  const [prefixes, clients, watchers] = [1, 2, 3].map(() => h("tbody", {}));
  const title = h("h2", {});
  const depth = h("select", { "aria-label": "Depth of the prefixes" }, [1, 2, 3, 4].map((n) => h("option", { value: n, selected: n === 2 }, n === 1 ? "1 slash" : `${n} slashes`)));
  const missing = h("p", { class: "problem" });
  const element = h("section", { class: "top-load", hidden: true }, h("div", { class: "toolbar flush" }, title, h("span", { class: "space" }), depth), missing,
    table("Load by keys", ["Keys below", ...columns, ["History", "right"]], prefixes, "stacked"), table("Load by clients", ["Client", ...columns], clients, "stacked"),
    table("Watchers", ["Watcher", "Client", "Member", ["Events/s", "right"], ["Revisions behind", "right"]], watchers, "stacked"));
  const update = async () => {
    let members;
    try {
      members = await (await request(`/ui/api/load?depth=${depth.value}`)).json();
    } catch (err) {
      if (err.status !== 403) throw err;
      return;
    }
    const silent = members.filter((m) => m.error);
    const all = (list) => members.flatMap((m) => (m.top?.[list] ?? []).map((row) => ({ ...row, member: m.name })));
    const weight = ({ events = 0, lag = 0 }) => events + lag;
    title.textContent = silent.length ? `Load of ${members.length - silent.length} of ${members.length} members` : "Load of the cluster";
    missing.textContent = silent.map((m) => `Without ${m.name}: ${m.error}.`).join(" ");
    prefixes.replaceChildren(...total(all("prefixes"), (one) => one.prefix).map((one) => h("tr", {}, h("td", { class: "mono key" }, one.prefix || "(no slash)"), loadCells(one),
      figure("History", one.history_bytes ? bytes(one.history_bytes) : false))));
    clients.replaceChildren(...total(all("clients"), clientName).map((one) => h("tr", {}, h("td", { class: "key" }, clientName(one)), loadCells(one))));
    watchers.replaceChildren(...all("watchers").sort((a, b) => weight(b) - weight(a)).slice(0, maxRows).map((one) => h("tr", {},
      h("td", { class: "mono key" }, watched(one)), h("td", {}, clientName(one)), h("td", {}, one.member),
      figure("Events/s", perSecond(one.events)), figure("Revisions behind", one.lag && count(one.lag), "problem"))));
    element.hidden = false;
  };
  depth.addEventListener("change", update);
  return { element, update };
}
