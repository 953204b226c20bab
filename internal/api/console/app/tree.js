// A tree of keys. Levels are read when they are opened, a page at a time, and only the rows in view are elements.

import { h, count } from "./dom.js";
import { Name, readLevel } from "./api.js";

const spareRows = 8; // rendered above and below the view

/**
 * Row is a visible line: kind is "directory", "key", "more" (the next page, read when it comes into view), "gap" (pages that
 * were skipped, read when the user opens it) or "problem". level is 1 for the top.
 */
function rowOf(entry, parent) {
  const directory = "prefix" in entry || "prefix_base64" in entry;
  const name = Name.fromEntry(entry, directory ? "prefix" : "key");
  return {
    kind: directory ? "directory" : "key", name, parent, level: parent.level + 1, count: entry.count, open: false,
    label: name.text.startsWith(parent.name.text) ? name.text.slice(parent.name.text.length) || "(empty name)" : name.text,
  };
}

export class Tree {
  #rows = [];
  #active = 0; // index of the row with the focus
  #selected = ""; // path of the selected key
  #typed = { text: "", at: 0 };
  #choose;
  #roots;

  /** roots are the prefixes to show, or keys if isKey is true. choose is called with the name and the kind of a row that the user opens. */
  constructor(roots, choose) {
    this.#choose = choose;
    this.#roots = roots;
    this.canvas = h("div", { class: "canvas", role: "presentation" });
    this.element = h("div", {
      class: "tree", role: "tree", tabindex: "0", "aria-label": "Keys",
      onscroll: () => this.#render(), onkeydown: (e) => this.#press(e), onclick: (e) => this.#click(e),
    }, this.canvas);
    new ResizeObserver(() => this.#render()).observe(this.element);
  }

  /** Reads the top level again, and the directories that were open. */
  async reload() {
    const open = new Set(this.#rows.filter((row) => row.open).map((row) => row.name.path));
    const top = { name: Name.fromText(""), level: 0 };
    const [first, ...others] = this.#roots;
    let rows;
    if (first && !first.isKey && !others.length) rows = await this.#read({ name: first.name, level: 0 }, open);
    else rows = this.#roots.map(({ name, isKey }) => ({ kind: isKey ? "key" : "directory", name, parent: top, level: 1, label: name.text, open: false }));
    this.#rows = rows;
    this.#active = Math.min(this.#active, Math.max(0, rows.length - 1));
    this.#render();
  }

  /** Marks a key as selected. */
  select(name) {
    this.#selected = name?.path ?? "";
    const i = this.#rows.findIndex((row) => row.kind === "key" && row.name.path === this.#selected);
    if (i >= 0) this.#active = i;
    this.#render();
  }

  /** Opens the directories above a key and scrolls to it, also if it is far down in a large directory. */
  async reveal(name) {
    const skipped = new Set(); // levels in which pages were skipped
    for (;;) {
      const i = this.#rows.findLastIndex((row) => (row.kind === "key" && row.name.path === name.path) || (row.kind === "directory" && name.text.startsWith(row.name.text)));
      const row = this.#rows[i];
      if (row) this.#active = i;
      if (row?.kind === "key") break;
      if (row && !row.open) {
        await this.#open(i);
        continue;
      }
      if (row?.name.path === name.path) break;
      const more = this.#rows.findIndex((r, j) => r.kind === "more" && j > i && (row ? r.parent === row : r.level === 1));
      if (more < 0 || skipped.has(this.#rows[more].parent)) break;
      skipped.add(this.#rows[more].parent);
      await this.#skipTo(more, name);
    }
    this.select(name);
    this.#moveTo(this.#active);
  }

  /** Reads the page with a key instead of the next one. */
  async #skipTo(i, name) {
    const more = this.#rows[i];
    const above = more.parent.name.text;
    const [child, ...below] = name.text.slice(above.length).split("/");
    const after = encodeURIComponent(above + (below.length ? child : child.slice(0, -1)));
    const rows = await this.#read(more.parent, undefined, `?children&limit=200&after=${after}`);
    if (this.#rows[i] !== more) return; // it was read meanwhile
    this.#replace(i, 1, [{ ...more, kind: "gap", label: "… more" }, ...rows]);
  }

  /** Reads the first page that was skipped. The gap stays until a page reaches the rows behind it. */
  async #fillGap(gap) {
    const page = await this.#read(gap.parent, undefined, gap.next);
    const i = this.#rows.indexOf(gap);
    if (i < 0) return;
    const behind = page.findIndex((row) => row.name?.path === this.#rows[i + 1]?.name?.path);
    const last = page.at(-1);
    const rest = last.kind === "more" ? [{ ...last, kind: "gap", label: gap.label }] : [];
    this.#replace(i, 1, behind >= 0 ? page.slice(0, behind) : [...page.filter((row) => row.kind !== "more"), ...rest]);
    this.#render();
  }

  /** Reads a page of a level, and those of directories below it that shall be open. */
  async #read(parent, open = new Set(), next) {
    const page = await readLevel(parent.name, next);
    const rows = [];
    for (const entry of page.children) {
      const row = rowOf(entry, parent);
      rows.push(row);
      // A directory that contains nothing but another one has nothing to choose from.
      const only = !next && !page.next && page.children.length === 1;
      if (row.kind === "directory" && (only || open.has(row.name.path))) {
        row.open = true;
        rows.push(...await this.#read(row, open));
      }
    }
    if (page.next) rows.push({ kind: "more", parent, level: parent.level + 1, next: page.next, label: "Loading …" });
    return rows;
  }

  async #open(i) {
    const row = this.#rows[i];
    row.open = true;
    this.#render();
    try {
      this.#replace(this.#rows.indexOf(row) + 1, 0, await this.#read(row));
    } catch (err) {
      this.#replace(this.#rows.indexOf(row) + 1, 0, [{ kind: "problem", parent: row, level: row.level + 1, label: err.message }]);
    }
    this.#render();
  }

  #close(i) {
    const row = this.#rows[i];
    let end = i + 1;
    while (end < this.#rows.length && this.#rows[end].level > row.level) end++;
    row.open = false;
    this.#replace(i + 1, end - i - 1, []);
    this.#render();
  }

  #replace(at, removed, rows) {
    if (this.#active >= at + removed) this.#active += rows.length - removed;
    else if (this.#active >= at) this.#active = at - 1;
    this.#rows = this.#rows.slice(0, at).concat(rows, this.#rows.slice(at + removed));
  }

  async #loadMore(row) {
    if (row.loading) return;
    row.loading = true;
    let rows;
    try {
      rows = await this.#read(row.parent, undefined, row.next);
    } catch (err) {
      rows = [{ kind: "problem", parent: row.parent, level: row.level, label: err.message }];
    }
    const i = this.#rows.indexOf(row);
    if (i >= 0) this.#replace(i, 1, rows);
    this.#render();
  }

  #activate(i) {
    const row = this.#rows[i];
    this.#active = i;
    if (row?.kind === "directory") {
      if (row.open) return this.#close(i);
      this.#choose(row.name, row.kind);
      return this.#open(i);
    }
    if (row?.kind === "gap") return this.#fillGap(row);
    if (row?.kind === "key") this.#choose(row.name, row.kind);
    this.#render();
  }

  #click(e) {
    const element = e.target.closest("[role=treeitem]");
    if (element) this.#activate(Number(element.dataset.index));
  }

  /** The keys of the ARIA pattern for trees. */
  #press(e) {
    if (e.ctrlKey || e.metaKey || e.altKey) return;
    const row = this.#rows[this.#active];
    const page = Math.max(1, Math.floor(this.element.clientHeight / this.#rowHeight()) - 1);
    const moves = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, Home: -Infinity, End: Infinity };
    if (e.key in moves) this.#moveTo(this.#active + moves[e.key]);
    else if (e.key === "Enter" || e.key === " ") this.#activate(this.#active);
    else if (e.key === "ArrowRight" && row?.kind === "directory") row.open ? this.#moveTo(this.#active + 1) : this.#open(this.#active);
    else if (e.key === "ArrowLeft" && row?.open) this.#close(this.#active);
    else if (e.key === "ArrowLeft" && row) this.#moveTo(Math.max(0, this.#rows.indexOf(row.parent)));
    else if (e.key.length === 1 && e.key !== "/") this.#findTyped(e.key);
    else return;
    e.preventDefault();
  }

  /** Moves to the next row whose label begins with what was typed within a second. */
  #findTyped(character) {
    const now = Date.now();
    this.#typed = { text: (now - this.#typed.at < 1000 ? this.#typed.text : "") + character.toLowerCase(), at: now };
    const from = this.#active + (this.#typed.text.length === 1 ? 1 : 0);
    const found = (row) => row.label.toLowerCase().startsWith(this.#typed.text);
    const below = this.#rows.slice(from).findIndex(found);
    const i = below >= 0 ? from + below : this.#rows.findIndex(found);
    if (i >= 0) this.#moveTo(i);
  }

  #moveTo(i) {
    this.#active = Math.max(0, Math.min(i, this.#rows.length - 1));
    this.#scrollToActive();
    this.#render();
  }

  #rowHeight() { return parseFloat(getComputedStyle(this.element).getPropertyValue("--row")) || 26; }

  #scrollToActive() {
    const height = this.#rowHeight();
    const top = this.#active * height;
    if (top < this.element.scrollTop) this.element.scrollTop = top;
    if (top + height > this.element.scrollTop + this.element.clientHeight) this.element.scrollTop = top + height - this.element.clientHeight;
  }

  #render() {
    const height = this.#rowHeight();
    const first = Math.max(0, Math.floor(this.element.scrollTop / height) - spareRows);
    const last = Math.min(this.#rows.length, Math.ceil((this.element.scrollTop + this.element.clientHeight) / height) + spareRows);
    const elements = [];
    for (let i = first; i < last; i++) elements.push(this.#rowElement(i, height));
    // The row with the focus must exist for screen readers, even out of view.
    if (this.#rows.length && (this.#active < first || this.#active >= last)) elements.push(this.#rowElement(this.#active, height));
    this.canvas.style.height = `${this.#rows.length * height}px`;
    this.canvas.replaceChildren(...elements);
    this.element.setAttribute("aria-activedescendant", this.#rows.length ? `row-${this.#active}` : "");
    const more = this.#rows.slice(first, last).find((row) => row.kind === "more");
    if (more) this.#loadMore(more);
  }

  #rowElement(i, height) {
    const row = this.#rows[i];
    const selected = row.kind === "key" && row.name.path === this.#selected;
    const element = h("div", {
      id: `row-${i}`, role: "treeitem", class: `row ${row.kind}${i === this.#active ? " active" : ""}`, "data-index": i, title: row.name?.text,
      "aria-level": row.level, "aria-selected": String(selected), "aria-expanded": row.kind === "directory" && String(row.open),
      "aria-label": row.kind === "directory" && row.count ? `${row.label}, ${count(row.count)} keys` : false,
    }, h("span", { class: "label" }, row.label), row.count && h("span", { class: "count" }, count(row.count)));
    element.style.top = `${i * height}px`;
    element.style.setProperty("--level", row.level);
    return element;
  }
}
