// Line charts over time.

import { h, svg } from "./dom.js";

const longestPause = 30_000; // milliseconds between two values that a line connects
const shortestSpan = 120_000; // milliseconds; a chart begins with it and grows
const tickMinutes = [1, 2, 5, 10, 15], maxTicks = 4;
const width = 360, height = 96; // in the units of the drawing, which is as wide as there is room

/** A chart with one or two lines. lines maps fields of the points to their names, and format turns a value into text. */
export class Chart {
  #fields;
  #format;
  #current;
  #top = h("span", { class: "scale" });
  #axis = h("div", { class: "axis" });
  #drawing = svg("svg", { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", "aria-hidden": "true" });

  constructor(title, lines, format) {
    this.#fields = Object.keys(lines);
    this.#format = format;
    this.#current = this.#fields.map(() => h("strong", {}, "–"));
    this.element = h("figure", { class: "chart" }, h("figcaption", {}, h("h2", {}, title),
      h("div", { class: "legend" }, Object.values(lines).map((name, i) => h("span", { class: `line-${i}` }, name, " ", this.#current[i])))),
    h("div", { class: "plot" }, this.#top, this.#drawing), this.#axis);
  }

  /** Shows points, the oldest first, each with a time in milliseconds. A field that a point lacks leaves a gap. */
  draw(points) {
    const last = points.at(-1);
    if (!last) return;
    const span = Math.max(shortestSpan, last.time - points[0].time);
    const highest = Math.max(...points.flatMap((p) => this.#fields.map((field) => p[field] ?? 0)));
    const scale = ceiling(highest);
    const x = (t) => width - (last.time - t) / span * width;
    const y = (v) => height - 1 - v / scale * (height - 2);
    const line = (field) => points.map((p, i) => {
      if (p[field] === undefined) return "";
      const connected = points[i - 1]?.[field] !== undefined && p.time - points[i - 1].time <= longestPause;
      return `${connected ? "L" : "M"}${x(p.time).toFixed(1)} ${y(p[field]).toFixed(1)}h0`; // h0 draws a lone point
    }).join("");
    const times = ticks(last.time, span);
    this.#drawing.replaceChildren(svg("path", { class: "grid", d: `M0 1H${width}${times.map((t) => `M${x(t).toFixed(1)} 1V${height}`).join("")}` }),
      ...this.#fields.map((field, i) => svg("path", { d: line(field), class: `line-${i}` })));
    this.#axis.replaceChildren(...times.map((t) => {
      const at = new Date(t);
      const label = h("time", { datetime: at.toISOString(), title: at.toString() }, at.toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", hourCycle: "h23" }));
      label.style.left = `clamp(1.2em, ${100 * x(t) / width}%, 100% - 1.2em)`;
      return label;
    }));
    this.#top.textContent = highest ? this.#format(scale) : "";
    this.#fields.forEach((field, i) => { this.#current[i].textContent = last[field] === undefined ? "–" : this.#format(last[field]); });
  }
}

/** Returns a few round times of a span. */
function ticks(end, span) {
  const step = 60_000 * (tickMinutes.find((minutes) => span <= maxTicks * minutes * 60_000) ?? tickMinutes.at(-1));
  const times = [];
  for (let t = Math.ceil((end - span) / step) * step; t <= end; t += step) times.push(t);
  return times;
}

/** The next larger number of the form 1, 2 or 5 times a power of ten. */
function ceiling(value) {
  if (!(value > 0)) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].find((step) => step * power >= value) * power;
}
