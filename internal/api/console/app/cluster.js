// The members of the cluster, their backups and their load.

import { bytes, count, h, seconds, table } from "./dom.js";
import { call, request } from "./api.js";
import { backupTable } from "./backups.js";
import { poll } from "./poll.js";
import { topTables } from "./top.js";

const pause = 2000; // milliseconds
const usualLag = 1000; // log entries that a member may lack under load, because members are not asked at the same moment

function lag(catchingUp, behind) {
  if (!catchingUp) return behind < usualLag ? "up to date" : `${count(behind)} entries behind`;
  const what = catchingUp.phase === "fetching" ? "fetching a snapshot" : `${count(behind)} entries behind`;
  return catchingUp.seconds_left ? `${what}, about ${seconds(catchingUp.seconds_left)} left` : what;
}

const usualReplicaLag = 3000; // milliseconds; a read replica asks the leader once a second

function replicaLag({ cut_off: cutOff, lag_ms: ms = 0 }) {
  if (cutOff) return h("span", { class: "problem" }, `cut off, up to ${seconds(ms / 1000)} behind`);
  return ms < usualReplicaLag ? "up to date" : `${seconds(ms / 1000)} behind`;
}

function memberRow(m, committed) {
  const role = h("td", {}, m.role === "leader" ? h("span", { class: "badge" }, "leader") : m.is_read_replica ? "read replica" : m.role);
  const name = h("th", { scope: "row", title: m.id }, m.name || "not started");
  if (m.error) return h("tr", {}, name, role, h("td", { class: "problem wrap", colspan: "5" }, m.error));
  const behind = Math.max(0, committed - m.applied);
  return h("tr", {}, name, role, h("td", { class: "right" }, m.read_replica && !m.catching_up ? replicaLag(m.read_replica) : lag(m.catching_up, behind)),
    h("td", { class: "right" }, bytes(m.data_bytes ?? 0)),
    h("td", { class: m.stall_seconds ? "right problem" : "right" }, m.stall_seconds ? `blocked for ${seconds(m.stall_seconds)}` : bytes(m.disk_bytes ?? 0)),
    h("td", {}, m.version), h("td", { class: "mono muted" }, m.id));
}

export async function clusterView(signal) {
  const members = h("tbody", {});
  const facts = h("dl", { class: "facts" });
  const problems = h("div", { role: "alert" });
  const backups = backupTable();
  const showMembers = async () => {
    const [{ members: all }, status] = await Promise.all([request("/keelson/members").then((r) => r.json()), call("maintenance/status")]);
    facts.replaceChildren(...Object.entries({
      Revision: count(status.header.revision), Term: status.raftTerm, "API of etcd": status.version,
      Data: `${bytes(Number(status.dbSize))} of ${bytes(Number(status.dbSizeQuota))}`,
    }).map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value))));
    const committed = Math.max(...all.map((m) => m.committed ?? 0));
    members.replaceChildren(...all.map((m) => memberRow(m, committed)));
    backups.update(all);
    problems.replaceChildren(...(status.errors ?? []).map((text) => h("p", { class: "problem" }, text)));
  };
  const top = topTables();
  const failed = (err) => problems.replaceChildren(h("p", { class: "problem" }, `This view is out of date. ${err.message}`));
  poll(signal, pause, () => Promise.all([showMembers(), top.update()]).catch(failed));
  return {
    title: "Cluster",
    element: h("div", { class: "page" }, h("h1", { class: "unseen" }, "Cluster"), problems, facts,
      h("h2", {}, "Members"), table("Members", ["Name", "Role", ["Lag", "right"], ["Data", "right"], ["Disk", "right"], "Version", "ID"], members), backups.element, top.element),
  };
}
