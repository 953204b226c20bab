// Changes as they happen, of all keys with a prefix.

import { count, h, table } from "./dom.js";
import { Name, watch } from "./api.js";
import { homePrefix, readableRoots } from "./roots.js";
import { previewOf } from "./value.js";

const maxShown = 200;
const drawInterval = 200; // milliseconds; thousands of changes per second must not keep the page busy

/** Returns the controls that live and past changes share, beside those of the view. */
export function changesToolbar(view, ...controls) {
  const field = h("input", { type: "search", placeholder: "All keys", "aria-label": "Keys that begin with", spellcheck: "false", autocomplete: "off", "data-key": "/" });
  const go = (to) => { location.hash = `#/${to}/${Name.fromText(field.value).route}`; };
  const tab = (to, label) => h("button", { type: "button", "aria-pressed": String(to === view), onclick: () => go(to) }, label);
  return {
    setPrefix(name) { field.value = name.text; },
    element: h("div", { class: "toolbar flush" }, h("div", { class: "segments", role: "group", "aria-label": "Time" }, tab("live", "Live"), tab("past", "Past")),
      h("form", { class: "search", onsubmit: (e) => { e.preventDefault(); go(view); } }, field), controls),
  };
}

export async function liveView(signal) {
  const home = homePrefix(await readableRoots());
  const state = h("span", { class: "muted", role: "status" });
  const rows = h("tbody", { class: "live" });
  const pause = h("button", { type: "button", "aria-pressed": "false", "data-key": "p", title: "Pause (p)", onclick: () => setPaused(pause.getAttribute("aria-pressed") !== "true") }, "Pause");
  const toolbar = changesToolbar("live", pause, state);
  const element = h("div", { class: "page" }, h("h1", { class: "unseen" }, "Live changes"), toolbar.element,
    table("Changes", ["Time", "Revision", "Change", "Key", "Value"], rows, "stacked"));

  let recent = []; // the newest first
  let total = 0, paused = false, connection = "", drawn = 0, started = Date.now();
  let running = new AbortController();

  const draw = () => {
    drawn = 0;
    state.textContent = connection !== "live" ? connection : total ? `${count(total)} ${total === 1 ? "change" : "changes"}, ${count(Math.round(total * 1000 / Math.max(1000, Date.now() - started)))} per second` : "Waiting for changes …";
    if (!paused) {
      rows.replaceChildren(...recent.map(({ time, type, revision, entry }) => h("tr", {}, h("td", { class: "muted" }, time), h("td", {}, count(revision)),
        h("td", { class: type }, type), h("td", { class: "mono key" }, h("a", { href: `#/keys/${Name.fromEntry(entry).route}` }, Name.fromEntry(entry).text)),
        h("td", { class: "mono preview" }, type === "put" ? previewOf(entry) : ""))));
    }
  };
  const drawSoon = () => { drawn ||= setTimeout(draw, drawInterval); };
  const setPaused = (value) => {
    paused = value;
    pause.setAttribute("aria-pressed", String(paused));
    pause.textContent = paused ? "Continue" : "Pause";
    drawSoon();
  };
  signal.addEventListener("abort", () => { running.abort(); clearTimeout(drawn); });

  return {
    title: "Changes", element,
    open(_, path) {
      const prefix = path ? Name.fromPath(path) : home;
      toolbar.setPrefix(prefix);
      running.abort();
      running = new AbortController();
      recent = [];
      total = 0;
      started = Date.now();
      connection = "Connecting …";
      draw();
      watch(`${prefix.url}?prefix&watch`, running.signal, (events) => {
        total += events.length;
        const time = new Date().toLocaleTimeString();
        if (!paused) recent = [...events.slice(-maxShown).reverse().map((e) => ({ ...e, time })), ...recent].slice(0, maxShown);
        drawSoon();
      }, (report) => { connection = report; drawSoon(); });
    },
  };
}
