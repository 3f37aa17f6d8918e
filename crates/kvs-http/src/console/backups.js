// Describes backups and a standby, from the status in `/v1/backups`.

import { get } from "./api.js";
import { bytes, duration, facts, make, quiet, time } from "./dom.js";
import { writesStopped } from "./health.js";
import { user } from "./session.js";

/** How far the age of the last backup may exceed two intervals, in ms. The alert uses the same threshold. */
const GRACE_MS = 600_000;
/** The lags at which the alerts fire, in ms. That of a standby is in addition to its delay. */
const BACKUP_LAG_MAX_MS = 60_000;
const STANDBY_LAG_MAX_MS = 120_000;

/** The last status, or null if it couldn't be read, or the user may not see it. Reading it needs a quorum, so no view waits for it. */
export let lastBackupStatus = null;

export async function refreshBackupStatus() {
  lastBackupStatus = user.inspect ? await get("/v1/backups").catch(() => null) : null;
}

export const isOverdue = ({ schedule, last_good, writes_stopped }) =>
  Boolean(schedule && last_good && !writes_stopped) && Date.now() - last_good.started_ms > 2 * schedule.every_ms + GRACE_MS;
export const isBackupLagging = ({ lag_ms }) => lag_ms > BACKUP_LAG_MAX_MS;
export const isStandbyLagging = ({ lag_ms, delay_ms }) => lag_ms > delay_ms + STANDBY_LAG_MAX_MS;

/** Returns a badge with the age of the last good backup. */
export function backupAge(status) {
  const { schedule, last_good, failures, standby } = status;
  if (standby) return make("span", { class: "badge quiet" }, "none on a standby");
  if (!last_good) return make("span", { class: `badge ${failures ? "bad" : "quiet"}` }, schedule ? "none yet" : "not scheduled");
  const age_ms = Math.max(Date.now() - last_good.started_ms, 0);
  const [colour, note] = isOverdue(status) ? ["bad", ", overdue"] : failures ? ["fair", ", failed since"] : [schedule ? "good" : "quiet", ""];
  return make("span", { class: `badge ${colour}` }, `${duration(age_ms / 1000)} ago${note}`);
}

const failure = ({ at_ms, node, error }) => make("span", { class: "bad" }, `${time(at_ms)} on ${node}: ${error}`);

const notice = ({ at_ms, message }) => make("span", { class: "fair" }, `${time(at_ms)}: ${message}`);

const exact = (ms) => time(ms, "medium");
const lag = ({ lag_ms, error }, is_lagging) =>
  make("span", { class: `badge ${is_lagging ? "bad" : error ? "fair" : "good"}` }, `${duration(lag_ms / 1000)} behind`);

function continuousFacts(backup) {
  const { chain, from_ms, until_ms, records_ms, base_ms, error, gap, fork } = backup;
  return [
    ["Continuous backup", lag(backup, isBackupLagging(backup))],
    ["Restorable", from_ms ? `${exact(from_ms)} to ${exact(until_ms)}` : make("span", { class: "fair" }, "waiting for a base")],
    chain && ["Chain", String(chain)],
    base_ms && ["Newest base", exact(base_ms)],
    records_ms && records_ms < until_ms && ["Plain records", `as of ${exact(records_ms)}`],
    fork && ["Fork", make("span", { class: "bad" }, fork)],
    error && ["Shipping error", make("span", { class: "bad" }, error)],
    gap && ["Last gap", make("span", { class: "fair" }, `${exact(gap.at_ms)}: ${gap.reason}`)],
  ];
}

function standbyFacts(standby) {
  const { phase, cluster, chain, time_ms, records_ms, delay_ms, error, fork, position_error } = standby;
  return [
    ["Standby", `${phase}${cluster ? `; the primary is ${cluster}` : ""}`],
    chain && ["Chain", String(chain)],
    time_ms && ["Data as of", make("span", {}, `${exact(time_ms)} `, lag(standby, isStandbyLagging(standby)))],
    delay_ms && ["Delay", duration(delay_ms / 1000)],
    records_ms && records_ms !== time_ms && ["Plain records", `as of ${exact(records_ms)}`],
    fork && ["Fork", make("span", { class: "bad" }, fork)],
    position_error && ["Position", make("span", { class: "fair" }, `not recorded, so the primary may delete what this standby needs: ${position_error}`)],
    error && ["Standby error", make("span", { class: "bad" }, error)],
  ];
}

/** Returns the rows for `facts` about a continuous backup or a standby. */
export const shippingFacts = ({ continuous, standby }) => standby ? standbyFacts(standby) : continuous ? continuousFacts(continuous) : [];

export function backupDetails(status) {
  const { schedule, running, last_good, last_failure, failures, next_ms, retention_failure, requested_ms, skipped, pinned, evicted, writes_stopped } = status;
  if (!schedule && !last_good && !shippingFacts(status).length) return quiet("This node has no backup schedule.");
  return facts([
    writes_stopped && ["Writes", make("span", { class: "bad" }, `${writesStopped(writes_stopped)} It takes no scheduled backups.`)],
    ["Last good backup", backupAge(status)],
    last_good && ["Archive", `${last_good.location} (${bytes(last_good.size)}, ${last_good.rows.toLocaleString()} rows, by ${last_good.node})`],
    ["Schedule", schedule ? `every ${duration(schedule.every_ms / 1000)} to ${schedule.to}, keeping ${schedule.keep}` : "none on this node"],
    running ? ["Running", `on ${running.node} since ${time(running.started_ms)}`] : next_ms && ["Next backup", time(next_ms)],
    requested_ms && ["Requested", exact(requested_ms)],
    failures && last_failure && ["Last failure", failure(last_failure)],
    retention_failure && ["Old backups not deleted", failure(retention_failure)],
    skipped && ["Skipped", notice(skipped)],
    pinned && ["Pinned", notice(pinned)],
    evicted && ["Deleted for space", notice(evicted)],
    ...shippingFacts(status),
  ]);
}
