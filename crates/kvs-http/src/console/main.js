// The entry point: selects the view from the URL and refreshes it periodically.

import * as activity from "./activity.js";
import { get, getText } from "./api.js";
import { lastBackupStatus, refreshBackupStatus } from "./backups.js";
import * as cli from "./cli.js";
import * as data from "./data.js";
import { make, update } from "./dom.js";
import * as health from "./health.js";
import * as jobs from "./jobs.js";
import { notices } from "./notices.js";
import * as ring from "./ring.js";
import * as search from "./search.js";
import { database, databases, refreshUser, role, selectDatabase, user } from "./session.js";
import * as users from "./users.js";

/** The title and module of each view, and the right that it needs, if any. */
const VIEWS = {
  ring: ["Ring", ring],
  data: ["Data", data, "read"],
  search: ["Search", search, "read"],
  cli: ["Command line", cli],
  activity: ["Activity", activity, "read"],
  jobs: ["Jobs", jobs, "inspect"],
  users: ["Users", users],
};
const PERIOD = 2000;
/** The timeout of health checks, in ms. */
const TIMEOUT = 5000;
const [view, state, badges, problems, cluster, selector, account] =
  ["view", "state", "notices", "problems", "cluster", "database", "user"].map((id) => document.getElementById(id));

/** The current view: its `name`, its `refresh` function, and `open` if it can select an item. */
let current = null;
/** The error from the view's last refresh, if any. */
let refresh_error = null;
/** The last ring status received, and its time. */
let last = { ring: null, at: Date.now() };
let was_serving = true;

const permittedViews = () => Object.entries(VIEWS).filter(([, [, , right]]) => !right || user[right]).map(([name]) => name);

function decoded(text) {
  try { return decodeURIComponent(text); } catch { return text; }
}

function open() {
  if (!user.name) return;
  const [, name, item] = /^#?([^/]*)\/?(.*)$/.exec(location.hash);
  const chosen = permittedViews().includes(name) ? name : "ring";
  for (const link of document.querySelectorAll("nav a")) {
    if (link.hash === `#${chosen}`) link.setAttribute("aria-current", "page"); else link.removeAttribute("aria-current");
  }
  if (current?.name !== chosen) {
    refresh_error = null;
    current = { name: chosen, ...VIEWS[chosen][1].show(view) };
  }
  current.open?.(decoded(item));
  refresh();
}

async function refresh() {
  const refreshed = current;
  const why = await refreshed?.refresh?.().then(() => null, (error) => error);
  // The health check already reports an unresponsive node.
  if (refreshed === current) refresh_error = why?.status === 0 ? null : why;
}

/** Builds the header and the view for the user's current rights. */
function showUser() {
  if (databases().length && !databases().includes(database())) return location.replace(`/?db=${databases()[0]}${location.hash}`);
  document.querySelector("nav").replaceChildren(...permittedViews().map((name) => make("a", { href: `#${name}` }, VIEWS[name][0])));
  selector.replaceChildren(...databases().map((number) => make("option", { selected: number === database() }, String(number))));
  selector.parentElement.hidden = false;
  account.replaceChildren(user.name, " ", make("span", { class: "quiet" }, role(user)));
  account.hidden = !user.authenticated;
  current = null;
  open();
  checkBackups();
}

function showNotices() {
  const next = badges.cloneNode();
  next.append(...notices(last.ring, lastBackupStatus));
  update(badges, next);
}

async function checkBackups() {
  await refreshBackupStatus();
  showNotices();
}

/** Updates the header and the list of problems above the view. */
async function checkHealth() {
  let badge, found, is_serving = false;
  try {
    if (await refreshUser({ timeout: TIMEOUT })) showUser();
    const not_ready = await getText("/readyz", { timeout: TIMEOUT })
      .then(() => null, (error) => error.status ? error.message : Promise.reject(error));
    const ring = await get("/v1/ring", { timeout: TIMEOUT });
    last = { ring, at: Date.now() };
    // The default cluster name would repeat the product's.
    cluster.textContent = ring?.cluster_name === "kvs" ? "" : ring?.cluster_name ?? "";
    is_serving = !not_ready && ring?.state === "healthy";
    badge = health.badge(not_ready, ring);
    found = [...health.problems(not_ready, ring, user.admin), ...(refresh_error ? [`This view is not up to date: ${refresh_error.message}`] : [])];
  } catch (error) {
    badge = error.status ? ["error", "bad"] : ["unreachable", "bad"];
    found = error.status ? [error.message] : health.unreachable(last);
  }
  const [label, colour] = badge;
  view.classList.toggle("stale", label === "unreachable");
  // Screen readers announce every write to a status element.
  if (state.textContent !== label) state.textContent = label;
  state.className = `badge ${colour}`;
  showNotices();
  document.title = [colour !== "good" && label, cluster.textContent, "kvs"].filter(Boolean).join(" · ");
  // Once the node serves requests again, clear the errors that were transient.
  if (is_serving && !was_serving) for (const problem of view.querySelectorAll(".problem.transient")) problem.remove();
  was_serving = is_serving;
  const text = found.join("\n");
  if (problems.dataset.text !== text) {
    problems.dataset.text = text;
    problems.replaceChildren(make("ul", {}, found.map((problem) => make("li", {}, problem))));
    problems.hidden = !found.length;
  }
}

/** Runs `work` periodically while the page is visible. */
async function repeat(work) {
  if (!document.hidden) await work();
  setTimeout(repeat, PERIOD, work);
}

document.querySelector(".skip").onclick = (event) => {
  // Following the link would open another view.
  event.preventDefault();
  view.focus();
};
selector.onchange = () => selectDatabase(selector.value);
addEventListener("pageshow", () => { if (user.name) selector.value = database(); });
addEventListener("hashchange", open);
repeat(checkHealth);
repeat(checkBackups);
repeat(async () => { if (!view.classList.contains("stale")) await refresh(); });
