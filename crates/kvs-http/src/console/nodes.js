// The tables of the Ring view: the resources of each node, the health of its disk, and its place in the ring.

import { metrics } from "./api.js";
import { bytes, draw, duration, make, sparkline, table } from "./dom.js";
import { diskState } from "./health.js";

const COLOURS = ["#3f7fd9", "#d9822b", "#3a9d6a", "#b0539f", "#8a7a2c", "#2a9aa8", "#c4504a", "#7561c9"];
const STATES = { up: "good", suspect: "fair", recovering: "fair", down: "bad" };
/** The number of samples in a sparkline. */
const SAMPLES = 40;
const UNKNOWN = "–";

export const colour = (at) => COLOURS[at % COLOURS.length];
export const percent = (share = 0) => `${(share * 100).toFixed(1)} %`;

/** The recent samples of each member, by ID. */
const [loads, latencies] = [new Map(), new Map()];
/** The last totals of each peer's control requests, by ID. */
const totals = new Map();

const record = (series, id, value) => series.set(id, [...(series.get(id) ?? []), value].slice(-SAMPLES));

/** Samples the load of each member, and the latency of this node's requests to it since the previous call. */
export async function sample(members) {
  const control = (await metrics()).filter(({ labels }) => labels.channel === "control");
  for (const { id, stats } of members) {
    const [seconds, requests] = ["sum", "count"].map((part) => control
      .filter(({ name, labels }) => labels.peer === id && name === `kvs_peer_request_duration_seconds_${part}`)
      .reduce((sum, { value }) => sum + value, 0));
    const before = totals.get(id) ?? { seconds: 0, requests: 0 };
    if (requests > before.requests) record(latencies, id, 1000 * (seconds - before.seconds) / (requests - before.requests));
    totals.set(id, { seconds, requests });
    record(loads, id, stats?.ops_per_second ?? 0);
  }
}

const swatch = (at) => draw("svg", { class: "swatch", viewBox: "0 0 1 1", "aria-hidden": "true" }, draw("rect", { width: 1, height: 1, fill: colour(at) }));

/** Returns a function that formats a member's `used` bytes, with a gauge if it has a `limit`. All members get the same unit. */
function usage(members, used, limit) {
  const largest = (name) => Math.max(...members.map(({ stats }) => stats?.[name] ?? 0));
  const scale = Math.max(largest(used), largest(limit));
  return ({ [used]: value, [limit]: max }) => {
    if (value == null) return UNKNOWN;
    if (!max) return bytes(value, scale);
    return make("div", {}, `${bytes(value, scale).split(" ")[0]} of ${bytes(max, scale)}`,
      make("meter", { value, max, low: 0.8 * max, high: 0.95 * max, optimum: 0, "aria-hidden": "true" }));
  };
}

/** Returns the table of resources. Each member has the `stats` from `/v1/nodes`, if it reported any. */
export function resources({ members, node }) {
  const columns = [usage(members, "memory_resident_bytes", "memory_budget_bytes"), usage(members, "data_bytes"), usage(members, "disk_used_bytes", "disk_total_bytes")];
  const peak = Math.max(...members.flatMap(({ id }) => loads.get(id) ?? []));
  return table(["Name", "State", "Version", "#Uptime", "#Load", "#CPU", "#Memory", "#Data", "#Disk", "#Clients"], members.map(({ id, name, state, leaving, version, stats }, at) => [
    make("span", {}, swatch(at), name, id === node ? make("span", { class: "quiet" }, " (this node)") : ""),
    make("span", { class: `badge ${leaving && state !== "down" ? "fair" : STATES[state] ?? ""}` }, !leaving ? state : state === "down" ? "down, leaving" : "leaving"),
    version ?? UNKNOWN,
    ...(stats ? [
      duration(stats.uptime_seconds), sparkline(loads.get(id), `${Math.round(stats.ops_per_second).toLocaleString()} ops/s`, peak),
      stats.cpu_percent === null ? UNKNOWN : make("span", { title: `100 % is one of ${stats.cpu_cores} cores` }, `${stats.cpu_percent.toFixed(0)} %`),
      ...columns.map((format) => format(stats)), stats.connections.toLocaleString(),
    ] : Array(7).fill(UNKNOWN)),
  ]));
}

/** @type {(seconds?: number) => string} */
const ago = (seconds) => seconds === undefined ? UNKNOWN : `${duration(seconds)} ago`;

/** @type {(ring: { members: { name: string, disk?: import("./health.js").Disk }[] }) => HTMLElement} */
export const disks = ({ members }) => table(["Name", "Health", "#Last sync", "#Last scrub"], members.map(({ name, disk }) => [
  name, disk ? make("span", { class: diskState(disk) === "ok" ? "good" : "bad" }, diskState(disk)) : UNKNOWN,
  ago(disk?.last_sync_age_seconds), ago(disk?.last_scrub_age_seconds),
]));

export function placement({ members }) {
  return table(["Name", "Address", "Role", "Zone", "#Weight", "#Share", "#Hints", "#Round trip"], members.map((member) => {
    const samples = member.state !== "down" && latencies.get(member.id);
    return [member.name, member.address ?? "", member.role ?? "", member.zone ?? UNKNOWN, String(member.weight ?? UNKNOWN),
      percent(member.share), String(member.hints ?? 0), samples ? sparkline(samples, `${samples.at(-1).toFixed(2)} ms`) : UNKNOWN];
  }));
}
