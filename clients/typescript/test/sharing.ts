// Live views that share streams.

import { setMaxListeners } from "node:events";
import type { ServerResponse } from "node:http";
import { type TestContext, test } from "node:test";
import { issueToken, type KvsOptions } from "kvs-client";
import { TOKEN_KEY } from "./cluster.ts";
import { becomes, client, declared, fails, kvs, members, proxy, same, serve, values } from "./fixture.ts";

/** Returns a client, its open streams, and the means to observe and to hinder its requests. */
async function observed(t: TestContext, options: Partial<KvsOptions> = {}) {
  const streams = new Set<ServerResponse>();
  const wire = {
    reads: 0,
    gate: Promise.resolve(),
    refusePost: undefined as ((to: ServerResponse) => unknown) | undefined,
  };
  const url = await proxy(t, async (from, to) => {
    if (wire.refusePost && to.req.method === "POST") return wire.refusePost(to);
    if (from.headers["content-type"]?.startsWith("text/event-stream")) {
      streams.add(to.on("close", () => streams.delete(to)));
    } else {
      wire.reads++;
      await wire.gate;
    }
    return from.pipe(to);
  });
  return { reader: client({ nodes: [url], ...options }), streams, wire };
}

test("shared views get only their own events, and resume together", async (t) => {
  const [{ reader, streams, wire }, { signal }] = [await observed(t), t];
  const board = await declared("share/board", { periods: ["season", "all"] });
  await board.set("old", 9);
  await board.closeSeason(1);
  const [season, all] = [reader.board(board.name).period("season"), reader.board(board.name).period("all")];
  const feeds = [reader.feed("share/1").live({ signal }), reader.merge(["share/1", "share/2"]).live({ signal })];
  const boards = [
    season.liveAmong("a", ["old"], { signal }),
    all.liveAround("a", 0, { signal }),
    season.live({ signal }),
    all.live({ top: 1, signal }),
    all.live({ signal }),
  ];
  const shown = () => [...boards.map(members), ...feeds.map((it) => values(it.entries).sort())].join(" ");
  await board.set("a", 1);
  await becomes(shown, "a a a old old,a  ");
  await kvs.feed("share/1").add("x");
  await becomes(shown, "a a a old old,a x x");
  await becomes(() => streams.size, 1);

  const [{ reads }, state] = [wire, boards[4]?.state];
  for (const stream of streams) stream.destroy();
  (await all.liveAmong("nobody", [], { signal }).ready()).close();
  await kvs.feed("share/2").add("y");
  await becomes(shown, "a a a old old,a x x,y");
  same([wire.reads, boards[4]?.state === state], [reads, true]);

  await kvs.delete(board.name);
  await becomes(() => boards.flatMap(members), []);
  for (const view of [...boards, ...feeds]) view.close();
  await becomes(() => streams.size, 0);
});

test("shared views miss nothing while others open and close", async ({ signal }) => {
  const feed = kvs.feed("share/busy");
  const live = await feed.live({ signal }).ready();
  for (let n = 0; n < 30; n++) {
    const [other] = await Promise.all([kvs.feed(`share/other/${n}`).live().ready(), feed.add("a")]);
    other.close();
    await feed.add("b");
  }
  await becomes(() => live.entries, await feed.entries().toArray());
});

test("shared views outlive a refused one", async (t) => {
  const { reader, streams } = await observed(t, { token: await issueToken(TOKEN_KEY, { prefixes: ["ok/"] }) });
  const open = (name: string, top = 10) => reader.board(name).live({ top, signal: t.signal });
  const [first, late] = [await open("ok/board").ready(), await open("ok/late").ready()];
  const [secret, second, empty, huge] = [open("secret"), open("ok/board"), open("ok/board", 0), open("ok/board", 1001)];
  await fails(secret.ready(), "forbidden");
  for (const view of [empty, huge]) await fails(view.ready(), "invalid");
  await second.ready();
  await becomes(() => streams.size, 1);
  const [stream] = streams;
  await kvs.feed("ok/late").add("not a board");
  await becomes(() => [late.status, late.error?.code], ["closed", "conflict"]);
  await (await declared("ok/board")).set("a", 1);
  await becomes(() => [members(first), members(second), streams.size], [["a"], ["a"], 1]);
  same(stream?.closed, false);
});

test("a view without a member doesn't show another view's member", async ({ signal }) => {
  const board = kvs.board("share/members");
  await board.liveAround("a", 0, { signal }).ready();
  await fails(board.liveCohort(undefined as never, { signal }).ready(), "invalid");
});

test("shared views open a second stream above 100", async (t) => {
  const [{ reader, streams }, { signal }] = [await observed(t), t];
  setMaxListeners(200, signal);
  const tops = Array.from({ length: 120 }, (_, n) => reader.board(`fit/${n}`).live({ signal }));
  const around = ["a", "b"].map((member) => reader.board("fit/119").liveAround(member, 0, { signal }));
  const board = await declared("fit/119");
  await board.set("a", 2);
  await board.set("b", 1);
  await Promise.all(tops.map((it) => it.ready()));
  await becomes(() => [tops.flatMap(members), around.map(members), streams.size], [["a", "b"], [["a"], ["b"]], 2]);
});

test("shared views may differ in every parameter", async (t) => {
  const [{ reader, streams }, { signal }] = [await observed(t), t];
  const board = await declared("mix/board");
  await board.set("a&b", 2);
  await board.set("ë #", 1);
  await kvs.timeline("mix/home").follow("mix/1");
  const friends = Array.from({ length: 999 }, (_, n) => `friend-${n}`);
  const boards = ["a&b", "ë #"].map((it) => reader.board(board.name).liveAmong(it, friends, { signal }));
  const feeds = [reader.timeline("mix/home").live({ signal }), reader.feed("mix/2").live({ signal })];
  await Promise.all([...boards, ...feeds].map((it) => it.ready()));
  for (const n of "12") await kvs.feed(`mix/${n}`).add(n);
  await becomes(
    () => [...boards.map(members), ...feeds.map((it) => values(it.entries)), streams.size],
    [["a&b"], ["ë #"], ["1"], ["2"], 1],
  );
});

test("shared views don't wait for an unavailable one", async (t) => {
  let stream: ServerResponse | undefined;
  const url = await serve(t, (_, response) => {
    stream = response.writeHead(200, { "content-type": "text/event-stream" });
    stream.flushHeaders();
  });
  const wait = (view: number) =>
    stream?.write(`event: waiting\ndata: {"status":503,"error":"no quorum"}\nid: ${view}:\n\n`);
  const show = (view: number) => stream?.write(`event: top\ndata: {"board":"b","entries":[]}\nid: ${view}:top\n\n`);
  const board = client({ nodes: [url], attemptTimeoutMs: 120_000 }).board("b");
  const views = [1, 2, 3].map((top) => board.live({ top, signal: t.signal }));
  const states = () => views.map((it) => `${it.status} ${it.error?.message ?? ""}`.trim());
  await becomes(() => stream !== undefined, true);
  wait(0);
  show(1);
  await becomes(states, ["connecting no quorum", "live", "connecting"]);
  show(0);
  await becomes(states, ["live", "live", "connecting"]);

  // Only a view that has never started times out.
  const later = performance.now() + 121_000;
  t.mock.method(performance, "now", () => later);
  wait(1);
  wait(2);
  await becomes(states, ["live", "connecting no quorum", "closed no quorum"]);
});

test("shared views separate while they are too large", async (t) => {
  const token = await issueToken(TOKEN_KEY, { prefixes: ["large/"] });
  const [{ reader, streams, wire }, { signal }] = [await observed(t, { token }), t];
  wire.refusePost = (to) => to.writeHead(413).end();
  const feed = kvs.feed("large/feed");
  const views = await Promise.all([1, 2].map((last) => reader.feed(feed.name).live({ last, signal }).ready()));
  const shown = () => [...views.map((it) => values(it.entries).join()), streams.size];
  await fails(reader.feed("secret").live().ready(), "forbidden");
  await feed.add("a");
  await becomes(shown, ["a", "a", 2]);

  wire.refusePost = undefined;
  for (const stream of streams) stream.destroy();
  await feed.add("b");
  await becomes(shown, ["b", "b,a", 1]);
});

test("shared views don't wait for a slow one, which reloads", async (t) => {
  const { reader, wire } = await observed(t, { attemptTimeoutMs: 120_000 });
  const feed = kvs.feed("share/slow");
  await feed.add("first");
  const open = (last: number) => reader.feed(feed.name).live({ last, signal: t.signal }).ready();
  const [slow, fast] = await Promise.all([open(1), open(2)]);
  let release = (): void => {};
  wire.gate = new Promise((resolve) => {
    release = resolve;
  });
  // Only the full window reads a page after a removal.
  await feed.remove(1);
  await becomes(() => wire.reads, 3);
  for (let eid = 51; eid <= 1051; eid += 50) {
    await Promise.all(Array.from({ length: 50 }, () => feed.add("x")));
    await becomes(() => fast.entries[0]?.eid, eid);
  }
  release();
  await becomes(() => [slow.entries[0]?.eid, wire.reads], [1051, 4]);
});
