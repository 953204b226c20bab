// Shows a value: as it is, as JSON, as YAML, or in hexadecimal.

import { button, bytes, count, h } from "./dom.js";
import { fromBase64 } from "./api.js";
import { WrittenNumber, parseJSON } from "./json.js";
import { objectOf } from "./kubernetes.js";

const maxHighlighted = 200_000; // characters; longer texts are shown in one colour, and in full only on request
const maxDepth = 100; // of JSON that is indented
const maxIndentation = 4 << 20; // levels, summed over the lines of such JSON
const maxHexBytes = 64 << 10;
const maxPreview = 160; // characters

export const sizeOf = (entry) => (entry.value_base64 ? Math.floor(entry.value_base64.replace(/=+$/, "").length * 3 / 4) : new TextEncoder().encode(entry.value ?? "").length);

/** Returns a line about a value. That of a Kubernetes object has none of its data, which may be secret. */
export function previewOf(entry) {
  const object = objectOf(entry);
  if (object) return [object.kind, [object.metadata?.namespace, object.metadata?.name].filter(Boolean).join("/")].join(" ").slice(0, maxPreview);
  if (entry.value_base64 !== undefined) return `${bytes(sizeOf(entry))} of binary data`;
  const text = entry.value ?? "";
  return text.slice(0, maxPreview).replace(/\s+/g, " ") + (text.length > maxPreview ? "…" : "");
}

/**
 * Returns the forms in which a value can be shown: the best one first, each with a name and a function for its text. A
 * Kubernetes object must have passed decodeObjects.
 */
export function formsOf(entry) {
  const object = objectOf(entry);
  if (!object && entry.value_base64 === undefined) return textForms(entry.value ?? "");
  const hex = { name: "Bytes", language: "", text: () => hexDump(entry.value ? new TextEncoder().encode(entry.value) : fromBase64(entry.value_base64)) };
  if (!object) return [hex];
  return [
    { name: "YAML", language: "yaml", text: () => toYAML(object) },
    { name: "JSON", language: "json", text: () => JSON.stringify(object, null, 2) }, hex,
  ];
}

function textForms(text) {
  const original = { name: "Text", language: /^[\w./"-]+:(\s|$)/m.test(text) ? "yaml" : "", text: () => text };
  if (!/^\s*[{[]/.test(text)) return [original];
  try {
    JSON.parse(text);
    if (!canIndent(text)) return [original];
    return [
      { name: "JSON", language: "json", text: () => indentJSON(text) },
      { name: "YAML", language: "yaml", text: () => toYAML(parseJSON(text)) }, { ...original, language: "" },
    ];
  } catch {
    return [original];
  }
}

const token = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g;

/** Reports whether JSON stays small when it is indented, which makes deep nesting grow with the square of its size. */
function canIndent(text) {
  let depth = 0, indentation = 0;
  for (const [t] of text.matchAll(token)) {
    if (t === "{" || t === "[") depth++;
    else if (t === "}" || t === "]") depth--;
    else if (t !== ",") continue;
    if (depth > maxDepth || (indentation += depth) > maxIndentation) return false;
  }
  return true;
}

/** Indents JSON without changing its strings, its numbers or the order of its names. */
function indentJSON(text) {
  const out = [];
  let depth = 0, previous = "";
  const line = () => out.push("\n", "  ".repeat(depth));
  for (const [t] of text.matchAll(token)) {
    if (t === "}" || t === "]") {
      depth--;
      if (previous !== "{" && previous !== "[") line();
    } else if (previous === "{" || previous === "[" || previous === ",") line();
    out.push(t === ":" ? ": " : t);
    if (t === "{" || t === "[") depth++;
    previous = t;
  }
  return out.join("");
}

/** Returns a value as YAML in the style of kubectl. */
export function toYAML(value, indent = "") {
  if (Array.isArray(value) && value.length) {
    return value.map((v) => `${indent}- ${toYAML(v, indent + "  ").trimStart()}`).join("\n");
  }
  if (value && typeof value === "object" && !Array.isArray(value) && !(value instanceof WrittenNumber) && Object.keys(value).length) {
    return Object.entries(value).map(([name, v]) => {
      const nested = v && typeof v === "object" && !(v instanceof WrittenNumber) && Object.keys(v).length;
      return `${indent}${yamlScalar(name, indent)}:${nested ? "\n" + toYAML(v, Array.isArray(v) ? indent : indent + "  ") : " " + yamlScalar(v, indent)}`;
    }).join("\n");
  }
  return indent + yamlScalar(value, indent.slice(2));
}

// Strings with characters that have a meaning at their place, and those that YAML reads as something else.
const special = /^$|^[\s,[\]{}#&*!|>'"%@`]|^[-?:](\s|$)|:\s|\s#|[\s:]$|[\x00-\x1f\x7f]|^---/;
const otherType = /^(true|false|null|yes|no|on|off|y|n|~)$|^[-+]?(\d[\d_]*|0x[\da-f]+|0o[0-7]+|(\d+\.?\d*|\.\d+)(e[-+]?\d+)?|\.inf|\.nan)$|^\d{4}-\d\d-\d\d|^\d+:\d\d/i;

function yamlScalar(value, indent) {
  if (value instanceof WrittenNumber) return value.text;
  if (typeof value !== "string") return JSON.stringify(value);
  if (/^[^\s][^\r\t\x00-\x08]*\n/.test(value) && !/[^\S\n]+\n/.test(value) && !/\n\n+$/.test(value)) {
    const body = value.replace(/\n$/, "").split("\n").map((line) => (line ? `${indent}  ${line}` : "")).join("\n");
    return `|${value.endsWith("\n") ? "" : "-"}\n${body}`;
  }
  return special.test(value) || otherType.test(value) ? JSON.stringify(value) : value;
}

function hexDump(bytes) {
  const lines = [];
  const end = Math.min(bytes.length, maxHexBytes);
  for (let i = 0; i < end; i += 16) {
    const row = bytes.subarray(i, Math.min(i + 16, end));
    const hex = Array.from(row, (b) => b.toString(16).padStart(2, "0")).join(" ");
    const text = Array.from(row, (b) => (b >= 32 && b < 127 ? String.fromCharCode(b) : ".")).join("");
    lines.push(`${i.toString(16).padStart(6, "0")}  ${hex.padEnd(47)}  ${text}`);
  }
  if (end < bytes.length) lines.push(`… ${bytes.length - end} more bytes`);
  return lines.join("\n");
}

const syntax = {
  json: /(?<name>"(?:[^"\\]|\\.)*")(?=\s*:)|(?<string>"(?:[^"\\]|\\.)*")|(?<word>\b(?:true|false|null)\b|-?\b\d[\d.eE+-]*)/g,
  yaml: /(?<comment>(?:^|\s)#.*$)|(?<name>^[ \t]*(?:- +)*(?:"(?:[^"\\\n]|\\.)*"|[^\s#:"'{[|>-][^:\n]*))(?=:(?:\s|$))|(?<string>"(?:[^"\\\n]|\\.)*"|'[^'\n]*')|(?<word>(?<=[:-] )(?:true|false|null|-?\d[\d.eE+-]*)(?=\s*$))/gm,
};

/** Returns an element with a text, with colours for its language. */
export function codeElement(text, language, label = "Value") {
  const code = h("pre", { class: "code", tabindex: "0", role: "region", "aria-label": label });
  if (text.length > maxHighlighted) {
    // A browser needs half a minute to lay out a million lines.
    code.append(text.slice(0, maxHighlighted), "\n", button(`Show all ${count(text.length)} characters`, () => code.replaceChildren(text)));
    return code;
  }
  if (!syntax[language]) {
    code.append(text);
    return code;
  }
  let at = 0;
  for (const match of text.matchAll(syntax[language])) {
    const [kind, part] = Object.entries(match.groups).find(([, v]) => v !== undefined);
    code.append(text.slice(at, match.index), h("span", { class: `token-${kind}` }, part));
    at = match.index + part.length;
  }
  code.append(text.slice(at));
  return code;
}
