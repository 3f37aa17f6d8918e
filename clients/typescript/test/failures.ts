import { test } from "node:test";
import { eventually } from "./cluster.ts";
import {
  becomes,
  client,
  cluster,
  declared,
  type Fault,
  fails,
  faulty,
  kvs,
  lose,
  proxy,
  same,
  serve,
  status,
  values,
} from "./fixture.ts";

/** Breaks the connection after `text`. */
const cutAfter =
  (text: string): Fault =>
  async (from, to) => {
    let body = "";
    for await (const chunk of from) {
      body += chunk;
      if (body.includes(text)) break;
    }
    to.write(body.slice(0, body.indexOf(text) + text.length), () => to.destroy());
  };

test("an append and a hash's increment count once although their responses are lost", async (t) => {
  await kvs.files("lost").put("f", "");
  const flaky = () => faulty(t, [lose, status(502, "<h1>Bad Gateway</h1>")]);
  same(await (await flaky()).files("lost").append("f", "abc"), 3);
  same(await (await flaky()).hash("lost-hash").add("a", 2), 2);
});

test("an aborted write has an unknown outcome only if it was sent", async (t) => {
  const controller = new AbortController();
  const feed = (await faulty(t, [() => controller.abort()])).feed("outcome");
  await fails(feed.add("a", { signal: controller.signal }), "aborted", "unknown");
  await fails(feed.add("b", { signal: controller.signal }), "aborted");
  same(values(await feed.entries().toArray()), ["a"]);
});

test("downloads and events resume where they broke", async (t) => {
  await kvs.files("cut").put("f", "0123456789");
  for (const value of ["one", "two", "three"]) await kvs.feed("cut-feed").add(value);
  const faults = [cutAfter("2"), cutAfter("6")];
  const flaky = await faulty(t, faults);
  same(await (await flaky.files("cut").read("f")).text(), "0123456789");
  faults.push(cutAfter('"tw'));
  const seen = [];
  for await (const change of flaky.feed("cut-feed").changes({ last: 3 }))
    if (change.event === "add" && seen.push(change) === 3) break;
  same(values(seen), ["one", "two", "three"]);
  for await (const change of kvs.feed("cut-feed").changes({ after: seen[1]?.position })) {
    same(change, seen[2]);
    break;
  }
});

test("writes and live objects survive the kill of their node", async ({ signal }) => {
  const [board, feed] = [await declared("kill"), kvs.feed("kill-feed")];
  const [top, newest] = [await board.live({ signal }).ready(), await feed.live({ last: 1000, signal }).ready()];
  const changes = feed.changes({ signal });
  same((await changes.next()).value?.event, "ready");
  const started = Promise.all([changes.next(), changes.next()]);
  const writers = Array.from({ length: 8 }, async () => {
    for (let n = 0; n < 25; n++) await Promise.all([board.add("a", 1), feed.add("x"), kvs.counter("kills").add()]);
  });
  await started;
  const victim = top.node ?? "";
  await cluster.without(victim, "SIGKILL", async () => {
    await Promise.all(writers);
    same(await kvs.counter("kills").get(), 200);
    await becomes(() => [top.entries[0]?.score, newest.entries.length, top.status], [[200], 200, "live"]);
    same([(await board.get("a"))?.score, await feed.entries().toArray()], [[200], newest.entries]);
    for (let eid = 3; eid <= 200; eid++) same(((await changes.next()).value as { eid: number }).eid, eid);

    const dead = client({ nodes: [victim], timeoutMs: 500 }).board("kill");
    await fails(dead.live().ready(), "unavailable");
    await becomes(() => dead.add("a", 1).catch((error) => error.outcome), "not_applied");
  });
});

test("a call leaves a frozen node", async ({ signal }) => {
  const feed = client({ attemptTimeoutMs: 500 }).feed("frozen");
  const { node = "" } = await feed.live({ signal }).ready();
  await cluster.without(node, "SIGSTOP", async () => {
    same(await feed.add("a"), 1);
    // On a busy machine, the time can run out before the request is sent.
    const hasty = client({ nodes: [node], timeoutMs: 100 }).feed("frozen-2");
    await eventually(() => fails(hasty.add("a"), "unavailable", "unknown"));
  });
  same((await feed.info()).len, 1);
});

test("an error states the outcome of the call, not that of its last attempt", async (t) => {
  let attempts = 0;
  const refusal = '{"error":"no; nothing was changed"}';
  const url = await serve(t, (_, to) => (attempts++ ? to.writeHead(409).end(refusal) : to.destroy()));
  const feed = client({ nodes: [url] }).feed("refused");
  const error = await fails(feed.add("a"), "conflict", "unknown");
  same(error.message, "no; the write may have been applied");
});

test("a call leaves the nodes that redirect", async (t) => {
  const url = await serve(t, (_, to) => to.writeHead(308, { location: "/elsewhere" }).end());
  same(
    await client({ nodes: [url, url, url, ...cluster.urls.slice(0, 1)] })
      .feed("redirect")
      .add("a"),
    1,
  );
});

test("a call on many boards is split, and counts once if it is repeated after a failed part", async (t) => {
  const ends = [await declared("split/a"), await declared("split/z")];
  const names = ["z", "a", ...Array.from({ length: 10_000 }, (_, n) => `m${n}`), "z"];
  const entries = names.map((name, n) => ({ board: `split/${name}`, member: `${n}`, score: 1 }));
  let responses = 0;
  const url = await proxy(t, (from, to) => (responses++ > 1 ? status(403, '{"error":"no"}')(from, to) : from.pipe(to)));
  const flaky = client({ nodes: [url], attemptTimeoutMs: 120_000 }).boards();
  const direct = client({ attemptTimeoutMs: 120_000 }).boards();
  const tooLarge = { board: "split/z", member: "m".repeat(1_000), score: 1 };
  await fails(direct.submitMany("add", [...entries, tooLarge]), "invalid", "not_applied");
  const { idempotencyKey } = await fails(flaky.submitMany("add", entries), "forbidden", "unknown");
  const { boards } = await fails(direct.submitMany("add", entries, { idempotencyKey }), "conflict", "unknown");
  same([boards.length, boards[0]?.changed, boards.at(-1)?.changed], [10_002, [true], [true, true]]);
  same(await Promise.all(ends.map((it) => it.count({ max: 1 }))), [1, 2]);

  const data = "\u0001".repeat(4_000);
  const large = entries.slice(2, 802).map((it) => ({ ...it, data }));
  same((await fails(direct.correctMany("add", large, { periods: ["all"] }), "conflict")).boards.length, 800);
});

test("a client with a wrong clock works", async (t) => {
  const [board, now] = [await declared("clock/board"), Date.now];
  for (const hours of [-24, 24]) {
    const clock = t.mock.method(Date, "now", () => now() + hours * 3_600_000);
    await client({})
      .boards()
      .submitMany("add", [{ board: board.name, member: "ann", score: 1 }]);
    await client({}).board(board.name).add("ann", 1);
    clock.mock.restore();
  }
  same((await board.get("ann"))?.score, [4]);
});
