// The cohorts of a board with a league.

import { get, orNull } from "./api.js";
import { button, disclosure, field, form, make, option, quiet, short, table, textOrSize } from "./dom.js";
import { loader } from "./loader.js";

/** The number of seats in a page of results. */
const PAGE = 50;

function cohortTable({ period, columns }, { tier, cohort, entries }) {
  const has_data = entries.some(({ data }) => data !== null);
  const has_global = entries.some(({ global_rank }) => global_rank);
  const titles = ["#Rank", "Member", columns.map((column) => `#${column}`), period.closed ? "Move" : "Would move",
    has_global ? "#Global rank" : [], has_data ? "Data" : []];
  const row = ({ rank, member, score, movement, global_rank, data }) => [
    String(rank), short(member), ...score, movement, ...has_global ? [String(global_rank)] : [], ...has_data ? [textOrSize(data)] : []];
  return [quiet(`${period.id}, tier ${tier}, cohort ${cohort}.${period.revision ? ` Revision ${period.revision}.` : ""}`),
    table(titles.flat(), entries.map(row))];
}

/** Returns the section, and a function that updates it from the board's info. `url` builds the board's URLs. */
export function league(url) {
  const member = make("input", { name: "league-member", required: true });
  const period = make("select", { name: "league-period" });
  /** The function that reads the open view. */
  let read = () => null;
  const view = loader("The league", () => read());
  const open = (next) => {
    read = next;
    return view.load();
  };

  const showMember = (name) => open(async () => {
    const [now, last] = await Promise.all([get(`${url("members", name, "cohort")}?strings`), orNull(get(`${url("members", name, "result")}?strings`))]);
    const place = (it) => `rank ${it.rank} in tier ${it.tier}.`;
    return [
      now.rank === null ? make("p", {}, `${name} is in tier ${now.tier}, and has no seat in ${now.period.id}.`)
        : [make("p", {}, `${name} has ${place(now)}`), cohortTable(now, now)],
      last ? [make("p", {}, `Last result: ${place(last)}`), cohortTable(last, last)] : quiet("No result in the last closed period.")];
  });

  const showResults = (id, cursor) => open(async () => {
    const page = await get(`${url("results")}?${new URLSearchParams({ strings: true, period: id, cursor, limit: PAGE })}`);
    const pageButton = (label, cursor) => button(label, async () => {
      await showResults(id, cursor);
      period.focus();
    }, { class: "reads" });
    return [page.cohorts.length ? page.cohorts.map((cohort) => cohortTable(page, cohort)) : quiet("No cohorts."),
      make("div", { class: "row" }, cursor ? pageButton("First cohorts", 0) : null, page.next ? pageButton("Next cohorts", page.next) : null)];
  });

  const forms = [
    form(() => showMember(member.value), field("Cohort of member", member), make("button", { class: "reads" }, "Show cohort")),
    form(() => showResults(period.value, 0), field("Results of", period, false), make("button", { class: "reads" }, "Show results"))];
  for (const it of forms) it.classList.add("reads");

  function update({ rules, periods }) {
    // The first kind of period that closes has the cohorts.
    const kind = rules.periods.find((it) => it !== "all") ?? "all";
    const own = periods.filter(({ id }) => id.split(":")[0] === kind);
    const selected = own.find(({ id }) => id === period.value) ?? own.find(({ closed }) => closed) ?? own[0];
    period.replaceChildren(...own.map(({ id, closed }) => option(id, closed ? id : `${id} (open)`)));
    period.value = selected.id;
    return view.load();
  }
  return { element: disclosure("Cohorts and results", forms, view.element), update };
}
