// The frame of the console: navigation, login, theme and keyboard shortcuts. Each view is a module that is loaded when
// it is opened.

import { button, h } from "./dom.js";
import { call, login, onLoginNeeded, request, session } from "./api.js";
import { banner, examine, followHealth } from "./examination.js";
import { everything, readableRoots } from "./roots.js";

/** The views by the first part of the page's address. Some share a view. */
const views = {
  health: async (signal) => (await import("./health.js")).healthView(signal),
  keys: async (signal) => (await import("./keys.js")).keysView(signal),
  live: async (signal) => (await import("./live.js")).liveView(signal),
  past: async () => (await import("./past.js")).pastView(),
  leases: async (signal) => (await import("./leases.js")).leasesView(signal),
  cluster: async (signal) => (await import("./cluster.js")).clusterView(signal),
  access: async (signal) => (await import("./access.js")).accessView(signal),
};
const sharedViews = { new: "keys", folder: "keys", find: "keys" };
const sharedTabs = { past: "live" };
const tabs = { health: "Health", keys: "Keys", live: "Changes", leases: "Leases", cluster: "Cluster", access: "Users" };

const main = h("main", { id: "main", tabindex: "-1" });
const navigation = h("nav", { "aria-label": "Console" }, Object.entries(tabs).map(([id, label]) => h("a", { href: `#/${id}/` }, label)));
const member = h("span", { class: "member" });
const account = h("div", { class: "account" });

let shown = ""; // the name of the view that is open
let view; // its content
let stopped = new AbortController(); // ends what the view does

async function route() {
  if (loginDialog) return; // the login continues with the address that the page has then
  const [, kind = "", path = ""] = location.hash.match(/^#\/(\w+)\/?(.*)$/) ?? [];
  const name = sharedViews[kind] ?? kind;
  if (!views[name]) return land();
  for (const link of navigation.children) {
    if (link.hash === `#/${sharedTabs[name] ?? name}/`) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  try {
    if (shown !== name) {
      stopped.abort();
      const signal = (stopped = new AbortController()).signal;
      shown = name;
      main.replaceChildren(h("p", { class: "empty" }, "Reading …")); // without a quorum, that takes seconds
      view = undefined;
      const opened = await views[name](signal);
      if (signal.aborted) return;
      view = opened;
      main.replaceChildren(view.element);
      return route(); // the address may have changed within the view meanwhile
    }
    if (!view) return;
    document.title = `${path ? decodeText(path) : view.title} – Keelson`;
    await view.open?.(kind, path);
  } catch (err) {
    if (shown !== name) return; // the user has gone on
    shown = "";
    if (err.status !== 401) main.replaceChildren(problem(err));
  }
}

/** Opens the first screen: the health, or the keys for a user who may read only some. */
async function land() {
  const address = location.hash;
  const roots = await readableRoots().catch(() => undefined); // if that fails, the health says why
  if (!loginDialog && location.hash === address) location.replace(roots?.length && roots[0].name !== everything ? "#/keys/" : "#/health/");
}

const decodeText = (path) => {
  try { return decodeURIComponent(path); } catch { return path; }
};

function reasonOf({ status, message }) {
  if (status === 403) return "You have no permission for this.";
  return /request timed out/.test(message) ? "The cluster has not answered in time. This view needs a quorum." : message;
}

const problem = (err) => h("div", { class: "page" }, h("div", { class: "problem", role: "alert" },
  h("p", {}, reasonOf(err))), button("Try again", route));

let loginDialog;

/** Asks for a name and a password. What the user has typed into an editor stays. */
function showLogin() {
  if (loginDialog) return;
  const user = h("input", { name: "username", autocomplete: "username", required: true, autocapitalize: "none" });
  const password = h("input", { name: "password", type: "password", autocomplete: "current-password" });
  const error = h("p", { class: "problem", role: "alert" });
  const submit = async (e) => {
    e.preventDefault();
    error.textContent = "";
    try {
      await login(user.value, password.value);
    } catch (err) {
      error.textContent = err.message;
      password.select();
      return;
    }
    loginDialog.remove();
    loginDialog = undefined;
    showMember().catch(() => {});
    examine();
    if (main.querySelector("textarea")) return;
    shown = "";
    route();
  };
  loginDialog = h("dialog", { class: "login", "aria-labelledby": "login-title", oncancel: (e) => e.preventDefault() },
    h("form", { class: "fields", onsubmit: submit }, h("h1", { id: "login-title" }, "Log in"),
      h("label", {}, h("span", {}, "User"), user), h("label", {}, h("span", {}, "Password"), password), error,
      h("div", { class: "actions" }, h("button", { type: "submit", class: "primary" }, "Log in"))));
  document.body.append(loginDialog);
  loginDialog.showModal();
  warnWithoutLeader(error).catch(() => {}); // the login reports a member that does not answer
  if (session.user) {
    user.value = session.user;
    password.focus();
  }
}

/** Says if the member has no leader, which its metrics tell without a login. */
async function warnWithoutLeader(element) {
  const metrics = await (await request("/metrics?name[]=etcd_server_has_leader")).text();
  if (/^etcd_server_has_leader 0/m.test(metrics)) {
    element.textContent ||= "This member has no leader, and a login needs one. Start or reconnect members until a majority runs, or try the console of another member.";
  }
}

async function showMember() {
  const out = session.user && button("Log out", () => { session.clear(); location.reload(); }, { class: "quiet" });
  account.replaceChildren(...[session.user && h("span", {}, session.user), out].filter(Boolean));
  const { members, header } = await call("cluster/member/list");
  member.textContent = members.find((m) => m.ID === header.member_id)?.name ?? "";
}

const themes = ["light dark", "light", "dark"];
const themeNames = { "light dark": "Theme of the system", light: "Light theme", dark: "Dark theme" };

/** Applies the theme that this browser has chosen, or the next one. */
function setTheme(step) {
  const next = themes[(Math.max(0, themes.indexOf(localStorage.getItem("keelson-theme"))) + step) % themes.length];
  if (step) localStorage.setItem("keelson-theme", next);
  document.documentElement.style.colorScheme = next;
  themeButton.textContent = { "light dark": "◐", light: "○", dark: "●" }[next];
  themeButton.title = themeNames[next];
  themeButton.setAttribute("aria-label", `${themeNames[next]}; change`);
}
const themeButton = button("", () => setTheme(1), { class: "icon quiet" });

/** Presses the control in view whose data-key is the pressed one, unless the user types. */
function pressShortcut(e) {
  if (e.ctrlKey || e.metaKey || e.altKey || e.target.closest("input, textarea, select, dialog")) return;
  const control = document.querySelector(`[data-key="${CSS.escape(e.key)}"]`);
  if (!control) return;
  e.preventDefault();
  if (control.tagName === "INPUT") control.focus();
  else control.click();
}

document.body.append(
  h("a", { class: "skip", href: "#main", onclick: (e) => { e.preventDefault(); main.focus(); } }, "Skip to content"),
  h("header", { class: "top" }, h("a", { class: "brand", href: "#/" }, h("img", { src: "icon.svg", alt: "", width: "20", height: "20" }), "Keelson"),
    member, navigation, h("span", { class: "space" }), account, themeButton), banner, main);
setTheme(0);
onLoginNeeded(showLogin);
addEventListener("hashchange", route);
addEventListener("keydown", pressShortcut);
showMember().catch(() => {});
followHealth();
route();
