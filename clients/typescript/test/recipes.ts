// The recipes of the manual's page on transactions. Each call has new idempotency keys, so their window plays no part.

import assert from "node:assert/strict";
import { test } from "node:test";
import { ConditionFailedError, KvsError } from "kvs-client";
import { eventually, PASSWORD } from "./cluster.js";
import { cluster, kvs, same } from "./fixture.js";

interface Recipes {
  buy(player: string, item: string, price: number): Promise<unknown>;
  book(player: string, reason: string, amount: number): Promise<void>;
  pay(id: string, payer: string, payee: string, amount: number): Promise<void>;
  recover(): Promise<void>;
}

/** Runs the page once. `check` extracts its code. */
async function recipes(): Promise<Recipes> {
  const { env } = process;
  process.env = { ...env, KVS_NODES: cluster.urls.join(), KVS_PASSWORD: PASSWORD };
  try {
    return await import(new URL("guide-transactions.js", import.meta.url).href);
  } finally {
    process.env = env;
  }
}

const balances = (players: string[]) => Promise.all(players.map((it) => kvs.counter(`coins/{${it}}`).get()));
const outboxes = () => kvs.names({ prefix: "outbox/" }).toArray();

test("a payment survives a stop after each request", async (t) => {
  const { book, pay, recover } = await recipes();
  const { fetch } = globalThis;
  for (const stop of [1, 2, 3, 4]) {
    const [payer, payee] = [`payer-${stop}`, `payee-${stop}`];
    await book(payer, "gift", 100);
    let requests = 0;
    const { mock } = t.mock.method(globalThis, "fetch", async (url: string, init: RequestInit) => {
      const response = await fetch(url, init);
      if (response.ok && ++requests === stop) throw new KvsError("aborted", "the process has died");
      return response;
    });
    await assert.rejects(pay("1", payer, payee, 60), /has died/);
    mock.restore();
    await Promise.all([recover(), recover(), recover()]);
    same([await balances([payer, payee]), await outboxes()], [[40, 60], []]);
    await pay("1", payer, payee, 60);
    await assert.rejects(pay("2", payer, payee, 60), ConditionFailedError);
    same(await balances([payer, payee]), [40, 60]);
  }
});

test("invalid arguments move no coins", async () => {
  const { book, buy, pay } = await recipes();
  await book("eve", "gift", 100);
  for (const price of [-1, 0.5, Number.NaN]) await assert.rejects(buy("eve", "hat", price));
  for (const amount of [-1, 0.5, "1" as never]) await assert.rejects(pay("1", "eve", "fay", amount), RangeError);
  await assert.rejects(pay("1", "eve", "", 1), RangeError);
  await assert.rejects(pay("1".repeat(505), "eve", "fay", 1), RangeError);
  same([await balances(["eve", "fay"]), await outboxes()], [[100, 0], []]);
});

test("a stuck payment blocks no other", async (t) => {
  const { book, pay, recover } = await recipes();
  t.mock.method(console, "error", () => {});
  await book("gus", "gift", 100);
  for (const payee of ["hal", "ida"]) {
    await kvs.string(`ledger/{${payee}}`).set("not a feed");
    await assert.rejects(pay(payee, "gus", payee, 10), KvsError);
  }
  await pay("1", "gus", "joe", 10);
  for (const payee of ["hal", "ida"]) {
    await kvs.delete(`ledger/{${payee}}`);
    await recover();
    same(await balances([payee]), [10]);
  }
  same([await balances(["gus", "joe"]), await outboxes()], [[70, 10], []]);
});

test("payments survive the kill of a node", async () => {
  const { book, pay, recover } = await recipes();
  const payers = Array.from({ length: 8 }, (_, n) => `trader-${n}`);
  for (const payer of payers) await book(payer, "gift", 100);
  const payments = payers.flatMap((payer) => ["1", "2"].map((id) => eventually(() => pay(id, payer, "bank", 30))));
  await Promise.race(payments);
  await cluster.without(cluster.urls[0], "SIGKILL", async () => {
    await Promise.all([...payments, eventually(recover)]);
    same([await balances(["bank", ...payers]), await outboxes()], [[480, ...payers.map(() => 40)], []]);
  });
});
