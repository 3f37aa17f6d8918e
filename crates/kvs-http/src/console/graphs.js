// Graphs of the cluster's request rate, latency and errors in the last hour. The nodes keep the history.

import { get } from "./api.js";
import { draw, make, quiet, timeOfDay, update } from "./dom.js";

const HOUR_SECONDS = 3600;
/** The minimum time between two reads, in ms. */
const PERIOD = 5000;

const number = (value) => value.toLocaleString(undefined, { notation: "compact", maximumSignificantDigits: 3 });
const perSecond = (value) => `${number(value)}/s`;
const latency = (us) => us < 1000 ? `${number(us)} µs` : us < 1e6 ? `${number(us / 1000)} ms` : `${number(us / 1e6)} s`;

/** Each line has a class, a label, and a function that returns its value at a point, or null. */
const GRAPHS = [
  { title: "Requests", format: perSecond, lines: [["accent", "", (it, seconds) => it.requests / seconds]] },
  { title: "Latency", format: latency, lines: [["accent", "p50", (it) => it.p50_us], ["fair", "p99", (it) => it.p99_us]] },
  { title: "Errors", format: perSecond, lines: [["bad", "", (it, seconds) => it.errors / seconds]] },
];

/** Returns the round number at the top of an axis. */
function axisTop(peak) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(peak, 1)));
  return unit * [1, 2, 4, 6, 8, 10].find((factor) => factor * unit >= peak);
}

/** Draws a graph, with the values of the point that is `selected` intervals old. */
function graph({ title, format, lines }, { points, interval_seconds: seconds }, selected) {
  const series = lines.map(([colour, label, read]) => ({ colour, label, values: points.map((it) => read(it, seconds)) }));
  const peak = Math.max(0, ...series.flatMap(({ values }) => values));
  const top = axisTop(peak);
  const x = (age) => HOUR_SECONDS - age * seconds;
  // `h0` draws a dot for a point between two gaps.
  const line = (values) => values.map((value, age) =>
    value === null ? "" : `${values[age - 1] == null ? "M" : "L"}${x(age)} ${(100 - 100 * value / top).toFixed(1)}h0`).join("");
  const labels = (name, texts) => make("div", { class: name, "aria-hidden": "true" }, texts.map((text) => make("span", {}, text)));
  return make("figure", { class: "graph" },
    make("figcaption", {}, make("span", {}, title), series.map(({ colour, label, values }) =>
      make("span", { class: colour }, label, " ", make("strong", {}, values[selected] == null ? "–" : format(values[selected]))))),
    labels("y", [format(top), format(top / 2), "0"]),
    draw("svg", { viewBox: `0 0 ${HOUR_SECONDS} 100`, preserveAspectRatio: "none", role: "img", "aria-label": `${title} in the last hour, at most ${format(peak)}` },
      draw("path", { class: "rule", d: [0, 50, 100].map((y) => `M0 ${y}H${HOUR_SECONDS}`).join("") }),
      series.map(({ colour, values }) => draw("path", { class: colour, d: line(values) })),
      selected ? draw("path", { class: "quiet", d: `M${x(selected)} 0V100` }) : null),
    labels("x", ["1 h ago", "30 min", "now"]));
}

/** Returns the panel, and the function that refreshes it. Pointing at a graph shows the values at that time. */
export function graphs() {
  let [traffic, read_at, selected] = [{ points: [], interval_seconds: 10, missing_nodes: [] }, 0, 0];
  const element = make("section", { class: "panel", onpointermove: point, onpointerdown: point, onpointerleave: point }, make("div"));

  function render() {
    const at = timeOfDay(read_at - selected * traffic.interval_seconds * 1000);
    update(element.firstChild, make("div", {},
      make("div", { class: "toolbar" }, make("h2", {}, "Last hour"), quiet(traffic.points.length ? `All nodes, at ${at}` : "Waiting for the first point")),
      make("div", { class: "graphs" }, GRAPHS.map((it) => graph(it, traffic, selected))),
      traffic.missing_nodes.length ? make("p", { class: "fair" }, `No data from ${traffic.missing_nodes.join(", ")}.`) : null));
  }

  function point({ target, clientX }) {
    const box = target.closest("svg")?.getBoundingClientRect();
    selected = box ? Math.max(0, Math.round((box.right - clientX) / box.width * HOUR_SECONDS / traffic.interval_seconds)) : 0;
    render();
  }

  async function refresh() {
    if (Math.abs(Date.now() - read_at) < PERIOD) return;
    traffic = await get("/console/api/traffic");
    read_at = Date.now();
    render();
  }
  render();
  return { element, refresh };
}
