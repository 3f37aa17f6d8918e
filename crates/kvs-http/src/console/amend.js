// The forms that correct a board, change its data and limits, and erase members.

import { get, path, post, put } from "./api.js";
import { button, count, disclosure, field, form, make, option, quiet, table, textOrSize } from "./dom.js";

/** The number of boards shown in a list of memberships. */
const BOARDS_MAX = 200;

const memberInput = () => make("input", { name: "member", required: true });
const status = () => make("div", { role: "status" });

/** Returns a section with one form. `work` returns the message to show, or nothing if the user has cancelled. */
function section(title, work, then, ...fields) {
  const result = status();
  return disclosure(title, form(async () => {
    result.textContent = "";
    result.textContent = await work() ?? "";
    await then();
  }, fields), result);
}

function correction(url, columns, periods, then) {
  const member = memberInput();
  const score = columns.map((_, at) => make("input", { name: `column-${at}`, size: 8, required: true }));
  const mode = make("select", { name: "mode" }, option("set", "Set"), option("add", "Add"), option("best", "Keep the best"));
  const create = make("input", { name: "create", type: "checkbox" });
  return section("Correct a score", async () => {
    const reply = await post(url("correct"), JSON.stringify({
      mode: mode.value, periods: [...periods.selectedOptions].map(({ value }) => value), create: create.checked,
      entries: [{ member: member.value, score: score.map(({ value }) => value) }],
    }));
    return reply.changed[0] ? `Corrected: ${reply.periods.map(({ id, revision }) => `${id} has revision ${revision}`).join(", ")}.` : "Nothing changed.";
  }, then, field("Member to correct", member), columns.map(({ name }, at) => field(name, score[at], false)), field("Mode", mode, false),
    field("Periods to correct", periods, false), make("label", {}, create, "Create missing entries"), make("button", {}, "Correct"));
}

function setData(url, then) {
  const [member, data] = [memberInput(), make("input", { name: "data", placeholder: "none" })];
  return section("Change a member's data", async () => {
    await put(url("members", member.value, "data"), JSON.stringify({ data: data.value }));
    return "Changed the data in all periods.";
  }, then, field("Member to change", member), field("New data", data), make("button", {}, "Set data"));
}

function erasure(url, then) {
  const input = memberInput();
  return section("Erase a member from this board", async () => {
    const member = input.value;
    if (!confirm(`Erase ${member} from all periods, closed ones too? This can't be undone.`)) return null;
    const { periods } = await post(url("erase"), JSON.stringify({ member }));
    return periods.length ? `Erased ${member} from ${count(periods.length, "period")}.` : `${member} had no entries.`;
  }, then, field("Member to erase", input), make("button", { class: "danger" }, "Erase"));
}

function boardTable(titles, rows) {
  const rest = rows.length - BOARDS_MAX;
  return rows.length ? make("div", {}, table(titles, rows.slice(0, BOARDS_MAX)), rest > 0 ? quiet(`And ${count(rest, "other board")}.`) : null) : "";
}

const memberships = (boards) =>
  boardTable(["Board", "Periods"], boards.map(({ board, periods }) => [textOrSize(board), periods.join(", ") || "only a tier"]));

/** Lists a member's boards, and only then offers to erase the member from them. */
function erasureUnderPrefix(name, then) {
  const [input, result] = [memberInput(), status()];
  const start = make("input", { name: "prefix", value: /^.*[:/]/s.exec(name)?.[0] ?? name, placeholder: "all boards" });
  const search = form(async () => {
    const [member, prefix] = [input.value, start.value];
    result.replaceChildren();
    const found = await get(`${path("memberships", member)}?${new URLSearchParams({ prefix })}`);
    const erase = button("Erase from all", async () => {
      if (!confirm(`Erase ${member} from all boards and leaderboards${prefix && ` under ${prefix}`}? This can't be undone.`)) return;
      const { boards } = await post("/v1/erase-all", JSON.stringify({ prefix, member }));
      result.replaceChildren(make("p", {}, `Erased ${member} from ${count(boards.length, "board")}.`), memberships(boards));
      await then();
    }, { class: "danger" });
    result.replaceChildren(make("p", {}, `${member} is on ${count(found.boards.length, "board")}.`), memberships(found.boards), found.boards.length ? erase : "");
  }, field("Member to find", input), field("Prefix of the boards", start), make("button", {}, "List boards"));
  search.oninput = () => result.replaceChildren();
  return disclosure("Erase a member from many boards", search, result);
}

function alteration(url, rules, then) {
  const keep = make("input", { name: "keep", type: "number", min: 0, placeholder: "all", value: rules.keep ?? "" });
  const limit = make("input", { name: "limit", type: "number", min: 1, placeholder: "none", value: rules.limit ?? "" });
  return section("Alter the limits", async () => {
    const wanted = { keep: keep.value ? keep.valueAsNumber : null, limit: limit.value ? limit.valueAsNumber : null };
    const members = wanted.limit === null ? "all members" : `the best ${wanted.limit} of each open period`;
    const periods = wanted.keep === null ? "all closed periods" : count(wanted.keep, "closed period");
    if (!confirm(`Keep ${periods} and ${members}? Anything beyond that is deleted.`)) return null;
    return (await post(url("alter"), JSON.stringify(wanted))).altered ? "Altered the board." : "Nothing changed.";
  }, then, field("Closed periods to keep", keep, false), rules.cohort ? null : field("Size limit", limit, false), make("button", {}, "Alter"));
}

/** Returns the sections, and a function that updates them from the board's info. They call `then` after a change. */
export function amendments(name, url, rules, then) {
  const corrected = make("select", { name: "periods", multiple: true, required: true, size: 3 });
  function update({ periods }) {
    const chosen = [...corrected.selectedOptions].map(({ value }) => value);
    corrected.replaceChildren(...periods.map(({ id }) => make("option", { value: id, selected: chosen.includes(id) }, id)));
  }
  const element = make("div", {},
    correction(url, rules.columns, corrected, then), setData(url, then), erasure(url, then), erasureUnderPrefix(name, then), alteration(url, rules, then));
  return { element, update };
}
