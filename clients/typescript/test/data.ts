import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { openAsBlob, writeFileSync } from "node:fs";
import { test } from "node:test";
import { Kvs, parseJson, stringifyJson } from "kvs-client";
import { PASSWORD } from "./cluster.ts";
import { becomes, cluster, declared, fails, kvs, members, same, values } from "./fixture.ts";

const scores = ["a", "b", "c", "d"].map((member, at) => ({ member, score: 40 - 10 * at }));

test("boards", async () => {
  const board = await declared("b/1");
  same((await board.submitAll("set", scores)).at(-1)?.rank, 4);
  same((await board.best("a", 1)).changed, false);
  same((await board.add("d", 10)).score, [20]);
  same([await board.rank("d"), await board.shared().rank("d"), await board.rank("x")], [4, 3, undefined]);
  same(members(await board.top(2, { maxAgeMs: 1 })), ["a", "b"]);
  same(members(await board.around("a", 1, { fill: true })), ["a", "b", "c"]);
  same(members(await board.among(["c", "a"])), ["a", "c"]);
  same(members({ entries: await board.entries({ pageSize: 2, max: 30 }).toArray() }), ["b", "c", "d"]);
  same([await board.len(), await board.count({ min: 30 })], [4, 2]);
  same([await board.alter({ limit: 9 }), (await board.info()).rules.limit], [true, 9]);
  same([await board.remove("a"), await board.remove("a"), await board.erase("b")], [true, false, ["all"]]);
  same((await kvs.boards().memberships("b/", "c")).boards.length, 1);
  same((await kvs.boards().eraseAll("b/", "c")).boards.length, 1);
  same(await board.clear(), 1);
  same(await kvs.names({ prefix: "b/" }).toArray(), [{ name: "b/1", type: "board" }]);
  same([await kvs.expire("b/1", 3_600_000), await kvs.delete("b/1"), await kvs.delete("b/1")], [true, true, false]);
  await fails(board.rank("a"), "not_found");
});

test("leagues, closings and corrections", async () => {
  const board = await declared("league", { periods: ["season"], cohort: 2, tiers: 2, promote: 1 });
  await board.submitUnranked("set", scores);
  same(members(await board.cohort("c")), ["c", "d"]);
  const entries = [];
  for await (const entry of board.entries({ pageSize: 1 })) if (entries.push(entry) === 1) await board.closeSeason(1);
  same(entries.length, 4);
  same([(await board.result("c"))?.movement, await board.result("x")], ["up", undefined]);
  await fails(board.period("season:1").add("a", 1), "conflict");
  await board.correct("add", [{ member: "b", score: 99 }], { periods: ["season:1"] });
  same((await board.results({ pageSize: 2 }).toArray()).flatMap(members), ["b", "a", "c", "d"]);
  const { boards } = await fails(
    kvs.boards().submitMany("add", [{ board: "none", member: "a", score: 1 }]),
    "conflict",
  );
  same(boards[0]?.status, "refused");
});

test("live scores and JSON stay exact", async ({ signal }) => {
  const board = await declared("exact");
  await board.set("a", 2n ** 53n + 1n);
  same((await board.live({ signal }).ready()).entries[0]?.score, [2n ** 53n + 1n]);
  await fails(board.set("a", 2n ** 63n), "invalid");
  const tricky = { '"12345678901234567890': ["\\", 12345678901234567890n, "12345678901234567890", 1e20, -1e-7] };
  same(parseJson(stringifyJson(tricky)), tricky);
});

test("feeds and timelines", async () => {
  const feed = kvs.feed("f/1");
  same([await feed.add(""), await feed.add("b", { key: "1" }), await feed.add("c", { key: "1" })], [1, 2, 2]);
  await fails(feed.add("c", { ifHead: 0 }), "conflict");
  await feed.edit(1, "A");
  await feed.edit("1", "B");
  await fails(feed.edit("x", ""), "precondition_failed");
  same(values(await feed.entries({ pageSize: 1, oldestFirst: true, since: new Date(0) }).toArray()), ["A", "B"]);
  await fails(feed.json().get(1), "decode");

  const home = kvs.timeline("home");
  same([await home.follow(["f/1", "f/2"]), await home.unfollow("f/2"), await home.following()], [2, true, ["f/1"]]);
  const entries = await home.entries({ pageSize: 1 }).toArray();
  same(await kvs.merge(["f/1", "f/2"]).entries().toArray(), entries);
  same(
    [await home.mark(entries[1]?.cursor ?? ""), (await home.unread()).unread, await home.markAll()],
    [true, 1, true],
  );
  same([await feed.remove("1"), await feed.remove(2), (await feed.info()).len], [true, false, 1]);
});

test("tables and search", async () => {
  const table = kvs.table<{ n: number }>("t");
  await table.create({ indexes: [["n"]] });
  const keys = [7, "7", "..", 2n ** 60n + 1n, ["a", 1]];
  for (const [n, key] of keys.entries()) same(await table.put(key, { n }), true);
  const found = await table.find({ by: ["n"], from: 0, to: 4, pageSize: 2 }).toArray();
  same(
    found,
    keys.map((key, n) => ({ key, record: { n } })),
  );
  same([await table.delete(7), await table.get(7), await table.get("7")], [true, undefined, { n: 1 }]);
  same((await table.info()).indexes.length, 1);

  const index = kvs.index<{ title: string }>("i");
  await index.create({ text: ["title"] });
  for (const key of "abcd") await index.put(key, { title: "Salzburg" });
  await index.delete("d");
  const hits = await index.hits({ text: "salzbrug", weights: { title: 2 }, fresh: true, pageSize: 2 }).toArray();
  same([hits.map((it) => it.key).join(), (await index.info()).documents], ["a,b,c", 3]);
});

test("files", async () => {
  const [files, bytes, path] = [kvs.files("d"), randomBytes(2 << 20), `${cluster.directory}/upload`];
  writeFileSync(path, bytes);
  await files.put("big", await openAsBlob(path));
  assert(bytes.equals(Buffer.from(await (await files.read("big")).arrayBuffer())));
  same([await files.put("a/../1", ""), (await files.read("a/../1")).size], [0, 0]);
  same([await files.append("a/../1", Buffer.from("hello")), await files.copy("a/../1", "a/2")], [5, 5]);
  same(await (await files.read("a/2", { start: 1, end: 3 })).text(), "el");
  await fails(files.put("a/2", "", { ifAbsent: true }), "precondition_failed");
  same((await files.list({ prefix: "a/", pageSize: 1 }).toArray()).length, 2);
  same([await files.delete("big"), await files.delete("big")], [true, false]);
  await fails(files.read("big"), "not_found");
});

test("listings refuse a page size of 0", async () => {
  const options = { pageSize: 0 };
  for (const listing of [
    kvs.names(options),
    kvs.board("none").entries(options),
    kvs.board("none").results(options),
    kvs.feed("none").entries(options),
    kvs.timeline("none").entries(options),
    kvs.table("none").find(options),
    kvs.index("none").hits(options),
    kvs.files("none").list(options),
  ]) {
    assert.match((await fails(listing.toArray(), "invalid")).message, /pageSize/);
  }
});

test("the handle of a period removes nothing from other periods", async () => {
  const board = kvs.board("periods");
  await board.declare({ columns: [{ name: "points", type: "i64" }], periods: ["week", "all"] });
  await board.set("ann", 1);
  const week = board.period("week");
  for (const call of [() => week.clear(), () => week.remove("ann"), () => week.erase("ann")]) {
    await fails(call(), "invalid");
  }
  same(await board.period("all").len(), 1);
});

test("arguments of the wrong type are refused", async () => {
  const board = await declared("refusals");
  await fails(board.remove(undefined as never), "invalid");
  await fails(board.len({ timeoutMs: NaN }), "invalid");
  await fails(kvs.feed("f").add({} as never), "invalid");
  await fails(kvs.files("d").put("f", new ReadableStream() as never), "invalid");
  for (const nodes of [[], [""], ["redis://127.0.0.1"], ["http://a:b@127.0.0.1"], "127.0.0.1" as never]) {
    assert.throws(() => new Kvs({ nodes }), { code: "invalid" });
  }
});

test("a board's name in a reply is a string, even if it isn't UTF-8", async () => {
  for (const command of ['BOARD.DECLARE "raw/\\xff" COLUMNS points', 'BOARD.ADD "raw/\\xff" a 1']) {
    const headers = { authorization: `Bearer ${PASSWORD}` };
    await (
      await fetch(`${cluster.urls[0]}/v1/commands`, { method: "POST", headers, body: stringifyJson({ command }) })
    ).text();
  }
  same((await kvs.boards().memberships("raw/", "a")).boards[0]?.board, "raw/\ufffd");
});

test("any member can be ranked and erased", async () => {
  const board = await declared("members");
  for (const member of ["ë", "", ".", ".."]) {
    await board.submitAll("set", [{ member, score: 1 }]);
    same([await board.rank(member), await board.erase(member), await board.get(member)], [1, ["all"], undefined]);
  }
});

test("a ranking is replaced from an iterator, atomically", async () => {
  const columns = [{ name: "rank", type: "i64" } as const, { name: "time", type: "f64" } as const];
  const board = await declared("replace", { columns, periods: ["season", "all"] });
  const all = board.period("all");
  await board.set("old", [1, 1]);
  const odd = [
    { member: "007", score: [2n ** 63n - 1n, 12.125], data: [255] },
    ...[" a\n", "", "NA", "5/30/2026"].map((text) => ({ member: text, score: [9999, 1e-7], data: text || null })),
  ];
  async function* entries() {
    yield* odd;
    for (let n = 0; n < 2500; n++) yield { member: `m${n}`, score: [n, 0] };
  }
  same(await all.replace(entries()), 2505);
  same(
    (await all.top(5)).entries.map(({ member, score, data }) => ({ member, score, data })),
    odd,
  );
  await fails(all.replace([...odd, ...odd]), "invalid");
  await fails(all.replace([{ member: "a", score: [1, 2, 3] }]), "invalid");
  await fails(kvs.board("none").replace([]), "not_found");
  same([await all.len(), await board.len()], [2505, 1]);
  for (const count of [1, 0]) same([await all.replace(odd.slice(0, count)), await all.len()], [count, count]);
});

test("strings, counters and hashes", async () => {
  const odd = '\ufeffë "\\x41\n';
  const [text, counter, hash] = [kvs.string(`s${odd}`), kvs.counter(`c${odd}`), kvs.hash(`h${odd}`)];
  await text.set("x", { ttlMs: 1 });
  await becomes(() => text.get(), undefined);

  for (const amount of [0.5, 2 ** 60, 2n ** 63n, "1 2" as never]) await fails(counter.add(amount), "invalid");

  same([await hash.putAll({ a: "1", b: "" }), await hash.put("a", "2"), await hash.add(odd, 5)], [2, false, 5]);
  same([await hash.get(odd), await hash.remove("b"), await hash.get("b")], ["5", true, undefined]);
  same(Object.fromEntries(await hash.entries({ pageSize: 1 }).toArray()), { a: "2", [odd]: "5" });
  for (const name of ["", ".", ".."]) {
    await fails(hash.putAll({ [name]: "1" }), "invalid");
    await fails(hash.add(name), "invalid");
  }
});
