// The header's badges about backups and a standby.

import { isBackupLagging, isOverdue, isStandbyLagging } from "./backups.js";
import { duration, make, time } from "./dom.js";
import { writesStopped } from "./health.js";

/** How long a gap counts as recent, in ms. The alert fires for as long. */
const GAP_RECENT_MS = 3_600_000;
/** The same for a backup that was deleted to free up space. */
const EVICTION_RECENT_MS = 86_400_000;

// Each of these functions returns the label, colour and details of its badges, and something falsy for those that don't apply.

const role = ({ standby, writes_stopped }) => [
  writes_stopped ? ["writes stopped", "bad", writesStopped(writes_stopped)]
    : standby && ["standby", "fair", "This cluster refuses writes until it is promoted."],
];

const following = (standby) => [
  standby.fork && ["backup forked", "bad", standby.fork],
  standby.error && ["standby failing", "bad", standby.error],
  isStandbyLagging(standby) && ["standby lagging", "bad", `The standby is ${duration(standby.lag_ms / 1000)} behind.`],
];

function backingUp(status) {
  const { continuous, failures, last_failure, skipped, evicted, writes_stopped } = status;
  const { error, fork, gap, lag_ms } = continuous ?? {};
  // A stopped primary takes no scheduled backups.
  const failure = error ?? (failures && !writes_stopped ? last_failure?.error : null);
  return [
    fork && ["backup forked", "bad", fork],
    failure && ["backup failing", "bad", failure],
    isOverdue(status) && ["backup overdue", "bad", `The last good backup is from ${time(status.last_good.started_ms)}.`],
    skipped && ["backups skipped", "fair", skipped.message],
    evicted && Date.now() - evicted.at_ms < EVICTION_RECENT_MS && ["backup deleted", "fair", evicted.message],
    continuous && isBackupLagging(continuous) && ["backup lagging", "bad", `The continuous backup is ${duration(lag_ms / 1000)} behind.`],
    gap && Date.now() - gap.at_ms < GAP_RECENT_MS && ["backup gap", "fair", `${time(gap.at_ms, "medium")}: ${gap.reason}`],
  ];
}

/** Returns the badges. `backups` is null for a user who may not see that status; the others get links to the details. */
export function notices(ring, backups) {
  const all = [...role(ring ?? {}), ...(!backups ? [] : backups.standby ? following(backups.standby) : backingUp(backups))];
  return all.filter(Boolean).map(([label, colour, title]) =>
    make(backups ? "a" : "span", { class: `badge ${colour}`, title, ...(backups && { href: "#jobs" }) }, label));
}
