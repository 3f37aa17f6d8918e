// Serves a copy of the demo's page from another origin, as a user would, and watches it while its first node is killed.
// NODES is a JSON list of the nodes' addresses, TOKEN a read token, CHROMIUM the browser.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { chromium } from "playwright-core";

const { NODES, TOKEN, CHROMIUM } = process.env;
const original = await (await fetch(`${JSON.parse(NODES)[0]}/demo`)).text();
const copy = original.replace("[location.origin]", NODES).replace('TOKEN = ""', `TOKEN = "${TOKEN}"`);
const site = createServer((_, response) => response.setHeader("Content-Type", "text/html").end(copy));
await new Promise((listening) => site.listen(0, "127.0.0.1", listening));

const quiet = ["--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath: CHROMIUM, args: quiet });
const page = await browser.newPage();
page.setDefaultTimeout(100_000);
page.on("pageerror", (error) => assert.fail(error));
const cell = (id, name) => page.locator(`#${id}`).getByRole("cell", { name, exact: true }).waitFor();

await page.goto(`http://127.0.0.1:${site.address().port}/`);
await Promise.all([cell("matches", "removed"), cell("table", "Ants")]);
await page.evaluate(() => {
  const { animate } = Element.prototype;
  window.animated = [];
  Element.prototype.animate = function (frames, options) {
    window.animated.push(`${options.id} ${this.cells[1].textContent}`);
    return animate.call(this, frames, options);
  };
});
console.log("streaming");

await Promise.all([cell("matches", "<b>last</b>"), cell("table", "Bees")]);
assert.deepEqual(await page.locator("#matches tbody tr").allInnerTexts(), [
  "2 May\t<b>last</b>\tlive\tguests",
  "2 May\tadded\tlive\tguests",
  "2 May\tedited\t2–2\tguests",
]);
const animated = await page.evaluate(() => window.animated);
assert(animated.includes("light edited") && animated.includes("move edited"), String(animated));
await browser.close();
site.close();
