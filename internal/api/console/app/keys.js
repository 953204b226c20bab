// The view of keys: the tree beside the selected key.

import { button, h, notify } from "./dom.js";
import { Name, readLevel, request } from "./api.js";
import { FolderPane } from "./folder.js";
import { KeyPane } from "./key.js";
import { NewKeyPane } from "./newkey.js";
import { homePrefix, readableRoots } from "./roots.js";
import { Search, SearchPane } from "./search.js";
import { Tree } from "./tree.js";

const maxSuggestions = 12;
const typingPause = 150; // milliseconds after which a search begins

export async function keysView(signal) {
  const roots = await readableRoots();
  const home = homePrefix(roots);
  let opening; // the folder that the tree is opening by itself
  const tree = new Tree(roots, (name, kind) => {
    if (kind === "key") location.hash = `#/keys/${name.route}`;
    // A phone has room for either the tree or a folder, and an editor must not be lost to browsing.
    else if (detail.checkVisibility() && !detail.querySelector("textarea")) location.hash = `#/folder/${(opening = name).route}`;
  });
  const detail = h("section", { class: "detail", "aria-label": "Key" });
  const refresh = () => tree.reload().catch((err) => notify(err.message, "error"));
  const newKey = () => {
    const directory = location.hash.match(/^#\/(?:keys|folder)\/(.*\/)/)?.[1] ?? home.route;
    location.hash = `#/new/${directory}`;
  };
  const element = h("div", { class: "split" },
    h("section", { class: "side", "aria-label": "Tree of keys" }, h("h1", { class: "unseen" }, "Keys"),
      h("div", { class: "toolbar" }, searchField(roots),
        button("New", newKey, { title: "Create a key (n)", "data-key": "n" }),
        button("↻", refresh, { title: "Read the tree again (r)", "aria-label": "Read the tree again", "data-key": "r", class: "icon" })),
      tree.element),
    detail);
  await tree.reload();
  let pane;
  signal.addEventListener("abort", () => pane?.close());
  return {
    title: "Keys", element,
    /** Shows the key, the folder, the search or the form that the page's address names. */
    async open(kind, path) {
      pane?.close();
      const name = Name.fromPath(path);
      element.classList.toggle("opened", kind === "new" || path !== "");
      if (kind === "new") pane = new NewKeyPane(name.text, refresh);
      else if (path === "") pane = home.text ? new FolderPane(home) : undefined;
      else if (kind === "find") pane = new SearchPane(roots, name);
      else if (kind === "folder") pane = new FolderPane(name);
      else pane = new KeyPane(name, refresh, () => openIfFolder(name));
      detail.replaceChildren(pane?.element ?? h("p", { class: "empty" }, "Select a key, or press / and type a part of its name."));
      const revealed = kind === "keys" || (kind === "folder" && opening?.path !== name.path);
      opening = undefined;
      if (revealed && path) tree.reveal(name).catch((err) => notify(err.message, "error"));
      else tree.select(undefined);
    },
  };
}

/** Shows the folder instead of a key that does not exist, if there is one of that name. */
async function openIfFolder(name) {
  const address = location.hash;
  const folder = name.text.endsWith("/") ? name : new Name(`${name.path}%2F`, `${name.text}/`);
  const level = await readLevel(folder, "?children&limit=1").catch(() => undefined); // the user may have permission for the key alone
  if (level?.children.length && location.hash === address) location.replace(`#/folder/${folder.route}`);
}

/**
 * A field that completes the beginning of a key, directory by directory, however many keys there are, and then suggests keys
 * that contain the text.
 */
function searchField(roots) {
  const list = h("ul", { class: "suggestions", role: "listbox", id: "suggestions", "aria-label": "Keys", hidden: true });
  const input = h("input", {
    type: "search", placeholder: "Find a key", "aria-label": "Find a key", role: "combobox", "aria-autocomplete": "list",
    "aria-controls": "suggestions", "aria-expanded": "false", autocomplete: "off", spellcheck: "false", "data-key": "/", title: "Find a key by a part of its name (/)",
  });
  let names = [], active = -1, pending = new AbortController();
  const show = () => {
    list.hidden = !names.length;
    input.setAttribute("aria-expanded", String(names.length > 0));
    input.setAttribute("aria-activedescendant", active >= 0 ? `suggestion-${active}` : "");
    list.replaceChildren(...names.map((name, i) => h("li", {
      id: `suggestion-${i}`, role: "option", "aria-selected": String(i === active), onmousedown: (e) => { e.preventDefault(); take(name); },
    }, name.text)));
  };
  const close = () => { pending.abort(); names = []; active = -1; show(); };
  const suggest = async () => {
    close();
    if (!input.value) return;
    const { signal } = pending = new AbortController();
    const text = Name.fromText(input.value);
    const add = (more) => {
      names = [...names, ...more.filter((name) => !names.some((known) => known.path === name.path))].slice(0, maxSuggestions);
      show();
    };
    try {
      const level = await (await request(`${text.url}?children&limit=${maxSuggestions}`, { signal })).json();
      add(level.children.map((child) => Name.fromEntry(child, child.count ? "prefix" : "key")));
    } catch { /* a newer request, or no permission: there is nothing to suggest */ }
    if (signal.aborted || names.length === maxSuggestions || (names.length && text.text.endsWith("/"))) return;
    await new Promise((resolve) => setTimeout(resolve, typingPause));
    await new Search(roots, text).next(signal).then(add, () => {}); // Enter searches again, and shows the problem
  };
  const go = (kind, name) => {
    close();
    input.value = "";
    location.hash = `#/${kind}/${name.route}`;
  };
  /** Opens a key, or continues below a directory. */
  const take = (name) => {
    if (!name.text.endsWith("/")) return go("keys", name);
    if (name.text === input.value) return go("folder", name);
    input.value = name.text;
    suggest();
  };
  /** Opens the key or the folder that was typed, or else searches for the text. */
  const submit = async () => {
    const text = Name.fromText(input.value);
    const first = (await readLevel(text, "?children&limit=1").catch(() => undefined))?.children[0];
    if (first && text.text.endsWith("/")) go("folder", text);
    else go(first?.key === text.text ? "keys" : "find", text);
  };
  input.addEventListener("input", suggest);
  input.addEventListener("keydown", (e) => {
    if (e.key === "ArrowDown" || e.key === "ArrowUp") {
      active = names.length ? (active + (e.key === "ArrowDown" ? 1 : active < 0 ? 0 : -1) + names.length) % names.length : -1;
      show();
    } else if (e.key === "Enter" && names[active]) take(names[active]);
    else if (e.key === "Enter" && input.value) submit();
    else if (e.key === "Escape") close();
    else return;
    e.preventDefault();
  });
  input.addEventListener("blur", close);
  return h("div", { class: "search" }, input, list);
}
