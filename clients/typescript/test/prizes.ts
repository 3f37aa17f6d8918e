// The manual's prize worker.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Board, ConditionFailedError, KvsError, type Rules } from "kvs-client";
import { eventually, PASSWORD } from "./cluster.ts";
import { becomes, cluster, declared, kvs, same } from "./fixture.ts";

const RULES: Partial<Rules> = { periods: ["season"], closings: "prizes", winners: 3, keep: 1 };

/** Runs the page once, and returns its worker. `check` extracts its code. */
async function worker(): Promise<() => Promise<void>> {
  const { env } = process;
  process.env = { ...env, KVS_NODES: cluster.urls.join(), KVS_PASSWORD: PASSWORD };
  try {
    return (await import(new URL("guide-prizes.ts", import.meta.url).href)).payPrizes;
  } finally {
    process.env = env;
  }
}

/** Ranks the players in this order, closes the season, and waits for its entries in the feed. */
async function play(board: Board, season: number, players: string[], parts: number = 1): Promise<void> {
  const head = async () => (await kvs.feed("prizes").info()).head;
  const before = await head();
  const scores = players.map((member, n) => ({ member, score: [-n] }));
  await board.submitUnranked("set", scores);
  await board.closeSeason(season);
  await becomes(head, before + parts);
}

const wallets = (players: string[]) => Promise.all(players.map((it) => kvs.counter(`wallet/${it}`).get()));
const paid = async () => Number(await kvs.counter("prizes/paid").get());

test("a worker that was down pays the winners of a board that is gone", async () => {
  const [payPrizes, players] = [await worker(), ["cid", "dan", "eve", "fay"]];
  const board = await declared("prizes/gone", RULES);
  for (const season of [1, 2, 3]) await play(board, season, players);
  await board.correct("set", [{ member: "fay", score: [99] }], { periods: ["season:3"] });
  await kvs.delete(board.name);
  await payPrizes();
  same(await wallets(players), [300, 150, 75, 0]);
});

test("a prize worker can stop after each request", async (t) => {
  const [payPrizes, players] = [await worker(), ["gus", "hal"]];
  const board = await declared("prizes/stops", RULES);
  const { fetch } = globalThis;
  for (const stop of [1, 2, 3, 4, 5]) {
    await play(board, stop, players);
    let requests = 0;
    const { mock } = t.mock.method(globalThis, "fetch", async (url: string, init: RequestInit) => {
      const response = await fetch(url, init);
      const isWorkers = response.ok && /prizes|transactions/.test(String(url));
      if (isWorkers && ++requests === stop) throw new KvsError("aborted", "the process has died");
      return response;
    });
    await assert.rejects(payPrizes(), /has died/);
    mock.restore();
    await payPrizes();
    same(await wallets(players), [100 * stop, 50 * stop]);
  }
});

test("a missing closing is not skipped", async () => {
  const payPrizes = await worker();
  const board = await declared("prizes/gap", RULES);
  for (const season of [1, 2]) await play(board, season, ["ida"]);
  await kvs.feed("prizes").remove((await paid()) + 1);
  await assert.rejects(payPrizes(), ConditionFailedError);
  await kvs.counter("prizes/paid").add(1);
  await payPrizes();
  same(await wallets(["ida"]), [100]);
});

test("a period that is announced again is paid once", async () => {
  const [payPrizes, feed] = [await worker(), kvs.feed("prizes")];
  for (const coins of [100, 200]) {
    const board = await declared("prizes/again", RULES);
    await play(board, 1, ["joe"]);
    const { head } = await feed.info();
    for (const { value } of await feed.entries({ from: head, oldestFirst: true }).toArray()) await feed.add(value);
    await payPrizes();
    same([await wallets(["joe"]), await paid()], [[coins], head + 1]);
    await kvs.delete(board.name);
  }
});

test("a feed behind the counter stops the prize worker", async () => {
  const payPrizes = await worker();
  await kvs.counter("prizes/paid").add(1);
  await assert.rejects(payPrizes(), /behind/);
  await kvs.counter("prizes/paid").add(-1);
});

test("a closing without winners stops the prize worker", async () => {
  const payPrizes = await worker();
  await play(await declared("prizes/plain", { periods: ["season"], closings: "prizes" }), 1, ["kim"]);
  await assert.rejects(payPrizes(), /no winners/);
  await kvs.counter("prizes/paid").add(1);
  await payPrizes();
});

test("workers pay a league once through the kill of a node", async () => {
  const [payPrizes, players] = [await worker(), Array.from({ length: 200 }, (_, n) => `player-${n}`)];
  const board = await declared("prizes/league", { ...RULES, cohort: 4 });
  const before = await paid();
  for (const season of [1, 2, 3]) await play(board, season, players, 3);
  const workers = [1, 2, 3].map(() => eventually(payPrizes));
  await eventually(async () => assert((await paid()) > before));
  await cluster.without(cluster.urls[0], "SIGKILL", async () => {
    await Promise.all(workers);
    same(await wallets(players), Array(50).fill([300, 150, 75, 0]).flat());
  });
});
