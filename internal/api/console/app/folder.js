// A folder: its folders, and its keys with the beginning of their values.

import { button, bytes, count, h, table } from "./dom.js";
import { Name, readKey, readLevel } from "./api.js";
import { heading } from "./key.js";
import { decodeObjects } from "./kubernetes.js";
import { previewOf, sizeOf } from "./value.js";

const pageSize = 50; // keys whose values are read at once

export class FolderPane {
  #prefix;
  #next = `?children&limit=${pageSize}`;
  #closed = false;
  #rows = h("tbody", {});
  #more = button("More", () => this.#readPage(), { hidden: true });
  #body = h("div", { class: "body" }, h("p", { class: "muted" }, "Reading …"));

  constructor(prefix) {
    this.#prefix = prefix;
    this.element = h("article", {}, heading(prefix.text), this.#body);
    this.#readPage().then(() => this.#body.replaceChildren(this.#rows.childElementCount
      ? table("Keys of the folder", ["Key", "Value", ["Size", "right"]], this.#rows, "folder stacked") : h("p", { class: "empty" }, "No key begins with this."),
    h("div", { class: "actions" }, this.#more, button("New key here", () => { location.hash = `#/new/${prefix.route}`; }))),
    (err) => this.#body.replaceChildren(h("p", { class: "problem", role: "alert" }, err.message)));
  }

  close() { this.#closed = true; }

  async #readPage() {
    const page = await readLevel(this.#prefix, this.#next);
    if (this.#closed) return;
    const entries = await Promise.all(page.children.map((child) => (child.count ? child : readKey(Name.fromEntry(child)).catch((err) => {
      if (err.status !== 404) throw err; // it was deleted meanwhile
    }))));
    await decodeObjects(entries);
    this.#rows.append(...entries.filter(Boolean).map((entry) => this.#row(entry)));
    this.#next = page.next;
    this.#more.hidden = !page.next;
  }

  #row(entry) {
    const name = Name.fromEntry(entry, entry.count ? "prefix" : "key");
    const label = name.text.startsWith(this.#prefix.text) ? name.text.slice(this.#prefix.text.length) || "(empty name)" : name.text;
    return h("tr", {}, h("td", { class: "mono key" }, h("a", { href: entry.count ? `#/folder/${name.route}` : `#/keys/${name.route}` }, label)),
      entry.count ? h("td", { class: "muted value" }, `${count(entry.count)} ${entry.count === 1 ? "key" : "keys"}`) : h("td", { class: "mono value" }, previewOf(entry)),
      h("td", { class: "right muted" }, !entry.count && bytes(sizeOf(entry))));
  }
}
