// The members of the cluster, and charts of the one that serves this page.

import { bytes, count, h, seconds, table } from "./dom.js";
import { call, request } from "./api.js";
import { backupTable } from "./backups.js";
import { Chart } from "./chart.js";
import { quantile, rate, readMetrics } from "./metrics.js";
import { topTables } from "./top.js";

const sampleInterval = 2000; // milliseconds
const chartWindow = 300; // seconds
const usualLag = 1000; // log entries that a member may lack under load, because members are not asked at the same moment

const observed = ["etcd_mvcc_put_total", "etcd_mvcc_delete_total", "etcd_disk_wal_fsync_duration_seconds", "etcd_server_apply_duration_seconds",
  "etcd_mvcc_db_total_size_in_bytes", "keelson_storage_disk_bytes", "etcd_debugging_mvcc_keys_total", "etcd_server_quota_backend_bytes"];

const perSecond = (n) => (n < 10 ? n.toFixed(1) : count(Math.round(n)));
const latency = (s) => (s < 0.001 ? `${Math.round(s * 1e6)} µs` : s < 1 ? `${(s * 1000).toFixed(s < 0.01 ? 1 : 0)} ms` : seconds(s));

// The charts stay when the user opens another view, with a gap for the time until they are in view again.
const writes = new Chart("Writes per second", ["puts", "deletes"], perSecond, chartWindow);
const latencies = new Chart("Latency, 99th percentile", ["disk sync", "apply"], latency, chartWindow);
const space = new Chart("Space", ["data", "files"], bytes, chartWindow);

function lag(catchingUp, behind) {
  if (!catchingUp) return behind < usualLag ? "up to date" : `${count(behind)} entries behind`;
  const what = catchingUp.phase === "fetching" ? "fetching a snapshot" : `${count(behind)} entries behind`;
  return catchingUp.seconds_left ? `${what}, about ${seconds(catchingUp.seconds_left)} left` : what;
}

function memberRow(m, committed) {
  const role = h("td", {}, m.role === "leader" ? h("span", { class: "badge" }, "leader") : m.role);
  const name = h("th", { scope: "row", title: m.id }, m.name || "not started");
  if (m.error) return h("tr", {}, name, role, h("td", { class: "problem wrap", colspan: "5" }, m.error));
  const behind = Math.max(0, committed - m.applied);
  return h("tr", {}, name, role, h("td", { class: "right" }, lag(m.catching_up, behind)),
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
  let before;
  const sample = async () => {
    const now = await readMetrics(observed);
    const value = (name) => now.values.get(name);
    if (before) {
      writes.add(now.time, [rate(before, now, "etcd_mvcc_put_total"), rate(before, now, "etcd_mvcc_delete_total")]);
      latencies.add(now.time, ["etcd_disk_wal_fsync_duration_seconds", "etcd_server_apply_duration_seconds"].map((name) => quantile(before, now, name, 0.99)));
      space.add(now.time, [value("etcd_mvcc_db_total_size_in_bytes"), value("keelson_storage_disk_bytes")]);
    }
    before = now;
  };
  const top = topTables();
  const update = async () => {
    if (!document.hidden) await Promise.all([showMembers(), sample(), top.update()]);
  };
  await update();
  // The charts need two samples.
  const first = setTimeout(() => update().catch(() => {}), sampleInterval / 4);
  const timer = setInterval(() => update().catch(() => { before = undefined; }), sampleInterval);
  signal.addEventListener("abort", () => { clearTimeout(first); clearInterval(timer); });
  return {
    title: "Cluster",
    element: h("div", { class: "page" }, h("h1", { class: "unseen" }, "Cluster"), problems, facts, h("div", { class: "charts" }, writes.element, latencies.element, space.element),
      h("h2", {}, "Members"), table("Members", ["Name", "Role", ["Lag", "right"], ["Data", "right"], ["Disk", "right"], "Version", "ID"], members), backups.element, top.element),
  };
}
