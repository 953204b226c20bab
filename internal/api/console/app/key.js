// One key: its value, which follows changes, the editor, and its history.

import { ask, button, bytes, count, h, notify } from "./dom.js";
import { deleteKey, readKey, unchangedSince, watch, writeKey } from "./api.js";
import { diffElement } from "./diff.js";
import { historyElement } from "./history.js";
import { decodeObjects, objectOf } from "./kubernetes.js";
import { codeElement, formsOf, sizeOf } from "./value.js";

const drawInterval = 250; // milliseconds

/** Returns the path of a key with a link back to the tree, which is shown where there is no room for both. */
export const heading = (text) => h("header", { class: "heading" }, h("a", { class: "back", href: "#/keys/" }, "‹ Keys"), h("h1", {}, text));

export class KeyPane {
  #name;
  #changed; // is called after the key was created or deleted
  #entry; // undefined if the key does not exist
  #form; // the name of the form in which the value is shown
  #stopped = new AbortController();
  #facts = h("dl", { class: "facts" });
  #body = h("div", { class: "body" });
  #tab = "value";
  #shownRevision = 0; // of the value in view; objects may be decoded out of order
  #drawing = 0; // timer that shows the next changes

  /** missing is called if the key does not exist at first. */
  constructor(name, changed, missing) {
    this.#name = name;
    this.#changed = changed;
    this.element = h("article", {}, heading(name.text), this.#facts, this.#body);
    this.#read(missing).catch((err) => this.#body.replaceChildren(h("p", { class: "problem", role: "alert" }, err.message)));
  }

  close() { this.#stopped.abort(); }

  /** Reads the key; undefined if it does not exist. */
  #current() {
    return readKey(this.#name).catch((err) => {
      if (err.status !== 404) throw err;
    });
  }

  async #read(missing) {
    this.#entry = await this.#current();
    if (!this.#entry && !this.#stopped.signal.aborted) await missing();
    this.#render();
    watch(this.#name.url + "?watch", this.#stopped.signal, (events) => this.#follow(events.at(-1)), (state) => {
      if (state === "live") this.#catchUp().catch(() => {}); // the watch goes on, and a problem of it ends it
    });
  }

  /** Reads the key again, because a watch that has just begun does not tell of earlier changes. */
  async #catchUp() {
    const known = this.#entry;
    const entry = await this.#current();
    if (this.#entry === known && entry?.mod_revision !== known?.mod_revision) this.#change(entry);
  }

  #follow({ type, entry }) {
    if (entry.mod_revision > (this.#entry?.mod_revision ?? 0)) this.#change(type === "delete" ? undefined : entry);
  }

  /** Shows a change that another client has made. */
  #change(entry) {
    const created = !this.#entry !== !entry;
    this.#entry = entry;
    if (created) this.#changed();
    if (this.#tab === "edit") {
      notify(`The key was ${entry ? `changed at revision ${entry.mod_revision}` : "deleted"} while you edit it.`);
      return;
    }
    // Some keys change all the time.
    this.#drawing ||= setTimeout(() => {
      this.#drawing = 0;
      if (this.#tab === "edit" || this.#stopped.signal.aborted) return;
      this.#render();
      this.#facts.classList.remove("fresh");
      requestAnimationFrame(() => this.#facts.classList.add("fresh"));
    }, drawInterval);
  }

  #render() {
    const entry = this.#entry;
    if (!entry) {
      this.#facts.replaceChildren();
      this.#body.replaceChildren(h("p", { class: "empty" }, "This key does not exist."), h("div", { class: "actions" },
        button("Create it", () => { location.hash = `#/new/${this.#name.route}`; }), button("History", () => this.#showHistory())));
      return;
    }
    const fact = (name, value, title) => h("div", { title }, h("dt", {}, name), h("dd", {}, value));
    this.#facts.replaceChildren(fact("Revision", count(entry.mod_revision), "The revision of the last change"),
      fact("Created at", count(entry.create_revision), "The revision at which the key was created"),
      fact("Changes", count(entry.version), "The number of writes since the key was created"), fact("Size", bytes(sizeOf(entry))),
      entry.lease ? fact("Lease", h("a", { href: `#/leases/${entry.lease}` }, entry.lease), "The key is deleted when this lease expires") : "");
    if (this.#tab === "history") this.#showHistory();
    else this.#showValue();
  }

  #tabs(...actions) {
    const tab = (id, label, open) => h("button", { type: "button", "aria-pressed": String(this.#tab === id), onclick: open }, label);
    return h("div", { class: "toolbar" }, h("div", { class: "segments", role: "group", "aria-label": "View" },
      tab("value", "Value", () => this.#showValue()), tab("history", "History", () => this.#showHistory())), h("span", { class: "space" }), actions);
  }

  async #showValue() {
    this.#tab = "value";
    if (!this.#entry) return this.#render();
    const entry = this.#entry;
    await decodeObjects([entry]).catch((err) => notify(`The object is shown as bytes. ${err.message}`, "error"));
    if (this.#tab !== "value" || !this.#entry || entry.mod_revision < this.#shownRevision) return;
    this.#shownRevision = entry.mod_revision;
    const forms = formsOf(entry);
    const form = forms.find((f) => f.name === this.#form) ?? forms[0];
    const editable = entry.value_base64 === undefined && !objectOf(entry);
    this.#body.replaceChildren(this.#tabs(
      forms.length > 1 && h("select", { "aria-label": "Form", onchange: (e) => { this.#form = e.target.value; this.#showValue(); } },
        forms.map((f) => h("option", { selected: f === form }, f.name))),
      navigator.clipboard && button("Copy", async () => { await navigator.clipboard.writeText(form.text()); notify("Copied"); }),
      editable && button("Edit", () => this.#edit(), { "data-key": "e", title: "Edit (e)" }),
      button("Delete", () => this.#delete(), { class: "danger" })),
    entry.value === "" ? h("p", { class: "empty" }, "The value is empty.") : codeElement(form.text(), form.language));
  }

  async #showHistory() {
    this.#tab = "history";
    const content = h("div", {}, h("p", { class: "muted" }, "Reading …"));
    this.#body.replaceChildren(this.#tabs(), content);
    content.replaceChildren(await historyElement(this.#name).catch((err) => h("p", { class: "problem", role: "alert" }, err.message)));
  }

  #edit() {
    this.#tab = "edit";
    const base = this.#entry;
    this.#body.replaceChildren(editor(base.value, {
      cancel: () => { this.#tab = "value"; this.#render(); },
      save: async (value) => {
        await this.#save(base, value);
        this.#tab = "value";
        this.#render();
      },
    }));
    this.#body.querySelector("textarea").focus();
  }

  /** Writes a value if nobody has changed the key since base. Otherwise the user decides with both changes in view. */
  async #save(base, value) {
    const keepLease = base.lease ? "?ttl=keep" : "";
    try {
      const revision = await writeKey(this.#name, value, unchangedSince(base.mod_revision), keepLease);
      this.#entry = { ...base, value, mod_revision: revision, version: base.version + 1 };
      notify(`Saved as revision ${revision}`);
    } catch (err) {
      if (err.status !== 412) throw err;
      const now = await readKey(this.#name).catch(() => undefined);
      if (!now) throw new Error("The key was deleted while you edited it. Copy your text, and create the key again.", { cause: err });
      const overwrite = await ask("The key has changed while you edited it", [
        h("p", {}, `Revision ${now.mod_revision} is new. If you save, the value changes like this:`), diffElement(now.value ?? "", value),
      ], "Save my version", "danger");
      if (!overwrite) throw new Error("Nothing was saved.", { cause: err });
      await this.#save(now, value);
    }
  }

  async #delete() {
    const sure = await ask("Delete this key?", h("p", { class: "mono" }, this.#name.text), "Delete", "danger");
    if (!sure) return;
    await deleteKey(this.#name, unchangedSince(this.#entry.mod_revision));
    notify("Deleted");
  }
}

/** Returns an editor that shows the differences before it saves. */
export function editor(original, { save, cancel }) {
  const text = h("textarea", { class: "code", spellcheck: "false", "aria-label": "Value", rows: "16" });
  text.value = original;
  // The field has only line feeds, whatever the value has.
  const lineEnd = /^([^\r\n]*\r\n)+[^\r\n]*$/.test(original) ? "\r\n" : "\n";
  const edited = () => text.value.replaceAll("\n", lineEnd);
  const warning = h("p", { class: "problem", role: "alert" });
  const review = h("div", {});
  const check = () => {
    warning.textContent = "";
    try {
      if (/^\s*[{[]/.test(original)) JSON.parse(original); else return;
    } catch { return; }
    try {
      JSON.parse(text.value);
    } catch (err) { warning.textContent = `The value was JSON and is not any more: ${err.message}`; }
  };
  const showReview = () => {
    check();
    review.replaceChildren(diffElement(original, edited()));
    text.hidden = true;
    actions.replaceChildren(button("Back", showText), button("Save", () => save(edited()), { class: "primary" }));
    actions.lastChild.focus();
  };
  const showText = () => {
    review.replaceChildren();
    text.hidden = false;
    actions.replaceChildren(button("Cancel", cancel), button("Review", showReview, { class: "primary", title: "Review the change (Ctrl+Enter)" }));
    text.focus();
  };
  text.addEventListener("keydown", (e) => {
    if (e.key === "Enter" && (e.ctrlKey || e.metaKey)) showReview();
    else if (e.key === "Escape" && edited() === original) cancel();
  });
  const actions = h("div", { class: "actions" });
  showText();
  return h("div", { class: "editor" }, text, warning, review, actions);
}
