// Fantasy football: goals score points on an overall board and in private leagues, and a page shows them live.
// The client's README says how to run it. A real game would authenticate these routes.

import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { stripTypeScriptTypes } from "node:module";
import type { AddressInfo } from "node:net";
import { issueToken, Kvs, KvsError, type Schemas } from "kvs-client";

type Manager = { id: string; team: string; league: string; striker: string };
export type Goal = { player: string; gameweek: string; managers: Manager[]; isDisallowed?: boolean };

const { KVS_NODES = "127.0.0.1:8343", KVS_PASSWORD, KVS_TOKEN_KEY_FILE = "token.key", PORT = "3000" } = process.env;
const nodes = KVS_NODES.split(",");
const tokenKey = await readFile(KVS_TOKEN_KEY_FILE, "utf8");
const kvs = new Kvs({ nodes, password: KVS_PASSWORD });
const managers = kvs.table<Manager>("ff-managers");
const goals = kvs.feed("ff/goals").json<Goal>();
const boards = ["ff/overall", "ff/office", "ff/family"];

// Gameweeks have irregular lengths, so each is a season that the game closes.
for (const name of boards) {
  await kvs.board(name).declare({ columns: [{ name: "points", type: "i64" }], periods: ["season", "all"], keep: 38 });
}
await managers.create({ key: ["id"], indexes: [["striker"]] });
await managers.put("ann", { id: "ann", team: "Ann's XI", league: "ff/office", striker: "Saka" });
await managers.put("bob", { id: "bob", team: "Bob United", league: "ff/office", striker: "Kane" });
await managers.put("cid", { id: "cid", team: "Real Cid", league: "ff/family", striker: "Saka" });

function points(goal: Goal, score: number): Schemas["BoardSubmission"][] {
  return goal.managers.flatMap(({ id, team, league }) =>
    ["ff/overall", league].map((board) => ({ board, member: id, score, data: team })),
  );
}

/** The data provider may repeat a goal within the hour. Its id is the key of both writes, so it counts once. */
async function score(id: string, player: string): Promise<unknown> {
  const owners = await managers.find({ by: ["striker"], equal: [player] }).toArray();
  const { period } = await kvs.board("ff/overall").top(1);
  await goals.add({ player, gameweek: period.id, managers: owners.map((it) => it.record) }, { key: id });
  const goal = (await goals.get(id))?.value;
  return (
    goal && kvs.boards().submitMany("add", points(goal, 4), { period: goal.gameweek, idempotencyKey: `goal/${id}` })
  );
}

/** Takes the points back from the goal's gameweek, even if it has closed, and from the total. */
async function disallow(id: string): Promise<unknown> {
  const goal = (await goals.get(id))?.value;
  if (!goal) return undefined;
  await goals.put(id, { ...goal, isDisallowed: true });
  return kvs
    .boards()
    .correctMany("add", points(goal, -4), { periods: [goal.gameweek, "all"], idempotencyKey: `var/${id}` });
}

function close(gameweek: number): Promise<unknown> {
  return Promise.all(
    boards.map((name) => kvs.board(name).closeSeason(gameweek, { idempotencyKey: `close/${gameweek}` })),
  );
}

const PAGE = `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>Fantasy football</title><style>body { font: 18px/1.5 system-ui; max-width: 30em; margin: auto; padding: 1em }</style>
<h1>Fantasy football</h1><p id="status"></p>
<h2>This gameweek</h2><ol id="season"></ol><h2>Overall</h2><ol id="all"></ol><h2>Goals</h2><ul id="goals"></ul>
<script type="importmap">{"imports": {"kvs-client": "/client/index.js"}}</script>
<script type="module" src="/page.js"></script>`;

async function route(method: string, path: string): Promise<unknown> {
  const [, action, id = "", player = ""] = path.split("/").map(decodeURIComponent);
  if (method === "POST" && action === "goal") return score(id, player);
  if (method === "POST" && action === "disallow") return disallow(id);
  if (method === "POST" && action === "close") return close(Number(id));
  if (path === "/session") return { nodes, token: await issueToken(tokenKey, { prefixes: ["ff/"] }) };
  if (path === "/page.js") return stripTypeScriptTypes(await readFile(new URL("page.ts", import.meta.url), "utf8"));
  if (/^\/client\/\w+\.js$/.test(path)) return readFile(new URL(id, import.meta.resolve("kvs-client")), "utf8");
  return path === "/" ? PAGE : undefined;
}

const server = createServer(async ({ method = "GET", url = "/" }, response) => {
  try {
    const body = await route(method, url);
    const type = url === "/" ? "text/html" : typeof body === "string" ? "text/javascript" : "application/json";
    response.writeHead(body ? 200 : 404, { "content-type": type });
    response.end(typeof body === "string" ? body : JSON.stringify(body));
  } catch (error) {
    response.writeHead(error instanceof KvsError && error.retryable ? 503 : 400, { "content-type": "text/plain" });
    response.end(String(error));
  }
});
server.listen(Number(PORT), "127.0.0.1", () =>
  console.log(`open http://127.0.0.1:${(server.address() as AddressInfo).port}`),
);
