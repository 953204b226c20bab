// The versions of a key, the newest first: what each changed, when and by whom, and how to get it back.

import { ask, button, count, h, notify, timeElement } from "./dom.js";
import { Name, Problem, fromBase64, readVersions, unchangedSince, undo, writeKey } from "./api.js";
import { diffElement } from "./diff.js";
import { decodeObjects } from "./kubernetes.js";
import { formsOf } from "./value.js";

const maxPreviewKeys = 100; // that the preview of an undo shows

/** The text of a version in its best form; that of a key that does not exist is empty. */
export const textOf = (version) => (version && !version.deleted ? formsOf(version)[0].text() : "");

/** Says when and by whom a version was written, as far as it is known. */
export const originOf = ({ time, author, address }) => h("span", { class: "muted" }, time && timeElement(time),
  author && [" by ", h("strong", {}, author)], address && ` from ${address}`);

/** Returns the list of versions. changed is called after one was restored. */
export async function historyElement(name, changed = () => {}) {
  const list = h("ol", { class: "versions" });
  let next, newer; // newer is the oldest version in the list, which lacks the one before for its differences
  let current;
  const show = (version, before) => list.append(versionElement(name, version, before, current, changed));
  const more = async () => {
    const page = await readVersions(name, next);
    await decodeObjects(page.versions);
    for (const version of page.versions) {
      current ??= version;
      if (newer) show(newer, version);
      newer = version;
    }
    next = page.next;
    if (!next && newer) {
      show(newer, undefined);
      newer = undefined;
    }
    older.hidden = !next;
  };
  const older = button("Older versions", more);
  await more();
  return current ? h("div", {}, list, older) : h("p", { class: "empty" }, "Nothing is known about this key.");
}

function versionElement(name, version, before, current, changed) {
  const isCurrent = version === current;
  const wasCreated = !version.deleted && version.version === 1;
  const what = version.expired ? "expired" : version.deleted ? "deleted" : wasCreated ? "created" : "changed";
  const restore = async () => {
    const sure = await ask("Restore this version?", diffElement(textOf(current), textOf(version)), "Restore");
    if (!sure) return;
    const value = version.value ?? fromBase64(version.value_base64 ?? "");
    const revision = await writeKey(name, value, current.deleted ? { "If-None-Match": "*" } : unchangedSince(current.mod_revision), current.lease ? "?ttl=keep" : "");
    notify(`Restored as revision ${revision}`);
    changed();
  };
  const difference = h("div", {});
  const compare = () => difference.childElementCount || difference.append(before || wasCreated
    ? diffElement(textOf(wasCreated ? undefined : before), textOf(version)) : h("p", { class: "muted" }, "Older versions are not kept any more."));
  if (isCurrent) compare();
  return h("li", {}, h("details", { open: isCurrent, ontoggle: compare },
    h("summary", {}, h("span", { class: `change ${version.deleted ? "delete" : "put"}` }, what), h("span", {}, `Revision ${count(version.mod_revision)}`),
      isCurrent && h("span", { class: "badge" }, "current"), originOf(version)),
    difference,
    h("div", { class: "actions" }, isCurrent && button("Undo this change", () => undoRevision(version.mod_revision, name, changed)),
      !isCurrent && !version.deleted && button("Restore this version", restore))));
}

/** Shows what an undo of a revision changes, also to other keys, and carries it out. */
export async function undoRevision(revision, name, changed) {
  let scope = Name.fromText("");
  const preview = await undo(scope, revision, "&preview").catch((err) => {
    if (err.status !== 403) throw err;
    return undo(scope = name, revision, "&preview"); // this user may not change all keys of the revision
  });
  if (!preview.keys.length) throw new Problem(404, `Nothing is known about revision ${revision} any more.`);
  const blocked = preview.keys.filter((key) => key.changed_since);
  if (blocked.length) throw new Problem(409, `${Name.fromEntry(blocked[0]).text} has changed again since. Restore the version that you want instead.`);
  const sure = await ask(`Undo revision ${count(revision)}?`, await previewElements(preview), "Undo");
  if (!sure) return;
  const done = await undo(scope, revision);
  notify(`Undone as revision ${done.revision}`);
  changed();
}

const exists = (version) => version && !version.deleted;

/** Returns what an undo does: the totals, then the keys, first those that it deletes. */
async function previewElements({ keys, partial, unknown }) {
  const deleted = keys.filter((key) => !exists(key.restored));
  const changed = keys.filter((key) => exists(key.restored) && exists(key.current));
  const restored = keys.filter((key) => exists(key.restored) && !exists(key.current));
  const shown = [...deleted, ...changed, ...restored].slice(0, maxPreviewKeys);
  await decodeObjects(shown.flatMap((key) => [key.current, key.restored]));
  return [
    h("p", {}, h("strong", {}, `Keys: ${count(deleted.length)} to delete, ${count(changed.length)} to change, ${count(restored.length)} to restore.`)),
    partial && h("p", {}, h("strong", {}, "This undo is partial: "), "the same transaction also changed other keys, which stay as they are."),
    unknown && h("p", { class: "muted" }, `Left out, because their history was not kept: keys below ${unknown.map((one) => Name.fromEntry(one).text).join(", ")}.`),
    shown.map((key) => h("section", {}, h("h3", { class: "mono" }, Name.fromEntry(key).text),
      !exists(key.restored) && h("p", {}, h("span", { class: "change delete" }, "will be deleted"), " ", originOf(key.current)),
      key.lease_gone && h("p", { class: "muted" }, "Its lease has ended: the key stays until it is deleted."),
      diffElement(textOf(key.current), textOf(key.restored), Math.ceil(shown.length / 4)))),
    keys.length > shown.length && h("p", { class: "muted" }, `… and ${count(keys.length - shown.length)} more keys.`),
  ];
}
