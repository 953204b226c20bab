// Charts of the last hour, which the member that serves this page keeps.

import { bytes, count, h, seconds } from "./dom.js";
import { request } from "./api.js";
import { Chart } from "./chart.js";
import { poll } from "./poll.js";

const pause = 2500; // milliseconds
const length = 3600_000; // milliseconds

const perSecond = (n) => (n < 10 ? n.toFixed(1) : count(Math.round(n)));
const latency = (s) => (s < 0.001 ? `${Math.round(s * 1e6)} µs` : s < 1 ? `${(s * 1000).toFixed(s < 0.01 ? 1 : 0)} ms` : seconds(s));

export function trendCharts(signal) {
  const charts = [
    new Chart("Writes per second", { puts: "puts", deletes: "deletes" }, perSecond),
    new Chart("Latency, 99th percentile", { sync: "disk sync", apply: "apply" }, latency),
    new Chart("Space", { data: "data", files: "files" }, bytes),
  ];
  const note = h("p", { class: "muted" });
  let points = [];
  poll(signal, pause, async () => {
    try {
      points.push(...await (await request(`/ui/api/trend?after=${points.at(-1)?.time ?? 0}`, { signal })).json());
      note.textContent = "As this member has measured it: the last hour, or the time since its start.";
    } catch (err) {
      note.textContent = `The charts are out of date. ${err.message}`;
    }
    points = points.filter((p) => p.time >= points.at(-1).time - length);
    charts.forEach((chart) => chart.draw(points));
  });
  return h("div", {}, h("div", { class: "charts" }, charts.map((chart) => chart.element)), note);
}
