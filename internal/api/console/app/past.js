// What has changed since a time: for each key the difference, when and by whom it was last written, and an undo.

import { button, count, h, notify } from "./dom.js";
import { Name, request } from "./api.js";
import { diffElement } from "./diff.js";
import { originOf, textOf, undoRevision } from "./history.js";
import { decodeObjects } from "./kubernetes.js";
import { changesToolbar } from "./live.js";
import { homePrefix, readableRoots } from "./roots.js";

const periods = { "10 minutes": 600, hour: 3600, day: 86400, week: 604800 };
const pageSize = 200; // changed keys that are read at once
const firstWindow = 64; // revisions in which a change is looked for

const readChanges = async (prefix, query) => (await request(`${prefix.url}?prefix${query}`)).json();

/** Returns the time of a write at or soon after a revision, in milliseconds, or undefined if none is known. */
async function timeAt(prefix, revision, newest) {
  for (let window = firstWindow; ; window *= 8) {
    const to = Math.min(revision + window, newest);
    const { changes } = await readChanges(prefix, `&keys&limit=1&from=${revision}&to=${to}`);
    if (changes[0]?.after?.time) return Date.parse(changes[0].after.time);
    if (to === newest) return undefined;
  }
}

/** Returns a revision shortly before the first one that was written after a time. */
async function revisionAt(prefix, time) {
  let newest = (await (await request(`${prefix.url}?prefix&keys&limit=1`)).json()).revision;
  let low = 1, high = newest;
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    const at = await timeAt(prefix, middle, newest).catch((err) => {
      if (err.status === 410) return 0; // older than everything that is kept
      throw err;
    });
    if (at === undefined || at >= time) high = middle;
    else low = middle;
  }
  return low;
}

export async function pastView() {
  const home = homePrefix(await readableRoots());
  const list = h("ol", { class: "versions" });
  const summary = h("p", { class: "muted", role: "status" });
  const more = button("More", () => showPage());
  const period = h("select", { "aria-label": "Since", onchange: () => show() }, Object.keys(periods).map((name) => h("option", { value: name }, `Last ${name}`)));
  period.value = "hour";
  let prefix, time, next, shown, runs = 0;

  const showPage = async (run = runs) => {
    const page = await readChanges(prefix, next);
    if (run !== runs) return; // the user wants to see something else by now
    next = page.next?.replace("?prefix", "");
    const changes = page.changes.filter(({ after }) => !after?.time || Date.parse(after.time) >= time);
    shown += changes.length;
    // The page is in the order of keys. What somebody looks for is usually among the newest.
    changes.sort((a, b) => (b.after?.mod_revision ?? 0) - (a.after?.mod_revision ?? 0));
    list.append(...changes.map((change) => changeElement(change, show)));
    summary.textContent = shown ? `${count(shown)}${next ? " or more" : ""} ${shown === 1 && !next ? "key differs" : "keys differ"} from then` : "Nothing differs from then.";
    if (page.unknown) summary.textContent += `. The history below ${page.unknown.map((one) => Name.fromEntry(one).text).join(", ")} was not kept.`;
    more.hidden = !next;
  };
  const show = async () => {
    const run = ++runs;
    list.replaceChildren();
    shown = 0;
    more.hidden = true;
    summary.textContent = "Reading …";
    time = Date.now() - periods[period.value] * 1000;
    try {
      // Among all keys, there is a write near every revision. Users without permission for all have to look for theirs.
      const from = await revisionAt(Name.fromText(""), time).catch((err) => {
        if (err.status !== 403) throw err;
        return revisionAt(prefix, time);
      });
      if (run !== runs) return;
      next = `&from=${from}&limit=${pageSize}`;
      await showPage(run);
    } catch (err) {
      if (run === runs) summary.textContent = err.message;
    }
  };
  const toolbar = changesToolbar("past", period);
  return {
    title: "Changes", element: h("div", { class: "page" }, h("h1", { class: "unseen" }, "Past changes"), toolbar.element, summary, list, more),
    open(_, path) {
      prefix = path ? Name.fromPath(path) : home;
      toolbar.setPrefix(prefix);
      return show();
    },
  };
}

function changeElement({ before, after, ...key }, changed) {
  const name = Name.fromEntry(key);
  const isDeleted = !after || after.deleted;
  const existed = before && !before.deleted;
  const what = after?.expired ? "expired" : isDeleted ? "deleted" : existed ? "changed" : "created";
  const content = h("div", {});
  const open = async () => {
    await decodeObjects([before, after]).catch((err) => notify(`Objects are shown as bytes. ${err.message}`, "error"));
    if (content.childElementCount) return;
    content.append(diffElement(textOf(before), textOf(after)), h("div", { class: "actions" },
      after && button("Undo the last change", () => undoRevision(after.mod_revision, name, changed)),
      h("a", { class: "button", href: `#/keys/${name.route}` }, "Open the key")));
  };
  return h("li", {}, h("details", { ontoggle: open }, h("summary", {}, h("span", { class: `change ${isDeleted ? "delete" : "put"}` }, what),
    h("span", { class: "mono" }, name.text), after && originOf(after)), content));
}
