// Describes backups and a standby, from the status in `/v1/backups`.

import { bytes, duration, facts, make, quiet, time } from "./dom.js";

/** How far the age of the last backup may exceed two intervals, in ms. The alert uses the same threshold. */
const GRACE_MS = 600_000;
/** The lags at which the alerts fire, in ms. That of a standby is in addition to its delay. */
const BACKUP_LAG_MAX_MS = 60_000;
const STANDBY_LAG_MAX_MS = 120_000;

/** Returns a badge with the age of the last good backup. */
export function backupAge({ schedule, last_good, failures, standby }) {
  if (standby) return make("span", { class: "badge quiet" }, "none on a standby");
  if (!last_good) return make("span", { class: `badge ${failures ? "bad" : "quiet"}` }, schedule ? "none yet" : "not scheduled");
  const age_ms = Math.max(Date.now() - last_good.started_ms, 0);
  const is_overdue = schedule && age_ms > 2 * schedule.every_ms + GRACE_MS;
  const [colour, note] = is_overdue ? ["bad", ", overdue"] : failures ? ["fair", ", failed since"] : [schedule ? "good" : "quiet", ""];
  return make("span", { class: `badge ${colour}` }, `${duration(age_ms / 1000)} ago${note}`);
}

const failure = ({ at_ms, node, error }) => make("span", { class: "bad" }, `${time(at_ms)} on ${node}: ${error}`);

const exact = (ms) => time(ms, "medium");
const lag = ({ lag_ms, error }, max_ms) =>
  make("span", { class: `badge ${lag_ms > max_ms ? "bad" : error ? "fair" : "good"}` }, `${duration(lag_ms / 1000)} behind`);

function continuousFacts(backup) {
  const { from_ms, until_ms, records_ms, error, gap } = backup;
  return [
    ["Continuous backup", lag(backup, BACKUP_LAG_MAX_MS)],
    ["Restorable", from_ms ? `${exact(from_ms)} to ${exact(until_ms)}` : make("span", { class: "fair" }, "waiting for a base")],
    records_ms && ["Plain records", `as of a base; the newest is from ${exact(records_ms)}`],
    error && ["Shipping error", make("span", { class: "bad" }, error)],
    gap && ["Last gap", make("span", { class: "fair" }, `${exact(gap.at_ms)}: ${gap.reason}`)],
  ];
}

function standbyFacts(standby) {
  const { phase, cluster, time_ms, records_ms, delay_ms, error } = standby;
  return [
    ["Standby", `${phase}${cluster ? `; the primary is ${cluster}` : ""}`],
    time_ms && ["Data as of", make("span", {}, `${exact(time_ms)} `, lag(standby, delay_ms + STANDBY_LAG_MAX_MS))],
    delay_ms && ["Delay", duration(delay_ms / 1000)],
    records_ms && ["Plain records", `as of the base from ${exact(records_ms)}`],
    error && ["Standby error", make("span", { class: "bad" }, error)],
  ];
}

/** Returns the rows for `facts` about a continuous backup or a standby. */
export const shippingFacts = ({ continuous, standby }) => standby ? standbyFacts(standby) : continuous ? continuousFacts(continuous) : [];

export function backupDetails(status) {
  const { schedule, running, last_good, last_failure, failures, next_ms, retention_failure } = status;
  if (!schedule && !last_good && !shippingFacts(status).length) return quiet("This node has no backup schedule.");
  return facts([
    ["Last good backup", backupAge(status)],
    last_good && ["Archive", `${last_good.location} (${bytes(last_good.size)}, ${last_good.rows.toLocaleString()} rows, by ${last_good.node})`],
    ["Schedule", schedule ? `every ${duration(schedule.every_ms / 1000)} to ${schedule.to}, keeping ${schedule.keep}` : "none on this node"],
    running ? ["Running", `on ${running.node} since ${time(running.started_ms)}`] : next_ms && ["Next backup", time(next_ms)],
    failures && last_failure && ["Last failure", failure(last_failure)],
    retention_failure && ["Old backups not deleted", failure(retention_failure)],
    ...shippingFacts(status),
  ]);
}
