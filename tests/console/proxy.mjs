// Uses the console through a proxy that replaces `Host` and adds no header, like a default nginx. CONSOLE is the URL of a
// node, PASSWORD its password, and CHROMIUM the browser's path.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { chromium } from "playwright-core";

const { CONSOLE, PASSWORD, CHROMIUM } = process.env;
const node = new URL(CONSOLE);

async function listen(handler) {
  const server = createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  return server.address().port;
}

const proxy = await listen((incoming, outgoing) => {
  const options = { method: incoming.method, path: incoming.url, headers: { ...incoming.headers, host: node.host } };
  const forwarded = request(node, options, (response) => response.pipe(outgoing.writeHead(response.statusCode, response.headers)));
  incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
});
const otherSite = await listen((_, outgoing) => outgoing.end("another site"));

const quiet = ["--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
const loopback = ["--no-proxy-server", "--host-resolver-rules=MAP *.test 127.0.0.1"];
const browser = await chromium.launch({ executablePath: CHROMIUM, args: [...quiet, ...loopback] });

// The browser sends `Sec-Fetch-Site` to the address, but not to the domain name.
for (const host of ["kvs.test", "127.0.0.1"]) {
  const [address, feed] = [`http://${host}:${proxy}/`, `match/${host}`];
  const path = `v1/feeds/${encodeURIComponent(feed)}`;
  const direct = (options) => fetch(CONSOLE + path, { headers: { Authorization: `Bearer ${PASSWORD}` }, ...options });
  await direct({ method: "POST", body: "kick-off" });

  const page = await browser.newPage({ httpCredentials: { username: "default", password: PASSWORD } });
  page.setDefaultTimeout(60_000);
  page.on("pageerror", (error) => assert.fail(error));
  const refuseNothing = (response) => assert.notEqual(response.status(), 403, response.url());
  page.on("response", refuseNothing);
  await page.goto(`${address}#data`);
  await page.getByLabel("Key, prefix or pattern").fill(feed);
  await page.keyboard.press("Enter");
  await page.getByText("live", { exact: true }).waitFor();
  await page.getByLabel("New entry").fill("goal");
  await page.keyboard.press("Enter");
  await page.getByRole("cell", { name: "goal" }).waitFor();
  await direct({ method: "POST", body: "half time" });
  await page.getByRole("cell", { name: "half time" }).waitFor();

  // Another site can't write with the password that the browser remembers, with or without the console's header.
  page.off("response", refuseNothing);
  await page.goto(`http://${host}:${otherSite}/`);
  await page.evaluate(async (url) => {
    const forged = { method: "POST", body: "forged", credentials: "include", headers: { "Kvs-Console": "1" } };
    await Promise.allSettled(["cors", "no-cors"].map((mode) => fetch(url, { ...forged, mode })));
  }, address + path);
  assert.doesNotMatch(await (await direct()).text(), /forged/);
}
await browser.close();
process.exit();
