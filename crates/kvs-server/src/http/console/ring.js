// The Ring view: the members, their shares of the data and their health.

import { get, metrics } from "./api.js";
import { changes } from "./changes.js";
import { bytes, sparkline, draw, duration, make, table, update } from "./dom.js";

const COLOURS = ["#3f7fd9", "#d9822b", "#3a9d6a", "#b0539f", "#8a7a2c", "#2a9aa8", "#c4504a", "#7561c9"];
const STATES = { up: "good", suspect: "fair", recovering: "fair", down: "bad" };
const colour = (at) => COLOURS[at % COLOURS.length];
/** The number of samples in a sparkline. */
const SAMPLES = 40;

const load = new Map();
const latency = new Map();
let before = null;

function record(series, id, value) {
  const values = [...(series.get(id) ?? []), value].slice(-SAMPLES);
  series.set(id, values);
}

/** Samples each member's traffic and latency since the previous call. Returns all metrics. */
async function sample(ring) {
  const sums = new Map();
  const add = (key, value) => sums.set(key, (sums.get(key) ?? 0) + value);
  const all = await metrics();
  for (const { name, labels, value } of all) {
    if (/^kvs_peer_(received|sent)_bytes_total$/.test(name)) add(`bytes ${labels.peer}`, value);
    if (labels.channel === "control" && name === "kvs_peer_request_duration_seconds_sum") add(`time ${labels.peer}`, value);
    if (labels.channel === "control" && name === "kvs_peer_request_duration_seconds_count") add(`count ${labels.peer}`, value);
    if (name === "kvs_redis_command_duration_seconds_sum") add(`time ${ring.node}`, value);
    if (name === "kvs_redis_command_duration_seconds_count") add(`count ${ring.node}`, value);
  }
  const now = performance.now() / 1000;
  if (before) {
    const delta = (key) => Math.max((sums.get(key) ?? 0) - (before.sums.get(key) ?? 0), 0);
    for (const { id } of ring.members) {
      const count = delta(`count ${id}`);
      record(load, id, (id === ring.node ? count : delta(`bytes ${id}`)) / (now - before.at));
      record(latency, id, count ? (delta(`time ${id}`) / count) * 1000 : 0);
    }
  }
  before = { sums, at: now };
  return all;
}

/** Draws the rebalance progress as a thin inner ring. */
function transfers(moving) {
  if (!moving) return null;
  const round = 2 * Math.PI * 28;
  const part = (name, length) => draw("circle", {
    cx: 50, cy: 50, r: 28, class: name, "stroke-dasharray": `${length} ${round}`, transform: "rotate(-90 50 50)",
  });
  return [part("moving", round), part("arrived", round * moving.arrived / Math.max(moving.buckets, 1))];
}

const swatch = (at) => draw("svg", { class: "swatch", viewBox: "0 0 1 1", "aria-hidden": "true" }, draw("rect", { width: 1, height: 1, fill: colour(at) }));

function circle(ring) {
  const round = 2 * Math.PI * 38;
  let from = 0;
  const arcs = ring.members.map((member, at) => {
    const length = (member.share ?? 0) * round;
    const arc = draw("circle", {
      cx: 50, cy: 50, r: 38, fill: "none", "stroke-width": 12, stroke: colour(at),
      "stroke-dasharray": `${Math.max(length - 0.6, 0)} ${round}`, "stroke-dashoffset": -from,
      transform: "rotate(-90 50 50)", opacity: member.state === "down" ? 0.25 : 1,
    }, draw("title", {}, `${member.name}: ${((member.share ?? 0) * 100).toFixed(1)} %`));
    from += length;
    return arc;
  });
  const up = ring.members.filter((member) => member.state !== "down").length;
  return draw("svg", { viewBox: "0 0 100 100", role: "img", "aria-label": `${up} of ${ring.members.length} members are up` },
    arcs, transfers(ring.moving), draw("text", { x: 50, y: 51 }, `${up} / ${ring.members.length}`), draw("text", { x: 50, y: 60, class: "quiet" }, "members up"));
}

/** Shows the rebalance progress as a bar. */
function progress({ buckets, arrived, seconds_left, waits_for = [] }) {
  const left = seconds_left === undefined ? "" : `, about ${duration(seconds_left)} left`;
  return make("div", {}, make("progress", { max: buckets, value: arrived }),
    `${arrived} of ${buckets} buckets moved${waits_for.length ? `. Waiting for ${waits_for.join(", ")} to come back` : left}`);
}

export function show(view) {
  const element = make("div", { class: "panel" }, "…");
  const members = make("div", { class: "panel", hidden: true });
  const changing = changes();
  view.replaceChildren(element, members, changing.element);
  const refresh = async () => {
    const ring = await get("/v1/ring");
    changing.update(ring);
    members.hidden = !ring;
    if (!ring) {
      element.replaceChildren("The node has not joined a ring yet.");
      return;
    }
    ring.members.sort((a, b) => a.name.localeCompare(b.name));
    const all = await sample(ring);
    const gauge = (name) => all.find((metric) => metric.name === name)?.value;
    const { moving } = ring;
    const about = [
      ...(ring.saved_by ? [["Writes", make("span", { class: "badge bad" }, `blocked while ${ring.saved_by} takes a backup`)]] : []),
      ...(moving ? [["Rebalance", progress(moving)]] : []),
      ["Quorum", `${ring.quorum.n},${ring.quorum.w},${ring.quorum.r}`],
      ["Layout", `version ${ring.layout_version}, ${ring.buckets} buckets`],
      ["Feature level", ring.members.every((member) => member.level > ring.level) ? `${ring.level}; kvs ring upgrade raises it` : String(ring.level)],
      ["Disk (this node)", `${bytes(gauge("kvs_disk_free_bytes") ?? 0)} of ${bytes(gauge("kvs_disk_size_bytes") ?? 0)} free`],
      ["Memory (this node)", bytes(gauge("kvs_process_resident_memory_bytes") ?? 0)],
    ];
    update(element, make("div", { class: "panel" }, make("h2", {}, "Ring"), make("div", { class: "ring" }, circle(ring),
      make("dl", {}, about.map(([name, value]) => [make("dt", {}, name), make("dd", {}, value)])))));
    const rows = ring.members.map((member, at) => {
      const [loads, latencies] = [load.get(member.id) ?? [], latency.get(member.id) ?? []];
      const is_local = member.id === ring.node;
      const last = (values) => values.at(-1) ?? 0;
      return [
        make("span", {}, swatch(at), member.name, is_local ? " (this node)" : ""),
        make("span", { class: `badge ${member.leaving ? "fair" : STATES[member.state] ?? ""}` }, member.leaving ? "leaving" : member.state ?? "?"),
        member.role ?? "", `${((member.share ?? 0) * 100).toFixed(1)} %`, String(member.hints ?? 0),
        sparkline(loads, is_local ? `${last(loads).toFixed(0)} commands/s` : `${bytes(last(loads))}/s`),
        sparkline(latencies, `${last(latencies).toFixed(2)} ms`), member.address ?? "",
        member.version ? `${member.version} (level ${member.level})` : "",
      ];
    });
    update(members, make("div", { class: "panel" }, make("h2", {}, "Members"),
      table(["Name", "State", "Role", "#Share", "#Hints", "Load", "Latency", "Address", "Version"], rows)));
  };
  return { refresh };
}
