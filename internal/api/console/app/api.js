// Requests to the member that has served this page: keys below /kv/, everything else below /v3/ (etcd's API in JSON).

// The token is kept for this tab only. No request carries it by itself, unlike a cookie, so other sites cannot use it.
const storage = { token: "keelson-token", user: "keelson-user" };

export const session = {
  get user() { return sessionStorage.getItem(storage.user) ?? ""; },
  get token() { return sessionStorage.getItem(storage.token) ?? ""; },
  set(user, token) {
    sessionStorage.setItem(storage.user, user);
    sessionStorage.setItem(storage.token, token);
  },
  // An invalid token stays, because a request without one would count as that of the browser's client certificate.
  clear() { session.set("", "logged-out"); },
};

/** An error response. status is that of HTTP; 0 means that the member cannot be reached. */
export class Problem extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

const loginListeners = [];

/** Calls a function whenever the server asks for a login. */
export const onLoginNeeded = (listener) => loginListeners.push(listener);

/** Sends a request and returns the response if it is a success. A quiet one does not interrupt the user with a login. */
export async function request(path, { method = "GET", headers = {}, body, signal, quiet } = {}) {
  const { token } = session;
  headers = { ...headers, "Keelson-Client": "console" }; // keeps the browser's own login out of it
  if (token) headers = { ...headers, Authorization: (path.startsWith("/kv/") ? "Bearer " : "") + token };
  let response;
  try {
    response = await fetch(path, { method, headers, body, signal, cache: "no-store", credentials: "same-origin" });
  } catch (err) {
    if (err.name === "AbortError" || err.name === "TimeoutError") throw err;
    throw new Problem(0, "The member does not answer. It may be restarting, or the connection is gone.");
  }
  if (response.ok) return response;
  const text = await response.text();
  let message = text.trim() || response.statusText;
  try {
    const problem = JSON.parse(text);
    message = problem.detail ?? problem.message ?? message;
  } catch { /* not JSON */ }
  let status = response.status;
  if (/user name is empty|invalid auth token|revision of the authorization/.test(message)) status = 401; // /v3/ answers 400
  // The response may belong to a request from before a login.
  if (status === 401 && !quiet && token === session.token) loginListeners.forEach((listener) => listener());
  throw new Problem(status, message);
}

/** Calls a method of etcd's API, such as "maintenance/status". 64-bit numbers are strings, keys and values Base64. */
export const call = async (method, message = {}) =>
  (await request(`/v3/${method}`, { method: "POST", body: JSON.stringify(message) })).json();

export async function login(user, password) {
  try {
    session.set(user, (await call("auth/authenticate", { name: user, password })).token);
  } catch (err) {
    throw /authentication failed/.test(err.message) ? new Problem(err.status, "The user name or the password is wrong.") : err;
  }
}

const textEncoder = new TextEncoder();
export const fromBase64 = (text) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

export function toBase64(bytes) {
  let text = "";
  for (let i = 0; i < bytes.length; i += 8192) text += String.fromCharCode(...bytes.subarray(i, i + 8192));
  return btoa(text);
}

/**
 * Name is a key or a prefix of any bytes. path is percent-encoded and identifies it; text is for people, with bytes that
 * are no text as \xff.
 */
export class Name {
  constructor(path, text) {
    this.path = path;
    this.text = text;
  }

  static fromText(text) { return new Name(encodeURIComponent(text.toWellFormed?.() ?? text), text); }

  static fromBytes(bytes) {
    try {
      return Name.fromText(new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes));
    } catch { /* not text */ }
    const path = Array.from(bytes, (b) => "%" + b.toString(16).toUpperCase().padStart(2, "0")).join("");
    const text = Array.from(bytes, (b) => (b >= 32 && b < 127 ? String.fromCharCode(b) : `\\x${b.toString(16).padStart(2, "0")}`)).join("");
    return new Name(path, text);
  }

  /** Returns the name of an entry of the server: what is called field, or field_base64 if it is no text. */
  static fromEntry(entry, field = "key") {
    return entry[field] !== undefined ? Name.fromText(entry[field]) : Name.fromBytes(fromBase64(entry[field + "_base64"] ?? ""));
  }

  /** Returns the name of a path that may have slashes, such as a part of the page's address. */
  static fromPath(path) {
    const bytes = [];
    for (let i = 0; i < path.length; i++) {
      if (path[i] === "%" && /^[0-9a-f]{2}$/i.test(path.slice(i + 1, i + 3))) {
        bytes.push(parseInt(path.slice(i + 1, i + 3), 16));
        i += 2;
      } else {
        const character = String.fromCodePoint(path.codePointAt(i));
        bytes.push(...textEncoder.encode(character));
        i += character.length - 1;
      }
    }
    return Name.fromBytes(Uint8Array.from(bytes));
  }

  get bytes() {
    if (!this.path.includes("%")) return textEncoder.encode(this.path);
    return Uint8Array.from(this.path.match(/%..|./g), (c) => (c.length === 3 ? parseInt(c.slice(1), 16) : c.charCodeAt(0)));
  }

  get url() { return `/kv/${this.path}`; }

  /** The name as a part of the page's address, in which slashes are readable. */
  get route() { return this.path.replaceAll("%2F", "/"); }
}

const inJSON = { Accept: "application/json" };

/** Reads a key with its metadata. */
export const readKey = async (name, revision) =>
  (await request(name.url + (revision ? `?revision=${revision}` : ""), { headers: inJSON })).json();

/** Reads a page of one level of the tree of keys: the first one, or the one that the page before calls next. */
export const readLevel = async (prefix, next = "?children&limit=200") => (await request(prefix.url + next)).json();

/** Writes a key. condition is an object of header fields such as If-Match. Returns the new revision. */
export async function writeKey(name, value, condition, parameters = "") {
  const response = await request(name.url + parameters, { method: "PUT", body: value, headers: condition });
  return Number(response.headers.get("ETag").replaceAll('"', ""));
}

/** Reads the versions of a key, the newest first, or the page that the one before calls next. */
export const readVersions = async (name, next = "?history&limit=20") => (await request(name.url + next)).json();

/** Reads what an undo of a revision would change, or undoes it. It undoes nothing if one of the keys has changed since. */
export const undo = async (prefix, revision, parameters = "") =>
  (await request(`${prefix.url}?prefix&undo=${revision}${parameters}`, { method: "POST" })).json();

export const deleteKey = (name, condition) => request(name.url, { method: "DELETE", headers: condition });

/** The condition that a key has not changed since a revision. */
export const unchangedSince = (revision) => ({ "If-Match": `"${revision}"` });

const retryDelay = 1000; // milliseconds

/** Resolves when the page is in view. A hidden page keeps no connection: browsers allow six for all pages of a server. */
const visible = () => new Promise((resolve) => {
  const check = () => {
    if (document.hidden) return;
    document.removeEventListener("visibilitychange", check);
    resolve();
  };
  document.addEventListener("visibilitychange", check);
  check();
});

/**
 * Watches a URL and calls a function with all events that arrive together, each with a type, a revision and data, until
 * the signal aborts. It connects again after errors and continues where it was. report gets the state: "live", or why not.
 */
export async function watch(url, signal, receive, report = () => {}) {
  let lastID = "";
  while (!signal.aborted) {
    await visible();
    const connection = new AbortController();
    const close = () => { if (document.hidden || signal.aborted) connection.abort(); };
    document.addEventListener("visibilitychange", close);
    signal.addEventListener("abort", close);
    try {
      const response = await request(url, { signal: connection.signal, headers: lastID ? { "Last-Event-ID": lastID } : {} });
      report("live");
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      let rest = "";
      for (;;) {
        const { value, done } = await reader.read();
        if (done) break;
        const blocks = (rest + value).split("\n\n");
        rest = blocks.pop();
        const events = [];
        for (const block of blocks) {
          const fields = Object.fromEntries(block.split("\n").map((line) => [line.slice(0, line.indexOf(":")), line.slice(line.indexOf(":") + 2)]));
          lastID = fields.id ?? lastID;
          if (fields.data) events.push({ type: fields.event, revision: parseInt(fields.id), entry: JSON.parse(fields.data) });
        }
        if (events.length) receive(events);
      }
      report("connecting");
    } catch (err) {
      if (signal.aborted) return;
      if (connection.signal.aborted) continue;
      report(err.message);
      if (err.status === 410) lastID = "";
      else if (err.status >= 400 && err.status < 500) return;
    } finally {
      document.removeEventListener("visibilitychange", close);
      signal.removeEventListener("abort", close);
    }
    await new Promise((resolve) => setTimeout(resolve, retryDelay));
  }
}
