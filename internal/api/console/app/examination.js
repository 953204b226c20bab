// The findings of "keelson doctor", which the page follows in every view, and the banner for the worst of them.

import { button, h } from "./dom.js";
import { request, session } from "./api.js";
import { poll, renew } from "./poll.js";

const pause = 2500; // milliseconds
const timeout = 12_000; // milliseconds; the member waits for the others less than half as long

/** What is known: examination is the last one, and problem says why it is out of date. Listeners of "change" learn of both. */
export const health = Object.assign(new EventTarget(), { examination: undefined, problem: undefined });

export const banner = h("div", { class: "banners", role: "alert" });

/** The warnings that are about a member that is gone. They are a banner, like all that is critical. */
const outages = ["member-down", "server-down", "member-unreachable-from-here", "members-disconnected", "replica-cut-off"];

/** Counts the voters: all, those that answer, and how many are needed. */
export function votes({ members }) {
  const voters = members.filter((m) => !m.learner);
  return { all: voters.length, up: voters.filter((m) => m.answers).length, needed: Math.floor(voters.length / 2) + 1 };
}

function findingsBanner(examination) {
  const urgent = examination.findings.filter((f) => f.severity === "critical" || outages.includes(f.id));
  if (!urgent.length) return undefined;
  const [worst, ...others] = urgent;
  const { all, up, needed } = votes(examination);
  const lost = up < needed && ["no-leader", "member-down"].includes(worst.id) && worst.severity === "critical" && worst.certainty !== "possible";
  const title = lost ? `The quorum is lost: ${up} of ${all} voters ${up === 1 ? "answers" : "answer"}.` : worst.happened;
  return h("div", { class: `banner ${worst.severity}` }, h("p", {}, h("strong", {}, title), " ", worst.meaning),
    h("p", {}, h("strong", {}, "What to do: "), worst.advice, " ", h("a", { href: "#/health/" }, others.length ? `Details and ${others.length} more` : "Details")));
}

function silence({ name, status, message }) {
  if (name === "TimeoutError") return `has not reported its health for ${timeout / 1000} seconds.`;
  return status ? `cannot report its health: ${message}` : "does not answer.";
}

function silenceBanner({ self = "This member", members = [] } = {}, problem) {
  const consoles = members.filter((m) => m.name !== self).map((m) => [m.name, m.client_urls?.find((url) => /^https?:/.test(url))]).filter(([, url]) => url);
  return h("div", { class: "banner critical" },
    h("p", {}, h("strong", {}, `${self} ${silence(problem)}`), " What this page shows may be out of date."),
    h("p", {}, h("strong", {}, "What to do: "), "Check your connection and the member's log, or run ", h("code", {}, "keelson doctor"), ".",
      consoles.length > 0 && [" Other consoles:", consoles.map(([name, url]) => [" ", h("a", { href: `${url}/ui/` }, name)])]));
}

const expiredBanner = () => session.user && h("div", { class: "banner warning" }, h("p", {}, h("strong", {}, "Your login has expired,"),
  " so this page cannot tell whether the cluster is healthy. ", button("Log in again", () => request("/ui/api/health").catch(() => {}))));

/** Asks the member for the findings. */
export async function examine() {
  try {
    health.examination = await (await request("/ui/api/health", { signal: AbortSignal.timeout(timeout), quiet: true })).json();
    health.problem = undefined;
  } catch (err) {
    health.problem = err;
  }
  const { examination, problem } = health;
  if (problem) renew(banner, problem.status === 401 ? expiredBanner() : silenceBanner(examination, problem));
  else renew(banner, findingsBanner(examination));
  health.dispatchEvent(new Event("change"));
}

export const followHealth = () => poll(undefined, pause, examine);
