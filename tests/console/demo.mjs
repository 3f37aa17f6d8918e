// Watches the page of `kvs demo --live` until the season is over. PAGE is its address, CHROMIUM the browser.
import assert from "node:assert/strict";
import { chromium } from "playwright-core";

const quiet = ["--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: quiet });
const page = await browser.newPage();
page.setDefaultTimeout(100_000);
page.on("pageerror", (error) => assert.fail(error));

await page.goto(process.env.PAGE);
await page.waitForFunction(() => {
  const [table, matches] = ["table", "matches"].map((id) => document.querySelectorAll(`#${id} tbody tr`));
  return table.length === 20 && table[0].innerText === "1\tLeicester City\t68\t+32\t81"
    && matches.length === 20 && matches[0].innerText === "15 May\tWest Bromwich Albion\t1–1\tLiverpool";
});
await page.getByRole("heading", { name: "English Premier League" }).waitFor();
await page.getByText("Season 2015/16").waitFor();

const badges = Object.fromEntries(await page.locator("td.team").evaluateAll((cells) => cells.map((it) => [it.textContent, it.dataset.initials])));
assert.deepEqual([badges.Arsenal, badges["Manchester City"], badges["Manchester United"]], ["ARS", "MCI", "MUN"]);
assert.equal(new Set(Object.values(badges)).size, 20);

// The table and the matches share the first screen: side by side on a laptop, and stacked on a phone.
for (const [width, height] of [[1280, 720], [390, 844]]) {
  await page.setViewportSize({ width, height });
  const [table, matches] = await Promise.all(["League table", "Latest matches"].map((name) => page.getByRole("region", { name }).boundingBox()));
  assert.equal(table.y === matches.y, width === 1280);
  assert(matches.x + matches.width <= width && matches.y + matches.height <= height, JSON.stringify(matches));
}
await browser.close();
