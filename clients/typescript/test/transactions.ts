import assert from "node:assert/strict";
import { test } from "node:test";
import { ConditionFailedError, issueToken, type Step, type Table, tx } from "kvs-client";
import { TOKEN_KEY } from "./cluster.ts";
import { becomes, client, declared, type Fault, fails, faulty, kvs, lose, same, status } from "./fixture.ts";

type Car = { id?: number; name?: string; wins?: number };

const win = (car?: Car): Car => ({ wins: (car?.wins ?? 0) + 1 });

async function cars(name: string): Promise<Table<Car>> {
  await kvs.table(name).create({ key: ["id"], unique: [["name"]] });
  return kvs.table<Car>(name);
}

test("each step has its result", async () => {
  await cars("steps/t");
  const [text, counter, hash] = [tx.string("steps/s"), tx.counter("steps/c"), tx.hash("steps/h")];
  const [set, table, feed] = [tx.set("steps/m"), tx.table<Car>("steps/t"), tx.feed("steps/f").json<number[]>()];
  const cases: [Step, unknown][] = [];
  const expect = (step: Step, result?: unknown) => cases.push([step, result]);
  expect(text.get(), undefined);
  expect(text.set("ë"));
  expect(text.check({ equals: "ë" }));
  expect(text.get(), "ë");
  expect(counter.get(), 0);
  expect(counter.add(2n ** 62n), 2n ** 62n);
  expect(counter.check({ atLeast: 2n ** 62n }));
  expect(counter.get(), 2n ** 62n);
  expect(hash.entries(), []);
  expect(hash.putAll({ a: "1", b: "" }), 2);
  expect(hash.put("a", "2"), false);
  expect(hash.add("a"), 3);
  expect(hash.check("a", { equals: 3 }));
  expect(hash.get("b"), "");
  expect(hash.remove("b"), true);
  expect(hash.entries(), [["a", "3"]]);
  expect(set.add("a"), true);
  expect(set.members(), ["a"]);
  expect(set.remove("a"), true);
  expect(set.has("a"), false);
  expect(table.put(7, { wins: 2 }), true);
  expect(table.check(7, { equals: { wins: 2 } }));
  expect(table.checkField(7, "wins", { atLeast: 2 }));
  expect(table.getField(7, "wins"), 2);
  expect(table.addToField(7, "wins", 2n ** 62n), 2n ** 62n + 2n);
  expect(table.checkField(7, "wins", { atLeast: 3, atMost: 2n ** 62n + 2n }));
  expect(table.delete(7), true);
  expect(table.get(7), undefined);
  expect(feed.info(), undefined);
  expect(feed.add([1]), 1);
  expect(feed.put("k", [2]), { eid: 2, revision: 1 });
  expect(feed.check("k", { equals: [2] }));
  expect(feed.value("k"), [2]);
  expect(feed.remove("k"), true);
  expect(tx.delete("steps/h"), true);
  expect(tx.check("steps/h", { exists: false }));
  expect(tx.expire("steps/c", 1), true);
  expect(text.set("x", { ttlMs: 1 }));
  same(
    await kvs.transact(cases.map(([step]) => step)),
    cases.map(([, result]) => result),
  );
  await becomes(() => kvs.transact([text.get(), counter.get()]), [undefined, 0]);
  same((await kvs.transact([feed.info()]))[0]?.len, 1);
});

test("a transaction submits to open periods", async () => {
  const [stored, board] = [await declared("tx-board", { periods: ["season"] }), tx.board("tx-board")];
  const results = await kvs.transact([board.set("a", 5), board.add("a", 1, { data: "A" }), board.best("a", 2)]);
  same([results.flatMap((it) => it.score), (await stored.get("a"))?.data], [[5, 6, 6], "A"]);
  await stored.closeSeason(1);
  same((await fails(kvs.transact([board.period("season:1").add("a", 1)]), "conflict")).serverCode, "period_closed");
});

test("a transaction reads and checks scores", async () => {
  const columns = [
    { name: "points", type: "i64" },
    { name: "seconds", type: "f64" },
  ] as const;
  const stored = await declared("tx-scores", { columns: [...columns], periods: ["season", "all"] });
  const board = tx.board(stored.name);
  await stored.add("a", [2n ** 62n, 1.5]);
  await stored.closeSeason(1);
  const [absent, total] = await kvs.transact([
    board.score("a"),
    board.period("all").score("a"),
    board.check("a", { exists: false }),
    board.period("season:1").check("a", { atMost: 1.5 }, { column: "seconds" }),
  ]);
  same([absent, total], [undefined, [2n ** 62n, 1.5]]);
  const refused = kvs.transact([board.period("all").check("a", { atMost: 2n ** 62n - 1n })]);
  same(((await fails(refused, "precondition_failed")) as ConditionFailedError).found, total);
  await stored.add("a", [1, 1]);
  await fails(kvs.transact([tx.set(stored.name).has("a")]), "decode");
});

test("a refused transaction changes nothing, and says why", async () => {
  const [coins, table] = [tx.counter("no/coins"), await cars("no/cars")];
  const [{ version }] = await kvs.transact([coins.get().versioned()]);
  for (const condition of [{ exists: false }, { equals: 4 }, { atLeast: 6 }, { atMost: 4 }, { version }]) {
    const error = await fails(kvs.transact([coins.add(5), coins.check(condition)]), "precondition_failed");
    assert(error instanceof ConditionFailedError);
    same([error.serverCode, error.status, error.step, error.found], ["condition_failed", 412, 1, "5"]);
  }
  await table.put(1, { name: "Mini" });
  for (const [step, code] of [
    [tx.table(table.name).put(2, { name: "Mini" }), "not_unique"],
    [tx.table(table.name).put(2, { id: 3 }), undefined],
    [coins as never, undefined],
  ] as const)
    same((await fails(kvs.transact([coins.add(), step]), "invalid")).serverCode, code);
  await kvs.transact([coins.check({ version })]);
});

test("reading another type fails, without denying the writes", async () => {
  await fails(kvs.transact([tx.set("other").add("a"), tx.string("other").get()]), "decode", "unknown");
  for (const read of [tx.hash("other").entries(), tx.feed("other").info()]) await fails(kvs.transact([read]), "decode");
});

test("what a transaction writes can be read", async () => {
  const [set, feed, table, board] = [kvs.set("ë/s"), kvs.feed("ë/f"), await cars("ë/t"), await declared("ë/b")];
  for (const text of ["ë", "", ".", ".."]) {
    await kvs.transact([
      tx.set(set.name).add(text),
      tx.table(table.name).put(text, {}),
      tx.board(board.name).add(text, 1),
    ]);
    same([await set.add(text), await set.has(text), await set.members().toArray()], [false, true, [text]]);
    same([await table.get(text), await board.rank(text)], [{}, 1]);
    same([await set.remove(text), await board.remove(text)], [true, true]);
  }
  for (const key of ["ë", ".", ".."]) {
    await fails(feed.edit(key, "a"), "precondition_failed");
    same([(await feed.put(key, "a")).revision, (await feed.edit(key, "b")).revision], [1, 2]);
    same([(await feed.get(key))?.value, await feed.remove(key), await feed.get(key)], ["b", true, undefined]);
  }
  for (const name of ["", ".", "..", undefined as never]) {
    assert.throws(() => tx.feed(name), { code: "invalid" });
    assert.throws(() => tx.hash("h").put(name, ""), { code: "invalid" });
  }
  assert.throws(() => tx.set("s").has(undefined as never), { code: "invalid" });
});

test("conditional puts and concurrent updates", async () => {
  const table = await cars("updates");
  same(await table.put(1, {}, { condition: { exists: false } }), true);
  const updated = await Promise.all([1, 2, 3, 4].map(() => table.update(1, win)));
  same(updated.map((it) => it.wins).sort(), [1, 2, 3, 4]);
  await fails(
    table.update(1, () => table.update(1, win), { attempts: 2 }),
    "precondition_failed",
  );
  for (const wrong of [{ id: 2 }, undefined as never])
    await fails(
      table.update(1, () => wrong),
      "invalid",
    );
  same(await table.get(1), { wins: 6 });
});

test("an update counts once although its responses are lost", async (t) => {
  const [table, faults] = [await cars("lost-updates"), [] as Fault[]];
  const flaky = (await faulty(t, faults)).table<Car>(table.name);
  await flaky.put(1, {});
  let calls = 0;
  await flaky.update(1, async (car) => {
    if (++calls === 1) await table.update(1, win);
    faults.push(lose);
    return win(car);
  });
  same([calls, await table.get(1)], [2, { wins: 2 }]);

  const interrupted = flaky.update(1, (car) => {
    faults.push(lose, status(403, '{"error":"no"}'));
    return win(car);
  });
  const error = await fails(interrupted, "forbidden", "unknown");
  same([error.idempotencyKey, error.serverCode, await table.get(1)], [undefined, undefined, { wins: 3 }]);
  faults.push(lose, status(403, '{"error":"no"}'));
  await fails(flaky.getMany([1, 2]), "forbidden");
});

test("a get of many records is split", async () => {
  const table = kvs.table("many-records");
  await table.create();
  const large = { text: "x".repeat(8 << 20) };
  await table.put(299, {});
  await table.put("large", large);
  same(await table.getMany([...Array(300).keys()]), [...Array(299), {}]);
  same(await table.getMany([299, 1, "large", 299]), [{}, undefined, large, {}]);
  same(await table.getMany([]), []);
  const reader = client({ token: await issueToken(TOKEN_KEY, { prefixes: [table.name] }) });
  same(await reader.table(table.name).getMany([299, 1]), [{}, undefined]);
});
