// The recipes of the manual's page on transactions.

import assert from "node:assert/strict";
import { test } from "node:test";
import { ConditionFailedError } from "kvs-client";
import { eventually, PASSWORD } from "./cluster.ts";
import { cluster, declared, fails, kvs, same } from "./fixture.ts";

interface Recipes {
  buy(player: string, item: string, price: number): Promise<unknown>;
  book(player: string, reason: string, amount: number): Promise<void>;
  trade(id: string, seller: string, buyer: string, item: string, price: number): Promise<void>;
  finishMatch(id: string, winner: string, loser: string, country: string): Promise<void>;
}

/** Runs the page once. `check` extracts its code. */
async function recipes(): Promise<Recipes> {
  const { env } = process;
  process.env = { ...env, KVS_NODES: cluster.urls.join(), KVS_PASSWORD: PASSWORD };
  try {
    return await import(new URL("guide-transactions.ts", import.meta.url).href);
  } finally {
    process.env = env;
  }
}

const balances = (players: string[]) => Promise.all(players.map((it) => kvs.counter(`coins/${it}`).get()));
const items = (players: string[]) => Promise.all(players.map((it) => kvs.set(`items/${it}`).members().toArray()));

test("a refused purchase or trade moves nothing", async () => {
  const { book, buy, trade } = await recipes();
  await book("eve", "gift", 100);
  await kvs.set("items/fay").add("hat");
  for (const price of [-1, 0.5, Number.NaN, 101]) {
    await assert.rejects(buy("eve", "hat", price));
    await assert.rejects(trade(`price ${price}`, "fay", "eve", "hat", price));
  }
  await assert.rejects(trade("unowned", "fay", "eve", "car", 1), ConditionFailedError);
  await assert.rejects(trade("to herself", "fay", "fay", "hat", 0), ConditionFailedError);
  same(await balances(["eve", "fay"]), [100, 0]);
  same(await items(["eve", "fay"]), [[], ["hat"]]);
});

test("a repeated trade moves nothing", async () => {
  const { book, trade } = await recipes();
  await book("lea", "gift", 100);
  await kvs.set("items/max").add("cap");
  await trade("once", "max", "lea", "cap", 10);
  await trade("back", "lea", "max", "cap", 0);
  await assert.rejects(trade("once", "max", "lea", "cap", 10), { step: 0 });
  same(await balances(["lea", "max"]), [90, 10]);
  same(await items(["lea", "max"]), [[], ["cap"]]);
});

test("a match result is applied entirely, and once", async () => {
  const { finishMatch } = await recipes();
  await fails(finishMatch("8", "gus", "hal", "br"), "not_found");
  same([await balances(["gus", "hal"]), await kvs.board("top/world").get("gus")], [[0, 0], undefined]);
  const boards = [kvs.board("top/world"), await declared("top/br")];
  await Promise.allSettled([1, 2, 3].map(() => finishMatch("8", "gus", "hal", "br")));
  same(await balances(["gus", "hal"]), [30, 10]);
  for (const board of boards) same((await board.get("gus"))?.score, [3]);
});

test("each item is sold once, although a node is killed", async () => {
  const { book, trade } = await recipes();
  const buyers = ["ida", "joe", "kim"];
  const stock = Array.from({ length: 8 }, (_, n) => `sword-${n}`);
  for (const buyer of buyers) await book(buyer, "gift", 100);
  for (const item of stock) await kvs.set("items/smith").add(item);
  const bid = (buyer: string, item: string) =>
    trade(`${buyer}/${item}`, "smith", buyer, item, 10).catch((error) => assert(error instanceof ConditionFailedError));
  const trades = stock.flatMap((item) => buyers.map((buyer) => eventually(() => bid(buyer, item))));
  await Promise.race(trades);
  await cluster.without(cluster.urls[0], "SIGKILL", async () => {
    await Promise.all(trades);
    const owned = await items(buyers);
    same([owned.flat().sort(), await items(["smith"])], [stock, [[]]]);
    same(await balances(["smith", ...buyers]), [80, ...owned.map((it) => 100 - 10 * it.length)]);
  });
});
