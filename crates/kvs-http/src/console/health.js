// Describes the health of the node and its ring, with advice for the operator.

import { count, time, timeOfDay } from "./dom.js";

const STATES = { readonly: ["read-only", "fair"], no_quorum: ["no quorum", "bad"] };
const NAMED_BUCKETS_MAX = 10;
const REMOVE_ADVICE = "remove it under “Change the ring” and tick “Permanently lost”";

/** @typedef {{ stall?: string, stepped_down: boolean, damage?: string, waits_for?: string[], scrub_error?: string,
 *   last_sync_age_seconds: number, last_scrub_age_seconds?: number }} Disk */

/** @type {(disk: Disk) => "stalled" | "damaged" | "ok"} */
export const diskState = ({ stall, damage }) => stall ? "stalled" : damage ? "damaged" : "ok";

/** @type {(member: { name: string, disk?: Disk }) => string[]} */
const diskProblems = ({ name, disk }) => [
  disk?.stall && `The disk of ${name} has stalled: ${disk.stall}.${disk.stepped_down ? " Other replicas serve its buckets." : ""}`,
  disk?.damage && `The disk of ${name} is damaged: ${disk.damage}.`,
  disk?.waits_for && `The recovery of ${name} is waiting for ${disk.waits_for.join(", ")} to come back.`,
  disk?.scrub_error && `The last scrub of ${name} failed: ${disk.scrub_error}.`,
].filter(Boolean);

/** Returns the label and colour of the status badge. `not_ready` is the reason from /readyz, if any. */
export function badge(not_ready, ring) {
  if (!ring) return ["starting", "fair"];
  if (!ring.members.some(({ id }) => id === ring.node)) return ["not in the ring", "fair"];
  if (ring.state !== "healthy") return STATES[ring.state] ?? [ring.state, "fair"];
  for (const [state, colour] of [["down", "bad"], ["suspect", "fair"], ["recovering", "fair"]]) {
    const members = ring.members.filter((member) => member.state === state).length;
    if (members) return [`degraded: ${count(members, "node")} ${state}`, colour];
  }
  if (ring.unavailable_buckets) return ["partly unavailable", "bad"];
  for (const state of ["stalled", "damaged"]) {
    const disks = ring.members.filter(({ disk }) => disk && diskState(disk) === state).length;
    if (disks) return [`degraded: ${count(disks, "disk")} ${state}`, "bad"];
  }
  return not_ready ? ["not ready", "fair"] : ["healthy", "good"];
}

/** Returns advice for a member that is down. */
function advice({ name, leaving }, { quorum, moving }) {
  if (quorum.n === 1) {
    return `Its data has no other replica and is unavailable. Restart it with its data directory. If the directory is lost, ${REMOVE_ADVICE}; its data is then lost.`;
  }
  if (moving?.waits_for?.includes(name)) {
    return `The rebalance is waiting for it. Restart it with its data directory. If it cannot be recovered, ${REMOVE_ADVICE}.`;
  }
  if (leaving) return "It is being decommissioned, and needs no restart as long as the rebalance makes progress.";
  return `Restart it with its data directory; it will catch up from the other nodes. If it cannot be recovered, ${REMOVE_ADVICE}.`;
}

/** Describes the unavailable buckets, and names the first few. */
function unavailable({ unavailable_buckets: ids, buckets }) {
  const named = ids.slice(0, NAMED_BUCKETS_MAX).join(", ") + (ids.length > NAMED_BUCKETS_MAX ? ", …" : "");
  return `Unavailable: ${ids.length} of ${buckets} buckets, about ${(100 * ids.length / buckets).toFixed(1)}% of the keys (${named}).`;
}

/** Says why a primary refuses writes. */
export const writesStopped = ({ successor, at_ms, is_promoted }) => `This cluster has refused writes since ${time(at_ms, "medium")}, ` +
  (is_promoted ? `because cluster ${successor} has replaced it.` : `for a switch to cluster ${successor}.`);

/** Returns the current problems as messages. Only an admin gets advice. */
export function problems(not_ready, ring, is_admin) {
  const down = (ring?.members ?? []).filter(({ state }) => state === "down");
  return [
    ...(not_ready ? [`This node is not ready: ${not_ready}`] : []),
    ...(ring?.unavailable_buckets ? [unavailable(ring)] : []),
    ...(ring?.voter_warning && is_admin ? [ring.voter_warning] : []),
    ...(ring?.restore ? [ring.restore] : []),
    ...(ring?.writes_stopped ? [writesStopped(ring.writes_stopped)] : []),
    ...(ring?.warning ? [ring.warning] : []),
    ...(ring?.members ?? []).flatMap(diskProblems),
    ...down.map((member) => `${member.name} (${member.address}) is down. ${is_admin ? advice(member, ring) : ""}`),
  ];
}

/** Returns the messages for an unreachable node. `ring` is the last status that it reported. */
export function unreachable({ ring, at }) {
  const others = (ring?.members ?? []).filter(({ id, state }) => id !== ring.node && state !== "down");
  const named = others.map(({ name, address }) => `${name} (${address.replace(/:\d+$/, "")})`).join(", ");
  return [
    `This node is not responding. The page shows its state as of ${timeOfDay(at)}.`,
    ...(named ? [`To see the ring, open the console of another node, on its HTTP port (8343 by default): ${named}.`] : []),
  ];
}
