// Uses the key browser and the command line as an admin, and then the console as restricted users. CONSOLE is the URL of
// a node, PASSWORD its password, and CHROMIUM the browser's path.
import assert from "node:assert/strict";
import { chromium } from "playwright-core";

const { CONSOLE, PASSWORD, CHROMIUM } = process.env;
const quiet = ["--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath: CHROMIUM, args: quiet });

/** Runs a command as the admin, and returns its output. */
async function command(command, db = 0) {
  const headers = { Authorization: `Bearer ${PASSWORD}` };
  const reply = await (await fetch(`${CONSOLE}v1/commands?db=${db}`, { method: "POST", headers, body: JSON.stringify({ command }) })).json();
  assert.equal(reply.is_error, false, JSON.stringify(reply));
  return reply.output;
}

/** Opens the console. The test fails if the node refuses a request. */
async function logIn(username, password, width) {
  const page = await browser.newPage({ viewport: { width, height: 800 }, httpCredentials: { username, password } });
  page.setDefaultTimeout(60_000);
  page.on("pageerror", (error) => assert.fail(error));
  // The console offers nothing that the user may not do, but a user can type any command.
  const isTyped = (response) => response.request().postData() === JSON.stringify({ command: typed });
  let typed = "";
  page.on("response", (response) => isTyped(response) || assert.notEqual(response.status(), 403, response.url()));
  await page.goto(CONSOLE);
  const link = (name) => page.getByRole("link", { name, exact: true });
  const input = page.getByLabel("Command", { exact: true });
  /** Types a command, and waits for `reply` in its output. */
  const run = async (line, reply) => {
    typed = line;
    await input.fill(line);
    await input.press("Enter");
    await page.getByRole("log").locator("> div:last-child > pre:last-child", { hasText: reply }).waitFor();
  };
  const fits = async () => assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${page.url()} is wider than ${width}`);
  return { page, link, input, run, fits, selected: page.getByRole("region", { name: "Selected key" }) };
}

await command(`MSET ${Array.from({ length: 105 }, (_, at) => `{s}:${1000 + at} x`).join(" ")}`);
for (const line of [
  "HSET app:cart item scarf", "SET app:greeting <b>hello</b> EX 7200", "RING.PUT app:record one", String.raw`RPUSH "app:\xff\\" first`,
  "BOARD.DECLARE app:xp COLUMNS xp COHORT 2", "BOARD.SET app:xp ann 9",
  "ACL SETUSER reader on >reader-password ~app:* +@read", "ACL SETUSER jobs on >jobs-password ~* +@read +@write db=3 home=3",
]) await command(line);
await command("SET pending 1", 3);

{
  const { page, link, input, run, fits, selected } = await logIn("default", PASSWORD, 1280);
  await link("Data").click();
  await page.getByRole("row", { name: "{s}: 105 keys" }).getByRole("link").click();
  await page.getByRole("button", { name: "Load more" }).click();
  await link("{s}:1104").waitFor();
  await link("All keys").click();
  await link("app:").click();
  await page.getByRole("row", { name: /app:greeting string \d+ B (2 h|\d+ min)/ }).waitFor();
  await page.getByRole("row", { name: "app:record record 3 B none" }).waitFor();

  // A binary key can be opened, given a TTL and deleted.
  const binary = String.raw`app:\xff\\`;
  await link(binary).click();
  await selected.getByText('1) "first"').waitFor();
  await selected.getByLabel("New TTL").fill("3d");
  await page.keyboard.press("Enter");
  await page.getByRole("row", { name: / list \d+ B 3 d/ }).waitFor();
  page.once("dialog", (dialog) => dialog.accept());
  await selected.getByRole("button", { name: "Delete key" }).click();
  await link(binary).waitFor({ state: "detached" });
  assert.equal(await command(`EXISTS "${binary}"`), "(integer) 0");

  await link("Command line").click();
  await run("GET app:greeting", '"<b>hello</b>"');
  await run("SUBSCRIBE news", "use a Redis client");
  page.once("dialog", (dialog) => dialog.dismiss());
  await run("board.eraseall app: ann", "Cancelled");
  page.once("dialog", (dialog) => dialog.dismiss());
  await run('"flushall"', "Cancelled");
  await run("ACL SETUSER reader >second-password", "OK");
  const remembered = await page.evaluate(() => JSON.stringify({ ...sessionStorage }) + document.body.innerText);
  assert(remembered.includes("SUBSCRIBE") && !remembered.includes("second-password"), remembered);
  await input.press("ArrowUp");
  assert.equal(await input.inputValue(), '"flushall"');

  await link("Users").click();
  await page.getByRole("row", { name: /^reader enabled 2 .*~app:\*/ }).waitFor();

  // The forms add, change, disable and remove a user.
  page.on("dialog", (dialog) => dialog.accept());
  const press = (name) => page.getByRole("button", { name, exact: true }).click();
  const fill = (label, value) => page.getByLabel(label, { exact: true }).fill(value);
  const name = '<b>"shop';
  const whoami = (password) => fetch(`${CONSOLE}v1/whoami`, { headers: { Authorization: `Basic ${btoa(`${name}:${password}`)}` } });
  const rights = async (password) => {
    const { admin, write, write_keys, databases } = await (await whoami(password)).json();
    return [admin, write, write_keys, databases.length];
  };
  const save = () => press("Save").then(() => page.getByText(`Saved ${name}.`).waitFor());
  await press("New user");
  await fill("Name", "reader");
  await press("Create");
  await page.getByText("The user reader already exists").waitFor();
  await fill("Name", name);
  await fill("Key patterns", "shop:* %R~catalog:*");
  await fill("Databases", "99");
  await press("Create");
  await page.getByText("A database is a number from 0 to 15").waitFor();
  await fill("Databases", "0, 2");
  await press("Create");
  const generated = await page.locator(".secret").innerText();
  assert.deepEqual(await rights(generated), [false, false, ["shop:*"], 2]);
  for (const [before, role, expected] of [["read-only", "read-write", [false, true, ["shop:*"], 2]], ["read-write", "admin", [true, true, ["*"], 16]]]) {
    await page.reload();
    await press(`Rights of ${name}`);
    assert.equal(await page.getByLabel("Role").inputValue(), before);
    await page.getByLabel("Role").selectOption(role);
    await save();
    assert.deepEqual(await rights(generated), expected);
  }
  const typed = String.raw`two" nopass \x41`;
  await press(`Password of ${name}`);
  await fill("Password", typed);
  await save();
  assert.deepEqual([(await whoami(typed)).status, (await whoami(generated)).status], [200, 401]);
  await press(`Disable ${name}`);
  await page.getByRole("row", { name: /shop admin disabled/ }).waitFor();
  await press(`Remove ${name}`);
  await page.getByRole("row", { name }).waitFor({ state: "detached" });

  await link("Activity").click();
  await page.getByRole("heading", { name: "Slow log" }).waitFor();
  await fits();
  await page.close();
}

{
  const { page, link, run, fits, selected } = await logIn("reader", "reader-password", 360);
  const buttons = () => page.getByRole("button").allInnerTexts();
  await page.getByRole("cell", { name: "this node" }).waitFor();
  assert.deepEqual(await buttons(), []);
  assert.equal(await link("Jobs").count(), 0);
  await link("Data").click();
  await link("app:").waitFor();
  assert.equal(await link("{s}:").count(), 0);
  await link("app:").click();
  await link("app:cart").click();
  await selected.getByRole("cell", { name: "scarf" }).waitFor();
  assert.deepEqual(await buttons(), ["Find", "Refresh"]);
  await fits();
  await link("app:xp").click();
  await selected.getByText("Cohorts and results").click();
  await selected.getByRole("button", { name: "Show results" }).click();
  await selected.getByRole("row", { name: "1 ann 9 stay 1" }).waitFor();
  assert.deepEqual(await selected.locator("summary").allInnerTexts(), ["Filter the ranking", "Cohorts and results"]);
  await link("app:greeting").click();
  assert(!await selected.getByLabel("Value of the string").isEditable());
  assert.deepEqual(await buttons(), ["Find", "Refresh"]);
  await link("Command line").click();
  await run("HGET app:cart item", '"scarf"');
  await run("DEL app:cart", "NOPERM");
  await fits();
  await link("Activity").click();
  await page.getByText(/From a scan|Scanning/).waitFor();
  await fits();
  await page.close();
}

{
  const { page, link, run } = await logIn("jobs", "jobs-password", 1280);
  await link("Data").click();
  await link("pending").waitFor();
  assert.deepEqual(await page.getByLabel("Database").locator("option").allInnerTexts(), ["3"]);
  await link("Command line").click();
  await run("INCR pending", "(integer) 2");
}
await browser.close();
