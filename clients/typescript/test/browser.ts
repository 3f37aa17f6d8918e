// The example and the guide, with their pages in Chromium.

import { spawn } from "node:child_process";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { chromium, type Page } from "playwright-core";
import { PASSWORD, printed, run } from "./cluster.js";
import { becomes, cluster, kvs, same, serve } from "./fixture.js";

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

test("fantasy football shows a late correction after the kill of the page's node", async (t) => {
  const server = spawn(process.execPath, [file("../examples/fantasy-football/server.js")], backend);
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
  const { stdout } = await run(process.execPath, [file("guide-backend.js")], backend);
  const session = { nodes: cluster.urls, token: stdout.trim().split("\n").at(-1) };
  const html = `<script type="importmap">{"imports": {"kvs-client": "/index.js"}}</script>
    <script type="module">${readFileSync(file("guide-page.js"))}</script>`;
  const url = await serve(t, ({ url = "" }, response) => {
    const isScript = /^\/\w+\.js$/.test(url);
    response.setHeader("content-type", isScript ? "text/javascript" : "text/html");
    if (isScript) response.end(readFileSync(new URL(`.${url}`, import.meta.resolve("kvs-client"))));
    else response.end(url === "/session" ? JSON.stringify(session) : html);
  });
  const page = await open(t, url);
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
