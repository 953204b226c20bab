// Leases with their remaining time and their keys.

import { ask, button, count, h, notify, seconds, table } from "./dom.js";
import { Name, call, fromBase64, request } from "./api.js";
import { readableRoots } from "./roots.js";

const pageSize = 50; // leases whose details are read at once
const maxKeys = 5; // of a lease in the list
const maxOwnKeys = 5000; // of each prefix, among which a user who may not list all leases finds some

const hex = (id) => BigInt.asUintN(64, BigInt(id)).toString(16).padStart(16, "0");
const decimal = (id) => BigInt.asIntN(64, BigInt(`0x${id}`)).toString();

/** Returns the leases of the keys that the user may read, each with those keys, and whether all keys were looked at. */
async function ownLeases() {
  const keys = new Map();
  let complete = true;
  for (const { name } of (await readableRoots()).filter((root) => !root.isKey)) {
    const page = await (await request(`${name.url}?prefix&limit=${maxOwnKeys}`)).json(); // a list of keys alone lacks the leases
    complete &&= !page.next;
    for (const entry of page.kvs.filter((one) => one.lease)) {
      if (!keys.has(decimal(entry.lease))) keys.set(decimal(entry.lease), []);
      keys.get(decimal(entry.lease)).push(Name.fromEntry(entry));
    }
  }
  return { keys, complete };
}

export async function leasesView() {
  const summary = h("span", { class: "muted" });
  const rows = h("tbody", {});
  const more = button("More leases", () => showPage());
  let ids = [], shown = 0, only = "";
  let own; // the result of ownLeases, if the user may not list all

  const revoke = async (id, keys) => {
    const sure = await ask("Revoke this lease?", h("div", {}, h("p", {}, keys.length ? "This deletes its keys:" : "It has no keys."),
      h("ul", { class: "mono plain" }, keys.slice(0, 20).map((key) => h("li", {}, key.text))), keys.length > 20 && h("p", {}, `and ${keys.length - 20} more`)), "Revoke", "danger");
    if (!sure) return;
    await call("lease/revoke", { ID: decimal(id) });
    notify("Revoked");
    await reload();
  };
  const rowOf = (id, details) => {
    const keys = own?.keys.get(id) ?? (details.keys ?? []).map((key) => Name.fromBytes(fromBase64(key)));
    const left = Number(details.TTL ?? 0);
    return h("tr", {}, h("td", { class: "mono" }, hex(id)), h("td", { class: "right", "data-label": "Expires in" }, left > 0 ? seconds(left) : "expired"),
      h("td", { class: "right muted", "data-label": "of" }, seconds(Number(details.grantedTTL ?? 0))),
      h("td", { class: "mono key" }, keys.slice(0, only ? undefined : maxKeys).map((key) => h("div", {}, h("a", { href: `#/keys/${key.route}` }, key.text))),
        !only && keys.length > maxKeys && h("a", { href: `#/leases/${hex(id)}` }, `${count(keys.length - maxKeys)} more`), !keys.length && h("span", { class: "muted" }, "no keys")),
      h("td", { class: "right" }, button("Revoke", () => revoke(hex(id), keys), { class: "danger" })));
  };
  const showPage = async () => {
    const page = ids.slice(shown, shown + pageSize);
    shown += page.length;
    const details = await Promise.all(page.map((ID) => call("lease/timetolive", { ID, keys: !own })));
    rows.append(...page.map((id, i) => rowOf(id, details[i])));
    more.hidden = shown >= ids.length;
  };
  const reload = async () => {
    own = undefined;
    try {
      ids = only ? [decimal(only)] : ((await call("lease/leases")).leases ?? []).map((lease) => lease.ID);
    } catch (err) {
      if (err.status !== 403) throw err;
      own = await ownLeases();
      ids = [...own.keys.keys()];
    }
    shown = 0;
    rows.replaceChildren();
    summary.textContent = only ? "" : ids.length === 1 ? "1 lease" : `${count(ids.length)} leases`;
    if (own) summary.textContent += own.complete ? " in your folders" : " among the first keys of your folders";
    await showPage();
  };
  return {
    title: "Leases",
    element: h("div", { class: "page" }, h("h1", { class: "unseen" }, "Leases"), h("div", { class: "toolbar flush" }, h("a", { href: "#/leases/" }, "All leases"), summary, h("span", { class: "space" }),
      button("↻", reload, { class: "icon", "aria-label": "Read again", "data-key": "r", title: "Read again (r)" })),
    table("Leases", ["Lease", ["Expires in", "right"], ["Granted for", "right"], "Keys", ""], rows, "stacked"), more),
    open(_, id) {
      only = /^[0-9a-f]{1,16}$/.test(id) ? id : "";
      return reload();
    },
  };
}
