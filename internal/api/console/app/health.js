// The first screen: is the cluster healthy? The verdict, quorum, backup and space, the findings, and the last hour.

import { bytes, h } from "./dom.js";
import { health, votes } from "./examination.js";
import { renew } from "./poll.js";
import { trendCharts } from "./trend.js";

/** A tile's state is good, warning, critical, or none for what is neither good nor bad. */
const tile = (title, state, value, ...details) => h("section", { class: `tile ${state}` }, h("h2", {}, title), h("strong", {}, value), h("p", {}, details));

/** Returns the severity of the worst problem whose ID matches, or undefined. */
const severityOf = ({ findings }, pattern) => findings.find((f) => f.severity !== "note" && pattern.test(f.id))?.severity;

function quorumTile(examination) {
  const { members, datastore } = examination;
  if (datastore) {
    const lost = severityOf(examination, /^datastore-unavailable/);
    return tile("SQL database", lost ?? "good", lost ? "Not usable" : "In use", "The servers need no quorum.");
  }
  const { all, up, needed } = votes(examination);
  const leader = members.find((m) => m.leader && m.answers);
  const spare = up - needed;
  if (up === 0 && members.some((m) => m.read_replica && m.answers)) return tile("Quorum", "critical", "Unknown", "No voter answers this read replica.");
  const silent = members.filter((m) => !m.answers && !m.read_replica).map((m) => m.name);
  return tile("Quorum", spare < 0 || !leader ? "critical" : up < all ? "warning" : "good", `${up} of ${all} ${all === 1 ? "voter" : "voters"}`,
    spare < 0 ? `Lost: ${needed} are needed.` : `${leader ? `${leader.name} leads.` : "No leader answers."} Survives ${spare || "no"} ${spare > 1 ? "failures" : "failure"}.`,
    silent.length > 0 && ` No answer from ${silent.join(", ")}.`);
}

function replicaTile(examination) {
  const replicas = examination.members.filter((m) => m.read_replica);
  if (!replicas.length) return undefined;
  const troubled = new Set(examination.findings.filter((f) => f.id.startsWith("replica-")).flatMap((f) => f.members));
  const good = replicas.filter((m) => m.answers && !troubled.has(m.name)).length;
  return tile("Read replicas", good < replicas.length ? "warning" : "good", `${good} of ${replicas.length} in step`, "They do not count for the quorum.");
}

function backupTile(examination) {
  const stores = Object.keys(examination.backups);
  if (!stores.length) return tile("Backup", "none", "None", "No member has ", h("code", {}, "--backup"), ".");
  const problem = severityOf(examination, /^backup-/);
  const current = Object.values(examination.backups).every(Boolean);
  return tile("Backup", problem ?? (current ? "good" : "none"), problem ? "Needs attention" : current ? "Up to date" : "Not confirmed", stores.join(", "));
}

function spaceTile(examination) {
  const { data_bytes: used, quota_bytes: quota } = examination;
  const problem = severityOf(examination, /^(quota-|alarm-nospace|disk-(full|nearly-full|smaller))/);
  return tile("Space", problem ?? "good", quota ? `${bytes(used)} of ${bytes(quota)}` : bytes(used),
    quota ? `${Math.floor(100 * used / quota)} % of the quota.` : "There is no quota.", problem && " See the findings.");
}

function findingElement(f) {
  return h("li", { class: `finding ${f.severity}` },
    h("h3", {}, h("span", { class: "severity" }, f.severity), " ", f.happened), h("p", {}, f.meaning), h("p", {}, h("strong", {}, "What to do: "), f.advice),
    f.command && h("pre", { class: "code" }, f.command), h("p", { class: "muted" }, `${f.id}, ${f.certainty}`));
}

function verdict({ findings, unchecked }) {
  const problems = findings.filter((f) => f.severity !== "note");
  if (problems.length) return [problems[0].severity, `${problems[0].severity === "critical" ? "Critical" : "Needs attention"}: ${problems.length} ${problems.length === 1 ? "problem" : "problems"}`];
  return unchecked ? ["none", "No problems found, but not everything was checked"] : ["good", "Healthy"];
}

function summary({ examination, problem }) {
  if (problem || !examination) return h("h1", { class: "verdict none" }, problem ? "Health unknown" : "Examining …");
  const [state, text] = verdict(examination);
  return [
    h("h1", { class: `verdict ${state}` }, text),
    h("div", { class: "tiles" }, quorumTile(examination), replicaTile(examination), backupTile(examination), spaceTile(examination)),
    examination.findings.length > 0 && h("ul", { class: "findings", "aria-label": "Findings" }, examination.findings.map(findingElement)),
    examination.unchecked?.map((text) => h("p", { class: "checked" }, `Not checked: ${text}.`)) ?? [],
    h("p", { class: "checked muted" }, `Checked from ${examination.self}: ${examination.checked.join(", ")}. `, h("a", { class: "inline", href: "#/cluster/" }, "All members")),
  ];
}

export async function healthView(signal) {
  const top = h("div", {});
  const show = () => renew(top, summary(health));
  health.addEventListener("change", show, { signal });
  show();
  return { title: "Health", element: h("div", { class: "page" }, top, trendCharts(signal)) };
}
