// The entry point: selects the view from the URL and refreshes it periodically.

import { DATABASE, get, getText } from "./api.js";
import * as health from "./health.js";
import { make } from "./dom.js";
import * as data from "./data.js";
import * as jobs from "./jobs.js";
import * as ring from "./ring.js";
import * as search from "./search.js";

const VIEWS = { ring, data, search, jobs };
const PERIOD = 2000;
/** The timeout of health checks, in ms. */
const TIMEOUT = 5000;
const [view, state, problems] = ["view", "state", "problems"].map((id) => document.getElementById(id));

/** The current view: its `name`, its `refresh` function, and `open` if it can select an item. */
let current = null;
/** The error from the view's last refresh, if any. */
let refresh_error = null;
/** The last ring status received, and its time. */
let last = { ring: null, at: Date.now() };
let was_healthy = true;

function decoded(text) {
  try { return decodeURIComponent(text); } catch { return text; }
}

function open() {
  const [, name, item] = /^#?([^/]*)\/?(.*)$/.exec(location.hash);
  const chosen = Object.hasOwn(VIEWS, name) ? name : "ring";
  for (const link of document.querySelectorAll("nav a")) {
    if (link.hash === `#${chosen}`) link.setAttribute("aria-current", "page"); else link.removeAttribute("aria-current");
  }
  if (current?.name !== chosen) {
    refresh_error = null;
    current = { name: chosen, ...VIEWS[chosen].show(view) };
  }
  current.open?.(decoded(item));
  refresh();
}

async function refresh() {
  const refreshed = current;
  const why = await refreshed.refresh().then(() => null, (error) => error);
  // The health check already reports an unresponsive node.
  if (refreshed === current) refresh_error = why?.status === 0 ? null : why;
}

/** Updates the status badge and the list of problems above the view. */
async function checkHealth() {
  let badge, found;
  try {
    const ready = await getText("/readyz", { timeout: TIMEOUT })
      .then(() => null, (error) => error.status ? error.message : Promise.reject(error));
    const ring = await get("/v1/ring", { timeout: TIMEOUT });
    last = { ring, at: Date.now() };
    document.getElementById("cluster").textContent = ring?.cluster_name ?? "";
    badge = health.badge(ready, ring);
    found = [...health.problems(ready, ring), ...(refresh_error ? [`This view is not up to date: ${refresh_error.message}`] : [])];
  } catch (error) {
    badge = error.status ? ["error", "bad"] : ["unreachable", "bad"];
    found = error.status ? [error.message] : health.unreachable(last);
  }
  const is_unreachable = badge[0] === "unreachable";
  view.classList.toggle("stale", is_unreachable);
  [state.textContent, state.className] = [badge[0], `badge ${badge[1]}`];
  // Once the node is healthy again, clear the errors that were transient.
  const is_healthy = badge[1] === "good";
  if (is_healthy && !was_healthy) for (const problem of view.querySelectorAll(".problem.transient")) problem.remove();
  was_healthy = is_healthy;
  const text = found.join("\n");
  if (problems.dataset.text !== text) {
    problems.dataset.text = text;
    problems.replaceChildren(make("ul", {}, found.map((problem) => make("li", {}, problem))));
    problems.hidden = !found.length;
  }
  return !is_unreachable;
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
const database = document.getElementById("database");
database.append(...Array.from({ length: 16 }, (_, number) => make("option", { selected: number === DATABASE }, String(number))));
// The database is part of the page's URL, so a change reloads the current view.
database.onchange = () => { location.search = `db=${database.value}`; };
addEventListener("pageshow", () => { database.value = DATABASE; });
addEventListener("hashchange", open);
open();
repeat(checkHealth);
repeat(async () => { if (!view.classList.contains("stale")) await refresh(); });
