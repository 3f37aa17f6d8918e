import { test } from "node:test";
import { issueToken } from "kvs-client";
import { TOKEN_KEY } from "./cluster.ts";
import { becomes, client, declared, fails, kvs, members, same, values } from "./fixture.ts";

test("a live feed follows every kind of change", async ({ signal }) => {
  const feed = kvs.feed("live/feed");
  for (const value of "abc") await feed.add(value);
  const live = await feed.live({ last: 2, signal }).ready();
  same(values(live.entries), ["c", "b"]);
  for (const [change, expected] of [
    [() => feed.add("\n\ndata: é"), ["\n\ndata: é", "c"]],
    [() => feed.edit(4, "d"), ["d", "c"]],
    [() => feed.remove(3), ["d", "b"]],
    [() => feed.setRetention({ max_entries: 1 }), ["d"]],
    [() => kvs.delete(feed.name), []],
    [() => feed.add("new"), ["new"]],
  ] as const) {
    await change();
    await becomes(() => values(live.entries), expected);
  }
  same(live.entries, await feed.entries().toArray());
  await declared("live/other");
  await fails(kvs.feed("live/other").live().ready(), "conflict");
});

test("a live timeline follows its feeds", async ({ signal }) => {
  const home = kvs.timeline("live/home").json<number>();
  await kvs.feed("live/1").json().add(1);
  const live = await home.live({ signal }).ready();
  await home.follow(["live/1", "live/2"]);
  await becomes(() => values(live.entries), [1]);
  await kvs.feed("live/2").json().add(2);
  await becomes(() => values(live.entries), [2, 1]);
  await home.unfollow("live/1");
  await becomes(() => values(live.entries), [2]);
});

test("a member's token shows only its views", async ({ signal }) => {
  const league = await declared("live/league", { cohort: 5 });
  const token = await issueToken(TOKEN_KEY, { memberView: { member: "a", boards: ["live/"], friends: ["b"], top: 2 } });
  const board = client({ token }).board(league.name);
  await fails(board.live({ top: 2 }).ready(), "forbidden");
  await league.set("a", 1);
  const views = [
    board.live({ top: 2, signal }),
    board.liveAround("a", 1, { signal }),
    board.liveAmong("a", ["b"], { signal }),
    board.liveCohort("a", { signal }),
  ];
  await league.set("b", 2);
  for (const view of views) await becomes(() => members(view), ["b", "a"]);
  await fails(board.liveAround("b").ready(), "forbidden");
  await fails(board.set("a", 9), "forbidden");
  await fails(issueToken("short", { prefixes: ["a"] }), "invalid");
});

test("an expired token is renewed, or closes the view", async ({ signal }) => {
  const issue = (ttlMs: number): Promise<string> => issueToken(TOKEN_KEY, { prefixes: ["live/"], ttlMs });
  const short = await issue(1_000);
  let calls = 0;
  const token = async (): Promise<string> => {
    if (++calls === 2) throw new Error("the backend is down");
    return calls === 1 ? short : issue(3_600_000);
  };
  const renewed = client({ token }).feed("live/token").live({ signal });
  const fixed = client({ token: short }).feed("live/token").live({ signal });
  await becomes(() => [fixed.status, fixed.error?.code, calls], ["closed", "unauthorized", 3]);
  await kvs.feed("live/token").add("a");
  await becomes(() => values(renewed.entries), ["a"]);
  calls = 0;
  same((await client({ token }).feed("live/token").info()).len, 1);
});
