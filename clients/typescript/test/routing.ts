import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Kvs, type Step, tx } from "kvs-client";
import { PASSWORD } from "./cluster.ts";
import { becomes, client, cluster, same, serve } from "./fixture.ts";

const letters = (length: number): string => "abcdefghijk".repeat(22).slice(0, length);
/** Keys and their buckets among 65,536, from the reference implementation of XXH3. */
const BUCKETS = Object.entries({
  [letters(1)]: 59078,
  [letters(3)]: 30895,
  [letters(4)]: 25751,
  [letters(8)]: 28485,
  [letters(9)]: 57565,
  [letters(16)]: 62644,
  [letters(17)]: 55299,
  [letters(33)]: 45127,
  [letters(97)]: 39182,
  [letters(128)]: 23495,
  [letters(129)]: 26105,
  [letters(240)]: 40281,
  [`{${letters(144)}}${letters(240)}`]: 37086,
  Zoë: 17633,
  "a{}{b}": 57602,
  "a}b{c": 50466,
});

/** Runs two nodes that own the buckets alternately, and answer a read with their number. `hint` overrides a node's hint. */
async function mocks(t: TestContext, hint = (_number: number): object => ({})) {
  const state = { nodes: [] as string[], hints: 0, failing: -1, failures: 0 };
  for (const number of [0, 1]) {
    const owned = BUCKETS.filter((_, at) => at % 2 === number).map(([, bucket]) => bucket);
    const ring = { cluster: "a", home: 0, hash_length: 32, buckets: 65536, hash_tags: true };
    const url = await serve(t, ({ url }, to) => {
      if (state.failing === number) {
        if (url !== "/v1/ring/owned") state.failures++;
        return to.writeHead(503).end();
      }
      if (url === "/v1/transactions") return to.end(JSON.stringify({ results: Array(3).fill({ sum: number }) }));
      if (url !== "/v1/ring/owned") return to.end(String(number));
      state.hints++;
      return to.end(JSON.stringify({ ...ring, owned, databases: [3 + number], ...hint(number) }));
    });
    state.nodes.push(url);
  }
  return state;
}

const servers = (kvs: Kvs): Promise<unknown[]> => Promise.all(BUCKETS.map(([key]) => kvs.hash(key).get("field")));

test("a busy client sends each call to its owner, until that fails", async (t) => {
  const ring = await mocks(t);
  const kvs = new Kvs({ nodes: ring.nodes });
  const owners = BUCKETS.map((_, at) => String(at % 2));
  await becomes(() => servers(kvs), owners);
  ring.failing = 1;
  for (const [key] of BUCKETS) same(await kvs.hash(key).get("field"), "0");
  assert(ring.failures <= 1);
});

test("a transaction goes to the owner of the first board that it writes, or else of its first key", async (t) => {
  const kvs = new Kvs({ nodes: (await mocks(t)).nodes });
  const [first, second] = [letters(1), letters(3)];
  const server = async (key: string, ...more: Step[]) => (await kvs.transact([tx.counter(key).add(), ...more]))[0];
  const servers = () =>
    Promise.all([
      server(first, tx.board(second).add("ann", 1), tx.board(first).add("ann", 1)),
      server(second, tx.board(first).remove("ann")),
      server(second, tx.board(first).check("ann", { atLeast: 1 })),
    ]);
  for (let round = 0; round < 40; round++) await servers();
  await becomes(servers, [1, 0, 1]);
});

test("a user's home database decides the owner", async (t) => {
  for (const number of [0, 1]) {
    const kvs = new Kvs({ nodes: (await mocks(t, () => ({ home: 3 + number }))).nodes });
    await becomes(async () => new Set(await servers(kvs)), new Set(String(number)));
    for (let round = 0; round < 20; round++) same(new Set(await servers(kvs)), new Set(String(number)));
  }
});

test("a call stays in the cluster of the current node", async (t) => {
  const ring = await mocks(t, (number) => ({ cluster: String(number) }));
  const kvs = new Kvs({ nodes: ring.nodes });
  const usual = new Set(await servers(kvs));
  for (let round = 0; round < 20 || ring.hints < 2; round++) same(new Set(await servers(kvs)), usual);
});

test("a client that can't or must not route asks for no hints", async (t) => {
  const ring = await mocks(t);
  const { nodes } = ring;
  for (const options of [{ nodes: nodes.slice(1) }, { nodes, routing: false }, { nodes, token: "token" }]) {
    const kvs = new Kvs(options);
    for (let round = 0; round < 10; round++) same(new Set(await servers(kvs)).size, 1);
  }
  same(ring.hints, 0);
});

test("the nodes stop forwarding the calls of a busy client", async () => {
  const forwarded = async (): Promise<number> => {
    let sum = 0;
    for (const url of cluster.urls) {
      const page = await fetch(`${url}/metrics`, { headers: { authorization: `Bearer ${PASSWORD}` } });
      sum += Number(/^kvs_entity_forwarded_total (\d+)/m.exec(await page.text())?.[1]);
    }
    return sum;
  };
  for (const kvs of [client({}), client({ db: 7 })]) {
    for (const call of [
      (key: string) => kvs.feed(`feed/${key}`).add("goal"),
      (key: string) => kvs.counter(key).add(1),
    ]) {
      await becomes(async () => {
        const [before, start] = [await forwarded(), performance.now()];
        for (let n = 0; n < 120; n++) await call(`routed/${n} é`);
        const after = await forwarded();
        // The nodes also forward their own polls, so count those for as long.
        await setTimeout(performance.now() - start);
        const polls = (await forwarded()) - after;
        return after - before - polls < 20;
      }, true);
    }
  }
});
