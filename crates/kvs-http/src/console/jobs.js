// The Jobs view: backup, restore and compaction.

import { get, path, post, remove } from "./api.js";
import { backupDetails } from "./backups.js";
import { button, bytes, duration, field, form, make, option, removeButton, panel, quiet, table, time, update } from "./dom.js";
import { loader } from "./loader.js";
import { user } from "./session.js";

const STATES = { running: "fair", done: "good", failed: "bad", stopped: "quiet" };
/** The number of seconds without progress after which the page shows a notice. */
const STALL_SECONDS = 10;

const defaultName = () => `backup-${new Date().toISOString().slice(0, 16).replace(/[:T]/g, "-")}Z.zip`;

/** The running job, its row count, and when that count last changed. */
let running = {};

function progress({ id, state, rows, total, users }) {
  if (state !== "running") return rows ? `${rows.toLocaleString()} rows${users ? `, users ${users}` : ""}` : "";
  const now = performance.now();
  if (running.id !== id || running.rows !== rows) running = { id, rows, since: now };
  const stalled = Math.floor((now - running.since) / 1000);
  return [
    make("progress", total ? { max: total, value: rows } : { "aria-label": "In progress" }),
    rows ? `${rows.toLocaleString()}${total ? ` of ${total.toLocaleString()}` : ""} rows` : "",
    stalled < STALL_SECONDS ? null : make("p", { class: "quiet" }, `No progress for ${duration(stalled)}. A large file can cause this.`),
  ];
}

/** Names this node's cluster. Its ID is shortened as in the names of archives. */
async function clusterName() {
  const { cluster_name, cluster_id } = await get("/v1/ring") ?? {};
  return cluster_id ? `cluster ${cluster_name} (ID ${cluster_id.replaceAll("-", "").slice(0, 12)})` : "this store";
}

/** What a load can do with the cluster's data: the option of the job, its label, and its consequence. */
const LOAD_MODES = {
  "": ["Refuse to load", "The load fails if the cluster has data."],
  replace: ["Replace all of it", "ALL CURRENT DATA WILL BE DELETED."],
  merge: ["Merge with it", "The archive's keys will be overwritten, and all others stay. That can undo a part of a transaction."],
};

/** `mode` is the page's choice among `LOAD_MODES`, and `start` gets the options of the job. */
const loadButton = (name, mode, start, then) => button("Load", async () => {
  const chosen = mode.value;
  if (!confirm(`Load ${name} into ${await clusterName()}? ${LOAD_MODES[chosen][1]} The cluster is closed during the load, and keeps its users.`)) return;
  await start(chosen ? { [chosen]: true } : {});
  mode.value = "";
  await then();
}, { "aria-label": `Load ${name}` });

/** The panel of the archives at the schedule's destination. S3 charges for listings, so `follow` reads one only after a backup. */
function storedBackups(mode, then) {
  const start = (name, options) => post(`/console/api/backups/${encodeURIComponent(name)}/load?${new URLSearchParams(options)}`);
  const list = loader("The list of archives", async () => {
    const { archives, total } = await get("/console/api/backups");
    const clusters = new Set(archives.map((it) => it.cluster_id).filter(Boolean)).size;
    const row = ({ name, size, time_ms }) => [make("code", {}, name), bytes(size), time(time_ms),
      make("div", { class: "actions" }, loadButton(name, mode, (options) => start(name, options), then))];
    return [
      clusters > 1 && make("p", { class: "fair" }, `These backups are from ${clusters} clusters. A cluster that lost its data has a new ID, and its backups may be empty.`),
      total ? table(["Archive", "#Size", "#Saved", ""], archives.map(row)) : quiet("There are no archives yet."),
      total > archives.length && quiet(`These are the newest of ${total.toLocaleString()} archives.`)];
  });
  const title = make("h2");
  const element = make("section", { class: "panel cards", hidden: true },
    make("div", { class: "toolbar" }, title, button("Refresh", () => list.load(), { class: "reads" })), list.element);
  let listed;
  function follow({ schedule, last_good, running }) {
    element.hidden = !schedule?.keep;
    if (element.hidden) return;
    title.textContent = `Archives in ${schedule.to}`;
    const state = `${last_good?.location} ${!running}`;
    // A slow destination must not delay the rest of the view, so this doesn't wait.
    if (state === listed) list.refresh(); else list.load();
    listed = state;
  }
  return { element, follow };
}

export function show(view) {
  const jobs = make("div", {});
  const archives = make("div", {});
  const name = make("input", { name: "archive", required: true, pattern: "[A-Za-z0-9_\\-][A-Za-z0-9._\\-]*", value: defaultName() });
  const online = make("input", { type: "checkbox" });
  const mode = make("select", { name: "mode" }, Object.entries(LOAD_MODES).map(([value, [label]]) => option(value, label)));
  const start = (job, archive, more) => post("/v1/jobs", JSON.stringify({ job, archive, ...more }));

  const refresh = async () => {
    const [{ jobs: all }, { archives: files }] = await Promise.all([get("/v1/jobs"), get("/v1/archives")]);
    update(jobs, make("div", {}, all.length ? table(["#ID", "Job", "State", "Progress", "#Started", ""], all.map((job) => [
      String(job.id), job.archive ? `${job.job} ${job.archive}` : job.job,
      make("span", { class: `badge ${STATES[job.state]}` }, job.state),
      make("div", {}, progress(job), job.error || job.warning ? make("p", { class: "bad" }, job.error || job.warning) : null),
      time(job.started_ms),
      job.state === "running"
        ? button("Stop", async () => { await remove(path("jobs", job.id)); await refresh(); }, { "aria-label": `Stop job ${job.id}` }) : "",
    ])) : make("p", { class: "quiet" }, "No jobs have run since the node started.")));
    update(archives, make("div", {}, files.length ? table(["Archive", "#Size", "#Saved", ""], files.map((file) => [
      user.admin ? make("a", { href: path("archives", file.name), download: file.name }, file.name) : file.name,
      bytes(file.size), time(file.modified_ms),
      make("div", { class: "actions" }, loadButton(file.name, mode, (options) => start("load", file.name, options), refresh), removeButton(file.name, () => remove(path("archives", file.name)), refresh)),
    ])) : make("p", { class: "quiet" }, "There are no archives on this node.")));
  };

  const [scheduled, stored] = [make("div", {}), storedBackups(mode, refresh)];
  const refreshSchedule = async () => {
    const status = await get("/v1/backups");
    update(scheduled, make("div", {}, backupDetails(status)));
    stored.follow(status);
  };

  view.replaceChildren(make("div", { class: user.admin ? undefined : "read-only" },
    panel("Scheduled backups", scheduled),
    !user.admin ? null : panel("Back up the cluster", form(async () => { await start("save", name.value, { online: online.checked }); await refresh(); },
      field("Archive", name), field("Never block writes", online), make("button", { class: "main" }, "Save")),
      make("p", { class: "quiet" }, "The backup continues when this page is closed, and is stored on this node. Writes continue too. Only a cluster that can't take snapshots blocks them; if you forbid that, its backup is not point-in-time.")),
    panel("Jobs", jobs, make("div", { class: "row" },
      button("Compact (reclaim disk space)", async () => { await start("compact"); await refresh(); }))),
    !user.admin ? null : panel("Restoring", field("If the cluster has data", mode, false)),
    stored.element, make("div", { class: "cards" }, panel("Archives on this node", archives))));
  return { refresh: () => Promise.all([refresh(), refreshSchedule()]) };
}
