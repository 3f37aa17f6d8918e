// The Ring view: the members, their shares of the data and their health.

import { get } from "./api.js";
import { backupAge, lastBackupStatus, shippingFacts } from "./backups.js";
import { changes } from "./changes.js";
import { draw, duration, facts, make, panel, update } from "./dom.js";
import { graphs } from "./graphs.js";
import { colour, disks, percent, placement, resources, sample } from "./nodes.js";
import { user } from "./session.js";

/** Draws the rebalance progress as a thin inner ring. */
function transfers(moving) {
  if (!moving) return null;
  const round = 2 * Math.PI * 28;
  const part = (name, length) => draw("circle", {
    cx: 50, cy: 50, r: 28, class: name, "stroke-dasharray": `${length} ${round}`, transform: "rotate(-90 50 50)",
  });
  return [part("moving", round), part("arrived", round * moving.arrived / Math.max(moving.buckets, 1))];
}

function circle(ring) {
  const round = 2 * Math.PI * 38;
  let from = 0;
  const arcs = ring.members.map((member, at) => {
    const length = (member.share ?? 0) * round;
    const arc = draw("circle", {
      cx: 50, cy: 50, r: 38, fill: "none", "stroke-width": 12, stroke: colour(at),
      "stroke-dasharray": `${Math.max(length - 0.6, 0)} ${round}`, "stroke-dashoffset": -from,
      transform: "rotate(-90 50 50)", opacity: member.state === "down" ? 0.25 : 1,
    }, draw("title", {}, `${member.name}: ${percent(member.share)}`));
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

function overview(ring, backups) {
  const { moving, members, quorum } = ring;
  const load = members.reduce((sum, { stats }) => sum + (stats?.ops_per_second ?? 0), 0);
  return make("div", { class: "ring" }, circle(ring), facts([
    ring.saved_by && ["Writes", make("span", { class: "bad" }, `blocked while ${ring.saved_by} takes a backup`)],
    ring.restore && ["Writes", make("span", { class: "bad" }, ring.restore)],
    ring.standby && ["Writes", make("span", { class: "fair" }, ring.writes_stopped ? `stopped in favour of cluster ${ring.writes_stopped.successor}` : "refused until this standby is promoted")],
    ring.intents?.overdue > 0 && ["Transactions", make("span", { class: "bad" }, `${ring.intents.overdue} blocked; kvs ring transactions lists them`)],
    moving && ["Rebalance", progress(moving)],
    ["Cluster", ring.cluster_name],
    ["Load", `${Math.round(load).toLocaleString()} ops/s`],
    ["Quorum", `${quorum.n},${quorum.w},${quorum.r}`],
    ["Layout", `version ${ring.layout_version}, ${ring.buckets} buckets`],
    backups && ["Last backup", backupAge(backups)],
    ...shippingFacts(backups ?? {}),
  ]));
}

export function show(view) {
  const element = make("div", {}, panel("Ring", "…"));
  const changing = user.admin ? changes() : null;
  const traffic = graphs();
  view.replaceChildren(traffic.element, element, changing?.element ?? "");
  const refresh = async () => {
    const ring = await get("/v1/ring");
    ring?.members.sort((a, b) => a.name.localeCompare(b.name, undefined, { numeric: true }));
    changing?.update(ring);
    if (!ring) return update(element, make("div", {}, panel("Ring", "The node has not joined a ring yet.")));
    const { nodes } = await get("/v1/nodes");
    for (const member of ring.members) member.stats = nodes.find(({ id }) => id === member.id)?.stats;
    await sample(ring.members);
    update(element, make("div", {}, panel("Ring", overview(ring, lastBackupStatus)), panel("Nodes", resources(ring)), panel("Placement", placement(ring)), panel("Disks", disks(ring))));
    await traffic.refresh();
  };
  return { refresh };
}
