// Elements are built here, and text is always inserted as text: the server's policy forbids to parse HTML.

const svgSpace = "http://www.w3.org/2000/svg";

/** Returns a new element. Properties that begin with "on" are listeners, all others attributes; false omits one. */
export function h(tag, properties = {}, ...children) {
  return fill(document.createElement(tag), properties, children);
}

/** Returns a new element of SVG. */
export function svg(tag, properties = {}, ...children) {
  return fill(document.createElementNS(svgSpace, tag), properties, children);
}

function fill(element, properties, children) {
  for (const [name, value] of Object.entries(properties)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== false && value != null) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter((c) => c != null && c !== false));
  return element;
}

/**
 * Returns a table that scrolls where there is no room. A column is a name, or a name and the class of its cells. In a table
 * of the class "stacked", a phone shows each row's cell of the class "key" on a line of its own.
 */
export function table(label, columns, body, classes = "") {
  const head = columns.map((column) => [column].flat()).map(([name, kind]) => h(name ? "th" : "td", { scope: name ? "col" : false, class: kind }, name));
  return h("div", { class: `table ${classes}`, tabindex: "0", role: "region", "aria-label": label }, h("table", {}, h("thead", {}, h("tr", {}, head)), body));
}

/** Returns a button that shows the error of its action beside it, and ignores clicks while the action runs. */
export function button(label, action, properties = {}) {
  const element = h("button", { type: "button", ...properties }, label);
  element.addEventListener("click", async () => {
    if (element.getAttribute("aria-busy")) return;
    element.setAttribute("aria-busy", "true");
    try {
      await action();
    } catch (err) {
      notify(err.message, "error");
    } finally {
      element.removeAttribute("aria-busy");
    }
  });
  return element;
}

const announcements = h("div", { class: "notices", role: "status", "aria-live": "polite" });

/** Shows a short message, which screen readers read. Errors stay until they are dismissed. */
export function notify(text, kind = "") {
  if (!announcements.isConnected) document.body.append(announcements);
  const notice = h("div", { class: `notice ${kind}` }, h("span", {}, text),
    h("button", { type: "button", class: "quiet", "aria-label": "Dismiss", onclick: () => notice.remove() }, "×"));
  announcements.replaceChildren(notice);
  if (kind !== "error") setTimeout(() => notice.remove(), 4000);
}

/** Opens a dialog with a form. It returns true if the form was submitted, and false if the dialog was closed. */
export function ask(title, content, submitLabel, kind = "primary") {
  return new Promise((resolve) => {
    let submitted = false;
    const form = h("form", { method: "dialog", onsubmit: (e) => { e.preventDefault(); submitted = true; dialog.close(); } },
      h("h2", { id: "dialog-title" }, title), content,
      h("footer", {}, h("button", { type: "button", onclick: () => dialog.close() }, "Cancel"),
        h("button", { type: "submit", class: kind }, submitLabel)));
    const dialog = h("dialog", { "aria-labelledby": "dialog-title", onclose: () => { dialog.remove(); resolve(submitted); } }, form);
    document.body.append(dialog);
    dialog.showModal();
  });
}

/** Formats a time as text that is short and says how long ago it was; the title has all of it. */
export function timeElement(text) {
  const time = new Date(text);
  const age = (Date.now() - time) / 1000;
  const [step, unit] = [[60, "second"], [3600, "minute"], [86400, "hour"], [604800, "day"]].find(([limit]) => age < limit) ?? [];
  const size = { second: 1, minute: 60, hour: 3600, day: 86400 }[unit];
  const ago = new Intl.RelativeTimeFormat("en", { numeric: "auto" });
  return h("time", { datetime: text, title: time.toLocaleString() }, step ? ago.format(-Math.round(Math.max(0, age) / size), unit) : time.toLocaleDateString());
}

const units = ["B", "KiB", "MiB", "GiB", "TiB"];

/** Formats a number of bytes, as the commands do, as in 1.5 MiB. */
export function bytes(n) {
  let unit = 0;
  for (; n >= 999.5 && unit < units.length - 1; unit++) n /= 1024;
  return `${unit && n < 99.5 ? n.toFixed(1) : Math.round(n)} ${units[unit]}`;
}

/** Formats a whole number with separators, as in 1,234,567. */
export const count = (n) => Number(n).toLocaleString("en-US");

/** Formats a duration in seconds with its two largest units, as in 2 h 5 min. */
export function seconds(total) {
  const parts = [["d", 86400], ["h", 3600], ["min", 60], ["s", 1]];
  const first = parts.findIndex(([, size]) => total >= size);
  if (first < 0) return total > 0 ? `${Math.round(total * 1000)} ms` : "0 s";
  return parts.slice(first, first + 2).map(([unit, size]) => {
    const n = Math.floor(total / size);
    total -= n * size;
    return n ? `${n} ${unit}` : "";
  }).filter(Boolean).join(" ");
}
