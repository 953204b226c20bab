// Finds keys by a part of their name. Each request takes a bounded time, and the user decides whether to go on.

import { button, count, h } from "./dom.js";
import { Name, fromBase64, request } from "./api.js";
import { heading } from "./key.js";

/** A search among roots, as readableRoots returns them. */
export class Search {
  searched = 0;
  left = 0; // keys of the current root that were not searched
  #text;
  #roots;
  #after = "";

  constructor(roots, text) {
    this.#roots = [...roots];
    this.#text = text;
  }

  get done() { return !this.#roots.length; }

  /** Returns the next names that were found, which may be none. */
  async next(signal) {
    const names = [];
    while (!this.done) {
      const { name, isKey } = this.#roots[0];
      if (isKey) {
        this.searched++;
        if (name.text.toLowerCase().includes(this.#text.text.toLowerCase())) names.push(name);
      } else {
        const found = await (await request(`/ui/api/search?prefix=${name.path}&text=${this.#text.path}&after=${this.#after}`, { signal })).json();
        names.push(...found.keys.map((key) => Name.fromBytes(fromBase64(key))));
        this.searched += found.searched;
        this.left = found.left;
        this.#after = found.left ? Name.fromBytes(fromBase64(found.last)).path : "";
        if (found.left) break;
      }
      this.#roots.shift();
    }
    return names;
  }
}

export class SearchPane {
  #stopped = new AbortController();

  constructor(roots, text) {
    const search = new Search(roots, text);
    const list = h("ul", { class: "plain mono found" });
    const state = h("p", { class: "muted", role: "status" }, "Searching …");
    const next = async () => {
      const names = await search.next(this.#stopped.signal);
      list.append(...names.map((name) => h("li", {}, h("a", { href: `#/keys/${name.route}` }, name.text))));
      state.textContent = `${count(list.childElementCount)} found ${search.done ? `among all ${count(search.searched)} keys.`
        : `among the first ${count(search.searched)} keys; at least ${count(search.left)} are not searched yet.`}`;
      more.hidden = search.done;
    };
    const more = button("Search further", next, { hidden: true });
    this.element = h("article", {}, heading(`Keys that contain “${text.text}”`), list, state, h("div", { class: "actions" }, more));
    next().catch((err) => state.replaceChildren(h("span", { class: "problem" }, err.message)));
  }

  close() { this.#stopped.abort(); }
}
