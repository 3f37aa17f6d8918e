import { test } from "node:test";
import { type Board, type Rules, tx } from "kvs-client";
import { declared, fails, faulty, kvs, lose, members, same } from "./fixture.ts";

const league: Partial<Rules> = { periods: ["season"], cohort: 2, tiers: 3, promote: 1 };
const tiers = (board: Board, ...names: string[]): Promise<number[]> =>
  Promise.all(names.map(async (name) => (await board.cohort(name)).tier));

test("tiers are set atomically, and once", async (t) => {
  const board = await declared("l/tiers", league);
  same(await (await faulty(t, [lose])).board(board.name).setTier("ann", 3), 1);
  same(await board.setTiers(["ann", "", "..", ""].map((member) => ({ member, tier: 2 }))), [3, 1, 1, 2]);
  await fails(board.setTiers([1, 4].map((tier) => ({ member: "ann", tier }))), "invalid");
  await fails(board.period("season:-1").setTier("ann", 1), "invalid");
  same(await tiers(board, "ann"), [2]);
});

test("a league's rules change with its next period", async () => {
  const minimum = 2n ** 53n + 1n;
  const board = await declared("l/rules", { ...league, relegate_inactive: true, promote_min: minimum });
  await board.set("ann", minimum - 1n);
  await board.setTier("bob", 3);
  same(await board.alter({ tiers: 4, relegate_inactive: false, promote_min: null }), true);
  const { rules, open_rules } = await board.info();
  same([rules.tiers, rules.promote_min, open_rules?.tiers, open_rules?.promote_min], [4, undefined, 3, minimum]);
  await board.closeSeason(1);
  same([await tiers(board, "ann", "bob"), (await board.info()).open_rules], [[1, 2], undefined]);
  await board.set("ann", 0);
  await board.closeSeason(2);
  same(await tiers(board, "ann", "bob"), [2, 2]);
});

test("a closed period is replaced, and keeps its moves", async () => {
  const board = await declared("l/replace", league);
  const ranking = (...names: string[]) => names.map((member, at) => ({ member, score: 9 - at }));
  await board.submitAll("set", ranking("ann", "bob"));
  await board.closeSeason(1);
  const closed = board.period("season:1");
  same(await closed.replace(ranking("bob", "ann")), 2);
  await fails(closed.replace(ranking("zoe")), "invalid");
  const page = await closed.top();
  same([members(page), page.period.revision, await tiers(board, "ann", "bob")], [["bob", "ann"], 1, [2, 1]]);
});

test("best returns the data that it displaced", async () => {
  const board = await declared("l/best", { periods: ["season", "all"] });
  same((await board.best("ann", 1, { data: "first" })).displaced, undefined);
  const result = await board.best("ann", 2, { data: [255] });
  same([result.displaced, result.other_periods?.[0]?.displaced], ["first", "first"]);
  const [step] = await kvs.transact([tx.board(board.name).best("ann", 3, { data: "third" })]);
  same(step.displaced, [255]);
});
