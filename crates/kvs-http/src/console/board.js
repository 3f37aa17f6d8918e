// The view of a board. Scores are strings in both directions, because JavaScript rounds integers above 2^53.

import { amendments } from "./amend.js";
import { get, path, post, put, remove } from "./api.js";
import { button, count, disclosure, field, form, make, option, quiet, removeButton, short, table, textOrSize, time, update } from "./dom.js";
import { escaped, keyHash } from "./key.js";
import { league } from "./league.js";
import { live } from "./live.js";
import { PAGE, pageButton } from "./pages.js";

/** The number of neighbours on each side of a single member. */
const AROUND = 5;
const TIES = { first: "who got there first", last: "who got there last", name: "name" };

/** Returns the comma-separated items of an input. */
const items = (input) => input.value.split(",").map((item) => item.trim());

function describeLeague({ columns, cohort, tiers, promote, relegate, relegate_inactive, promote_min }) {
  return [
    `Cohorts of ${cohort}${tiers > 1 ? ` in ${tiers} tiers, with ${count(promote, "promotion")} and ${count(relegate, "relegation")}` : ""}.`,
    promote_min !== undefined && `A promotion needs ${promote_min} ${columns[0].name} or better.`,
    relegate_inactive && "Inactive members fall one tier.",
  ].filter(Boolean).join(" ");
}

function describeRules({ rules, open_rules, closings }) {
  const { columns, ties, periods, zone, start, keep, limit, winners } = rules;
  const order = columns.map(({ name, order }) => `${name} (${order === "high" ? "highest" : "lowest"} first)`).join(", then ");
  const has_calendar = periods.some((period) => !["all", "season"].includes(period));
  return [
    `Ranked by ${order}, then by ${TIES[ties]}.`,
    has_calendar && `Periods use the time zone ${zone}${start ? `, and start at ${start}` : ""}.`,
    periods.some((period) => period !== "all") && `Keeps ${keep === null ? "all closed periods" : count(keep, "closed period")}. Closings go to ${closings}.`,
    winners && `They list ${count(winners, "winner")}${rules.cohort ? " of each cohort" : ""}.`,
    limit && `Keeps the best ${limit}.`,
    open_rules && `${describeLeague(open_rules)} From the next period:`,
    rules.cohort && describeLeague(rules),
  ].filter(Boolean).join(" ");
}

function describePeriod({ members, ends_ms, closed, revision }, total) {
  const end = ends_ms === null ? "" : ` The period ${closed ? "closed" : "ends"} ${time(ends_ms)}.`;
  return `${total === members ? "" : `${total} of `}${members} ${members === 1 ? "member" : "members"}.${end}${revision ? ` Revision ${revision}.` : ""}`;
}

function describeResult(member, { changed, rank, rank_before }) {
  if (rank === null) return `${member} is outside the board's size limit.`;
  if (!changed) return `Nothing changed: ${member} has rank ${rank}.`;
  return `${member} has rank ${rank}${rank_before === null ? "" : `, and had rank ${rank_before}`}.`;
}

/** The writer that declares a board. */
export function declaration() {
  const columns = make("input", { name: "columns", required: true, placeholder: "points:i64:high, seconds:f64:low" });
  const ties = make("select", { name: "ties" }, Object.entries(TIES).map(([rule, label]) => option(rule, label)));
  const periods = make("input", { name: "periods", required: true, value: "all", title: "Any of all, hour, day, week, month, year and season" });
  const zone = make("input", { name: "zone", required: true, value: "UTC" });
  const keep = make("input", { name: "keep", type: "number", min: 0, placeholder: "all" });
  const limit = make("input", { name: "limit", type: "number", min: 1, placeholder: "none" });
  const start = make("input", { name: "start", placeholder: "optional", title: "For example 04:00, fri,18:30 or aug,1" });
  const closings = make("input", { name: "closings", placeholder: "NAME/closings" });
  const [cohort, tiers, promote, relegate] = ["cohort", "tiers", "promote", "relegate"]
    .map((name) => make("input", { name, type: "number", min: 0, placeholder: "none" }));
  const number = (input) => input.value ? input.valueAsNumber : null;
  const column = (text) => {
    const [name, type = "i64", order] = text.split(":");
    return { name, type, order };
  };
  const write = (name) => put(path("boards", name), JSON.stringify({
    columns: items(columns).map(column), ties: ties.value, periods: items(periods), zone: zone.value,
    keep: number(keep), limit: number(limit), start: start.value || null, closings: closings.value || null,
    cohort: number(cohort), tiers: number(tiers), promote: number(promote), relegate: number(relegate),
  }));
  const more = disclosure("Calendar, limits and leagues", make("div", { class: "row" },
    field("Time zone", zone), field("Start", start), field("Closed periods to keep", keep), field("Size limit", limit), field("Feed of closings", closings),
    field("Cohort size", cohort), field("Tiers", tiers), field("Promote", promote), field("Relegate", relegate)));
  return { verb: "Declare", fields: [field("Columns", columns), field("Ties go by", ties, false), field("Periods", periods, false), more], write };
}

export async function board(name, is_writable) {
  const url = (...rest) => path("boards", name, ...rest);
  const info = await get(url());
  const { columns } = info.rules;

  const period = make("select", { name: "period", "aria-label": "Period", onchange: () => toolbar.requestSubmit() });
  const shared = make("input", { name: "shared", type: "checkbox", onchange: () => filter.requestSubmit() });
  const [from, min, max, percent, near] = ["from", "min", "max", "percent", "near"].map((name) => make("input", { name, size: 8 }));
  const friends = make("input", { name: "friends", placeholder: "names, separated by commas" });
  const ranking = make("div", { tabindex: -1 }, make("div"));
  const seasons = make("div", { class: "row" });
  const [rules, summary] = [quiet(), make("span", { class: "quiet" })];
  const sections = [info.rules.cohort && league(url), is_writable && amendments(name, url, info.rules, refresh)].filter(Boolean);

  function show(info) {
    rules.textContent = describeRules(info);
    showPeriods(info);
    return Promise.all([load(), ...sections.map((section) => section.update(info))]);
  }

  async function refresh() {
    await show(await get(url()));
  }

  /** Lists the readable periods. An open one is selected by its kind, so that the view follows it to the next period. */
  function showPeriods({ periods, closings }) {
    const selected = period.value;
    period.replaceChildren(...periods.map(({ id, closed }) => closed ? option(id) : option(id.split(":")[0], id === "all" ? "all time" : `${id} (open)`)));
    if ([...period.options].some(({ value }) => value === selected)) period.value = selected;
    const season = periods.find(({ id, closed }) => !closed && id.startsWith("season:"))?.id.split(":")[1];
    seasons.replaceChildren(...[
      season && button(`Close season ${season}`, async () => {
        if (!confirm(`Close season ${season}? It can't be reopened.`)) return;
        await post(url("seasons", season, "close"));
        await refresh();
      }),
      periods.some(({ closed }) => closed) && make("a", { href: keyHash(escaped(closings)) }, "Feed of closed periods"),
    ].filter(Boolean));
  }

  /** Returns the URL of the page that the filter selects. Named members take precedence over a range. */
  function pageUrl(position) {
    const query = new URLSearchParams({ strings: true, period: period.value, shared: shared.checked });
    if (friends.value) {
      for (const member of items(friends)) query.append("member", member);
      return `${url("among")}?${query}`;
    }
    if (near.value) return `${url("members", near.value)}?${query}&around=${AROUND}&fill`;
    for (const input of [min, max, percent]) if (input.value) query.set(input.name, input.value);
    return `${url("members")}?${query}&limit=${PAGE}&from=${encodeURIComponent(position)}`;
  }

  /** The page that is open. A live update reads it again, and ignores a filter that is still being typed. */
  let opened;
  const badge = live({}, reload);
  function load(position = from.value || 1) {
    opened = { address: pageUrl(position), position, is_among: friends.value !== "" };
    badge.follow({ board: name, top: PAGE, period: period.value });
    return reload();
  }

  let last_load = 0;
  async function reload() {
    const [sequence, { address, position, is_among }] = [++last_load, opened];
    const page = await get(address);
    if (sequence !== last_load) return;
    const has_data = page.entries.some(({ data }) => data !== null);
    const is_open = !page.period.closed;
    const titles = [is_among ? ["#In list"] : [], "#Rank", "Member", page.columns.map((column) => `#${column}`), has_data ? ["Data"] : [], is_open ? [""] : []];
    const row = ({ list_rank, rank, member, score, data }) => [
      ...is_among ? [String(list_rank)] : [], String(rank), short(member), ...score, ...has_data ? [textOrSize(data)] : [],
      ...is_open ? [removeButton(member, () => remove(url("members", member)), reload)] : []];
    summary.textContent = describePeriod(page.period, page.total);
    update(ranking.firstChild, make("div", {},
      page.entries.length ? table(titles.flat(), page.entries.map(row)) : quiet("No entries."),
      make("div", { class: "row" }, position > 1 ? pageButton(ranking, "First page", 1, load) : null, page.next ? pageButton(ranking, "Next page", page.next, load) : null)));
  }

  const filter = form(() => load(), make("label", {}, shared, "Shared ranks"),
    field("From position", from, false), field("Lowest score", min, false), field("Highest score", max, false), field("Top percent", percent, false),
    field("Around member", near, false), field("Only these members", friends), make("button", { class: "reads" }, "Show"));
  filter.classList.add("reads");
  const toolbar = form(() => load(), badge, summary, period);
  toolbar.className = "toolbar reads";

  const member = make("input", { name: "member", required: true });
  const score = columns.map((_, at) => make("input", { name: `column-${at}`, size: 8, required: true }));
  const data = make("input", { name: "data", placeholder: "optional" });
  const mode = make("select", { name: "mode" }, option("set", "Set"), option("add", "Add"), option("best", "Keep the best"));
  const result = make("p", { role: "status" });
  const submit = form(async () => {
    result.textContent = "";
    const body = { mode: mode.value, score: score.map(({ value }) => value), data: data.value || null };
    const query = new URLSearchParams({ period: period.value });
    result.textContent = describeResult(member.value, await post(`${url("members", member.value)}?${query}`, JSON.stringify(body)));
    await refresh();
  }, field("Member", member), columns.map(({ name }, at) => field(name, score[at], false)), field("Data", data, false),
    field("Mode", mode, false), make("button", { class: "main" }, "Submit"));

  await show(info);
  return [toolbar, ranking, rules, seasons, make("div", {},
    disclosure("Filter the ranking", filter), is_writable ? disclosure("Submit a score", submit, result) : null, sections.map(({ element }) => element))];
}
