// Changes the ring in the console as an operator would. CONSOLE is the address of a node, CHROMIUM the browser. One of
// the three members, n1, is down, so a rebalance cannot finish.
import assert from "node:assert/strict";
import { chromium } from "playwright-core";

const [address, executablePath] = [process.env.CONSOLE, process.env.CHROMIUM];
const quiet = ["--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath, args: quiet });

const page = await browser.newPage({ viewport: { width: 360, height: 800 }, colorScheme: "dark" });
page.setDefaultTimeout(60_000);
page.on("pageerror", (error) => assert.fail(error));
/** Presses a button, and returns the text of its confirmation dialog. */
const press = async (name, accept) => {
  const asked = new Promise((tell) => page.once("dialog", async (question) => {
    await (accept ? question.accept() : question.dismiss());
    tell(question.message());
  }));
  await page.getByRole("button", { name }).click();
  return asked;
};
const ring = async () => (await fetch(`${address}v1/ring`)).json();

await page.goto(address);
await page.getByText("2 / 3").waitFor();
await page.getByText(/n1 .* is down/).waitFor();
await page.locator("#state:not(.good)", { hasText: /degraded: 1 node down|read-only/ }).waitFor();
await page.getByRole("row", { name: /^n2 up .*ops\/s.*iB/ }).waitFor();
await page.getByRole("row", { name: /^n2 ok .* ago/ }).waitFor();

// Nothing destructive is preselected.
const member = page.getByRole("combobox", { name: "Member" });
assert.equal(await member.inputValue(), "");
await member.selectOption("n1 (down)");
assert(!await page.getByLabel("Permanently lost").isChecked());

const stop = page.getByRole("button", { name: "Cancel rebalance" });
await stop.waitFor({ state: "hidden" });

// Dismissing the dialog changes nothing.
await page.getByLabel("Quorum").fill("3,2,2");
assert.match(await press("Change the quorum", false), /Each key will have 3 replicas[^]* bucket replicas/);
assert.deepEqual((await ring()).quorum, { n: 2, w: 2, r: 1 });

// An invalid quorum is rejected before the dialog opens.
await page.getByLabel("Quorum").fill("3,1,1");
await page.getByRole("button", { name: "Change the quorum" }).click();
await page.getByRole("alert").getByText("is weak").waitFor();

await member.selectOption("n2");
assert.match(await press("Remove from the ring", true), /Decommission n2\?[^]*n0 receives \d+ buckets/);
const leaver = page.getByRole("row", { name: "n2" });
await leaver.getByText("leaving").waitFor();
await page.getByText(/\d+ of \d+ buckets moved/).waitFor();
assert.equal(await member.inputValue(), "", "another member is selected in place of the one that leaves");
assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "the page is wider than a phone");

assert.match(await press("Cancel rebalance", true), /A leaving node remains a member/);
await leaver.getByText("leaving").waitFor({ state: "detached" });
await stop.waitFor({ state: "hidden" });
assert.equal((await ring()).members.length, 3);
await browser.close();
