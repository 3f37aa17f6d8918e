// The example and the guide, with their pages in Chromium.

import { spawn } from "node:child_process";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { delimiter, join } from "node:path";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { issueToken } from "kvs-client";
import { chromium, type Page } from "playwright-core";
import { PASSWORD, printed, run, TOKEN_KEY } from "./cluster.ts";
import { becomes, cluster, declared, kvs, same, serve } from "./fixture.ts";

const backend = { cwd: cluster.directory, env: { KVS_NODES: cluster.urls.join(), KVS_PASSWORD: PASSWORD, PORT: "0" } };
const file = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Opens a page, or skips the test if there is no browser. */
async function open(t: TestContext, url: string): Promise<Page | undefined> {
  const { PATH = "", TEST_SKIP_LOG } = process.env;
  const executablePath = PATH.split(delimiter)
    .map((directory) => join(directory, "chromium"))
    .find(existsSync);
  if (!executablePath) {
    if (TEST_SKIP_LOG) appendFileSync(TEST_SKIP_LOG, `browser\tclients/typescript: ${t.name}\tchromium is missing\n`);
    t.skip("chromium is missing");
    return undefined;
  }
  const args = [
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
  ];
  const browser = await chromium.launch({ executablePath, args });
  t.after(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  page.on("pageerror", (error) => same(error, undefined));
  await page.goto(url);
  return page;
}

/** Serves the client, a page that runs `script`, and its session. */
function site(t: TestContext, script = "", session = {}): Promise<string> {
  const html = `<script type="importmap">{"imports": {"kvs-client": "/index.js"}}</script>
    <script type="module">${script}</script>`;
  return serve(t, ({ url = "" }, response) => {
    const isScript = /^\/\w+\.js$/.test(url);
    response.setHeader("content-type", isScript ? "text/javascript" : "text/html");
    if (isScript) response.end(readFileSync(new URL(`.${url}`, import.meta.resolve("kvs-client"))));
    else response.end(url === "/session" ? JSON.stringify(session) : html);
  });
}

test("shared views leave a browser's connections free for reads", async (t) => {
  const page = await open(t, await site(t));
  if (!page) return;
  const session = { nodes: cluster.urls.slice(0, 1), token: await issueToken(TOKEN_KEY, { prefixes: ["page/"] }) };
  const shown = await page.evaluateHandle(async (options) => {
    const kvs = new (await import("kvs-client")).Kvs(options);
    const views: { entries: readonly unknown[] }[] = [];
    for (let n = 0; n < 10; n++) {
      views.push(
        await kvs.board(`page/board/${n}`).liveAmong(`fan-${n}`, ["a"]).ready(),
        await kvs.feed(`page/feed/${n}`).live().ready(),
      );
    }
    return async () => [views.map((it) => it.entries.length), await kvs.board("page/board/0").rank("a")];
  }, session);
  for (let n = 0; n < 10; n++) {
    await (await declared(`page/board/${n}`)).set("a", 1);
    await kvs.feed(`page/feed/${n}`).add("a");
  }
  await becomes(() => shown.evaluate((read) => read()), [Array(20).fill(1), 1]);
});

test("fantasy football shows a late correction after the kill of the page's node", async (t) => {
  const server = spawn(process.execPath, [file("../examples/fantasy-football/server.ts")], backend);
  t.after(() => server.kill());
  const [url = ""] = await printed(server, /open (\S+)\n/);
  const post = async (path: string): Promise<void> => same((await fetch(url + path, { method: "POST" })).status, 200);
  const page = await open(t, url);
  if (!page) return;
  const list = (id: string) => (): Promise<string[]> => page.locator(`#${id} li`).allTextContents();

  for (const path of ["/goal/1/Saka", "/goal/1/Saka", "/goal/2/Kane", "/goal/3/%3Cb%3E"]) await post(path);
  await becomes(list("season"), ["Ann's XI: 4", "Real Cid: 4", "Bob United: 4"]);
  const node = (await page.getByText("live from").innerText()).split(" ").at(-1);
  await cluster.without(node, "SIGKILL", async () => {
    for (const path of ["/close/1", "/disallow/1", "/disallow/1"]) await post(path);
    await becomes(list("all"), ["Bob United: 4", "Ann's XI: 0", "Real Cid: 0"]);
    await becomes(list("season"), []);
    await becomes(list("goals"), ["<b>", "Kane", "Saka (disallowed)"]);
    same(await kvs.board("ff/office").period("season:1").rank("bob"), 1);
  });
});

test("the guide's code runs", async (t) => {
  const { stdout } = await run(process.execPath, [file("guide-backend.ts")], backend);
  const session = { nodes: cluster.urls, token: stdout.trim().split("\n").at(-1) };
  const script = stripTypeScriptTypes(readFileSync(file("guide-page.ts"), "utf8"));
  const page = await open(t, await site(t, script, session));
  if (!page) return;
  await becomes(() => page.innerText("body"), "cid, ann, bob");

  await kvs.files("game/files").put("f", "hello");
  const seen = await page.evaluate(async (options) => {
    const kvs = new (await import("kvs-client")).Kvs(options);
    return [
      (await kvs.board("game/cup").get("cid"))?.score,
      await (await kvs.files("game/files").read("f", { start: 3 })).text(),
      await kvs
        .feed("private")
        .info()
        .catch((error) => error.code),
    ];
  }, session);
  same(seen, [[9007199254740993n], "lo", "forbidden"]);
});
