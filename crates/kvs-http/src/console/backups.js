// Describes scheduled backups, from the status in `/v1/backups`.

import { bytes, duration, facts, make, quiet, time } from "./dom.js";

/** How far the age of the last backup may exceed two intervals, in ms. The alert uses the same threshold. */
const GRACE_MS = 600_000;

/** Returns a badge with the age of the last good backup. */
export function backupAge({ schedule, last_good, failures }) {
  if (!last_good) return make("span", { class: `badge ${failures ? "bad" : "quiet"}` }, schedule ? "none yet" : "not scheduled");
  const age_ms = Math.max(Date.now() - last_good.started_ms, 0);
  const is_overdue = schedule && age_ms > 2 * schedule.every_ms + GRACE_MS;
  const [colour, note] = is_overdue ? ["bad", ", overdue"] : failures ? ["fair", ", failed since"] : [schedule ? "good" : "quiet", ""];
  return make("span", { class: `badge ${colour}` }, `${duration(age_ms / 1000)} ago${note}`);
}

const failure = ({ at_ms, node, error }) => make("span", { class: "bad" }, `${time(at_ms)} on ${node}: ${error}`);

export function backupDetails(status) {
  const { schedule, running, last_good, last_failure, failures, next_ms, retention_failure } = status;
  if (!schedule && !last_good) return quiet("This node has no backup schedule.");
  return facts([
    ["Last good backup", backupAge(status)],
    last_good && ["Archive", `${last_good.location} (${bytes(last_good.size)}, ${last_good.rows.toLocaleString()} rows, by ${last_good.node})`],
    ["Schedule", schedule ? `every ${duration(schedule.every_ms / 1000)} to ${schedule.to}, keeping ${schedule.keep}` : "none on this node"],
    running ? ["Running", `on ${running.node} since ${time(running.started_ms)}`] : next_ms && ["Next backup", time(next_ms)],
    failures && last_failure && ["Last failure", failure(last_failure)],
    retention_failure && ["Old backups not deleted", failure(retention_failure)],
  ]);
}
