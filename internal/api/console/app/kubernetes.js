// The objects that Kubernetes stores as protocol buffers. The member decodes them.

import { request, toBase64 } from "./api.js";
import { parseJSON } from "./json.js";

const magic = "k8s\0";
const maxBatchValues = 100, maxBatchCharacters = 4_000_000; // within the member's limits for a request

const decoded = new WeakMap();

/** Returns the bytes of an entry's value in Base64 if they begin as an object does. A small object can be valid text. */
function encodedObject({ value, value_base64: base64 }) {
  if (base64 !== undefined) return atob(base64.slice(0, 8)).startsWith(magic) ? base64 : undefined;
  return value?.startsWith(magic) ? toBase64(new TextEncoder().encode(value)) : undefined;
}

/** Returns the object in the value of an entry, if decodeObjects has found one. */
export const objectOf = (entry) => decoded.get(entry);

/** Lets the member decode the objects among the values of entries. */
export async function decodeObjects(entries) {
  const left = entries.filter((entry) => entry && !decoded.has(entry)).map((entry) => [entry, encodedObject(entry)])
    .filter(([, base64]) => base64 && base64.length <= maxBatchCharacters);
  while (left.length) {
    let characters = 0;
    const end = left.findIndex(([, base64], i) => i === maxBatchValues || (characters += base64.length) > maxBatchCharacters);
    const batch = left.splice(0, end < 0 ? left.length : end);
    const response = await request("/ui/api/decode", { method: "POST", body: JSON.stringify(batch.map(([, base64]) => base64)) });
    const objects = parseJSON(await response.text());
    batch.forEach(([entry], i) => decoded.set(entry, objects[i]));
  }
}
