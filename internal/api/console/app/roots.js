// What the user may read.

import { Name, call, fromBase64, request, session } from "./api.js";

export const everything = Name.fromText("");

/** Returns the prefixes that the user may read, and single keys, with isKey. It needs no quorum unless the user is restricted. */
export async function readableRoots() {
  try {
    await request("/ui/api/search"); // the first keys, if the user may read all
    return [{ name: everything }];
  } catch (err) {
    if (err.status !== 403) throw err;
  }
  const { roles = [] } = await call("auth/user/get", { name: session.user });
  const permissions = await Promise.all(roles.map((role) => call("auth/role/get", { role })));
  const roots = permissions.flatMap((p) => p.perm ?? []).filter((p) => p.permType !== "WRITE")
    .map((p) => ({ name: Name.fromBytes(fromBase64(p.key ?? "")), isKey: !p.range_end }));
  return roots.filter(({ name }, i) => !roots.some((other, j) => (other.name.text === name.text ? j < i : !other.isKey && name.text.startsWith(other.name.text))));
}

/** Returns the prefix that a view begins with: that of all keys, or the first one that the user may read. */
export const homePrefix = (roots) => roots.find((root) => !root.isKey)?.name ?? everything;
