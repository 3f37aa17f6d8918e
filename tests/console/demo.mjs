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
  return table.length === 20 && table[0].innerText === "1\tLeicester City\t81\t32\t68"
    && matches.length === 20 && matches[0].innerText === "2016-05-15\tWest Bromwich Albion\t1:1\tLiverpool";
});
await browser.close();
