// The Activity view: the last hour's traffic, the hottest and the biggest keys, and the slow log.

import { get } from "./api.js";
import { bytes, count, duration, make, panel, quiet, short, table, time, update } from "./dom.js";
import { graphs } from "./graphs.js";
import { keyHash } from "./key.js";
import { user } from "./session.js";
import { typeName } from "./types.js";

const [KEYS, COMMANDS] = [20, 100];

const keyLink = ({ key, db }) => make("a", { class: "key", href: `/?db=${db}${keyHash(key)}` }, key);
const rate = (ops) => ops < 0.1 ? "< 0.1" : ops.toLocaleString(undefined, { minimumFractionDigits: 1, maximumFractionDigits: 1 });
const missing = (nodes) => nodes.length ? make("p", { class: "fair" }, `No data from ${nodes.join(", ")}.`) : null;

async function hottest() {
  const { keys, missing_nodes } = await get(`/v1/top/hot?limit=${KEYS}`);
  const row = (it) => [keyLink(it), String(it.db), rate(it.ops_per_second)];
  return [keys.length ? table(["Key", "#Database", "#Ops/s"], keys.map(row)) : quiet("No key is busy at the moment."), missing(missing_nodes)];
}

async function biggest() {
  const { keys, scanned_keys, complete, age_seconds, error } = await get(`/v1/top/big?limit=${KEYS}`);
  const row = (it) => [keyLink(it), typeName(it.type), String(it.db), bytes(it.size_bytes)];
  // A restricted user doesn't get the number of keys.
  const scanned = scanned_keys === null ? "" : ` (${count(scanned_keys, "key")})`;
  return [keys.length ? table(["Key", "Type", "#Database", "#Size"], keys.map(row)) : null,
    error ? make("p", { class: "bad" }, `The last scan is incomplete${scanned}: ${error}`)
      : quiet(complete ? `From a scan ${duration(age_seconds)} ago${scanned}.` : `Scanning${scanned}…`)];
}

async function slowLog() {
  const { entries, missing_nodes } = await get(`/v1/slowlog?limit=${COMMANDS}`);
  const row = (it) => [make("code", {}, short(it.command.join(" "))), `${(it.duration_us / 1000).toFixed(1)} ms`, time(it.time_ms, "medium"),
    it.node, `${it.client} ${it.client_name}`.trim()];
  return [entries.length ? table(["Command", "#Duration", "#Time", "Node", "Client"], entries.map(row)) : quiet("No command has been slow."),
    missing(missing_nodes)];
}

export function show(view) {
  const parts = [["Hottest keys", hottest], ["Biggest keys", biggest], ...(user.inspect ? [["Slow log", slowLog]] : [])]
    .map(([title, read]) => ({ element: panel(title, quiet("…")), title, read }));
  const [hot, big, ...rest] = parts.map(({ element }) => element);
  const traffic = graphs();
  view.replaceChildren(traffic.element, make("div", { class: "columns" }, hot, big), ...rest);
  return { refresh: () => Promise.all([traffic.refresh(), ...parts.map(async ({ element, title, read }) => update(element, panel(title, await read())))]) };
}
