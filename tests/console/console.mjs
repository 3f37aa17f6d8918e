// Clicks through the console of a node like a user. CONSOLE is the node's URL and CHROMIUM the browser's path.
import assert from "node:assert/strict";
import { chromium } from "playwright-core";

const [address, executablePath] = [process.env.CONSOLE, process.env.CHROMIUM];
const quiet = ["--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath, args: quiet });

const page = await browser.newPage({ viewport: { width: 360, height: 800 }, locale: "en-US", timezoneId: "Asia/Tokyo" });
page.setDefaultTimeout(60_000);
page.on("pageerror", (error) => assert.fail(error));
page.on("request", (request) => assert(request.url().startsWith(address) || request.url().startsWith("data:"), request.url()));
page.on("dialog", (dialog) => dialog.accept());
const fits = async () => assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${page.url()} is wider than a phone`);
const go = (view) => page.getByRole("link", { name: view, exact: true }).click();
const selected = page.getByRole("region", { name: "Selected key" });
const find = async (key) => {
  await page.getByLabel("Key, prefix or pattern").fill(key);
  await page.keyboard.press("Enter");
};
const press = (name) => page.getByRole("button", { name, exact: true }).click();
const fill = async (within, values) => {
  for (const [label, value] of Object.entries(values)) await within.getByLabel(label, { exact: true }).fill(value);
};
/** Opens a section of a board's page, and fills in its fields. */
const expand = async (name, values) => {
  const section = page.getByRole("group", { name });
  await section.getByText(name, { exact: true }).click();
  await fill(section, values);
  return section;
};
/** Fills in the form for a new key. */
const draft = async (Name, type, values) => {
  await press("New key");
  await selected.getByLabel("Type").selectOption({ label: type });
  await fill(selected, { Name, ...values });
};

await page.goto(address);
await page.getByText("1 / 1").waitFor();
await page.getByRole("row", { name: /this node.* up .*ops\/s.*iB/ }).waitFor();
assert.equal((await page.getByRole("heading", { level: 1 }).innerText()).trim(), "kvs");
await page.locator("#state.good", { hasText: "healthy" }).waitFor();
await fits();

// Edit an existing feed by keyboard. Stored markup must be shown as text.
await go("Data");
await find("match/7");
await page.getByRole("heading", { name: "match/7: a feed" }).waitFor();
await page.getByLabel("New entry").fill("<b>goal</b>");
await page.keyboard.press("Enter");
await selected.getByRole("cell", { name: "<b>goal</b>" }).first().waitFor();
await page.getByRole("button", { name: "Remove entry" }).first().click();
await selected.getByRole("cell", { name: "<b>goal</b>" }).waitFor({ state: "detached" });
await fits();

// The feed is live: another client's add, edit and removal appear without a reload.
const goal = (options) => fetch(`${address}v1/feeds/match%2F7/keys/goal-1`, options);
await page.getByText("live", { exact: true }).waitFor();
await page.getByLabel("New entry").fill("half typed");
await goal({ method: "PUT", body: "Rice scores" });
await page.getByRole("row", { name: /\d:\d\d.* goal-1 1 Rice scores/ }).waitFor();
await goal({ method: "PUT", body: "Disallowed" });
await page.getByRole("row", { name: "goal-1 2 Disallowed" }).waitFor();
await fits();
await goal({ method: "DELETE" });
await selected.getByRole("cell", { name: "Disallowed" }).waitFor({ state: "detached" });
assert.equal(await page.getByLabel("New entry").inputValue(), "half typed");

// Edit a hash that an application created.
await fetch(`${address}v1/hashes/player%2F1`, { method: "POST", body: JSON.stringify({ name: "Saka" }) });
await find("player/1");
await page.getByRole("heading", { name: "player/1: a hash" }).waitFor();
await page.getByLabel("Field").fill("goals");
await page.getByLabel("Value").first().fill("58");
await page.getByRole("button", { name: "Set" }).click();
await selected.getByRole("cell", { name: "58" }).waitFor();
await page.getByRole("button", { name: "Remove name" }).click();
await selected.getByRole("cell", { name: "Saka" }).waitFor({ state: "detached" });
await fits();

// Another database has its own keys, and edits stay there.
await fetch(`${address}v1/hashes/player%2F1?db=3`, { method: "POST", body: JSON.stringify({ name: "Rice" }) });
await page.getByLabel("Database").selectOption("3");
await page.getByRole("button", { name: "Remove name" }).click();
await selected.getByRole("cell", { name: "Rice" }).waitFor({ state: "detached" });
assert.equal((await fetch(`${address}v1/names/player%2F1?db=3`)).status, 404);
await fits();
await page.getByLabel("Database").selectOption("0");
await selected.getByRole("cell", { name: "58" }).waitFor();

// A board shows its columns and periods, and keeps 64-bit integers exact.
const laps = `${address}v1/boards/laps%2F1`;
await find("laps/1");
await selected.getByLabel("Type").selectOption("board");
await page.getByLabel("Columns").fill("coins, seconds:f64:low");
await page.getByLabel("Periods", { exact: true }).fill("season, all");
await press("Create");
await page.getByRole("heading", { name: "laps/1: a board" }).waitFor();
await fetch(`${laps}/members/bob`, { method: "POST", body: '{"mode":"set","score":[9007199254740992,1]}' });
await page.getByRole("row", { name: /^1 bob 9007199254740992/ }).waitFor(); // live
const top = async (selector) => (await selected.locator(selector).first().boundingBox()).y;
assert(await top("table") < await top("input:visible"), "the ranking comes before all inputs");
await expand("Submit a score", { Member: "ann" });
await page.getByLabel("coins").first().fill("9007199254740993");
await page.getByLabel("seconds").first().fill("81.5");
await page.getByLabel("Data", { exact: true }).fill("<b>Ann</b>");
await page.getByRole("button", { name: "Submit" }).click();
await page.getByRole("row", { name: /^1 ann 9007199254740993 81.5 <b>Ann<\/b>/ }).waitFor();
await fits();
await expand("Filter the ranking", { "Only these members": "bob" });
await page.getByRole("button", { name: "Show", exact: true }).click();
await page.getByRole("row", { name: /^1 2 bob/ }).waitFor();
await page.getByLabel("Only these members").fill("");
await page.getByRole("button", { name: "Close season 1" }).click();
await page.getByText("No entries.").waitFor();
await page.locator("select[name=period]").selectOption("season:1");
await page.getByRole("row", { name: /^2 bob 9007199254740992/ }).waitFor();
await fits();

// A league shows cohorts and pages of results.
await draft("game/xp", "board", { Columns: "xp", Periods: "season, year" });
await expand("Calendar, limits and leagues", {
  Start: "aug,1", "Feed of closings": "<i>prizes</i>", "Cohort size": "30", Tiers: "3", Promote: "1", Relegate: "2",
});
await press("Create");
await page.getByText("start at aug,00:00. Keeps all closed periods. Closings go to <i>prizes</i>. Cohorts of 30 in 3 tiers").waitFor();
const ann = "<b>ann</b>";
const entries = Array.from({ length: 31 }, (_, at) => ({ member: at ? `m${10 + at}` : ann, score: 100 - at }));
await fetch(`${address}v1/boards/game%2Fxp/unranked`, { method: "POST", body: JSON.stringify({ mode: "set", entries }) });
const cohorts = await expand("Cohorts and results", { "Cohort of member": ann });
await press("Show cohort");
await cohorts.getByText(`${ann} has rank 1 in tier 1.`).waitFor();
await press("Close season 1");
await cohorts.getByText(`${ann} is in tier 2, and has no seat in season:2.`).waitFor();
await cohorts.getByText("Last result: rank 1 in tier 1.").waitFor();
await press("Show results");
await press("Next cohorts");
await cohorts.getByRole("row", { name: "1 m40 70 up 31" }).waitFor();
await press("First cohorts");

// Correct a closed period, change data and limits, and erase members.
await page.locator("select[name=period]").selectOption("season:1");
const correction = await expand("Correct a score", { "Member to correct": "nobody", xp: "5" });
await correction.getByLabel("Periods to correct").selectOption("season:1");
await press("Correct");
await correction.getByRole("alert").getByText("has no entry in season:1").waitFor();
await fill(correction, { "Member to correct": ann });
await press("Correct");
await page.getByText(/^31 members.* Revision 1\.$/).waitFor();
await expand("Change a member's data", { "Member to change": ann, "New data": "<b>Ann</b>" });
await press("Set data");
await cohorts.getByRole("row", { name: `30 ${ann} 5 up 31 <b>Ann</b>` }).waitFor();
await expand("Alter the limits", { "Closed periods to keep": "3" });
await press("Alter");
await page.getByText("Keeps 3 closed periods.").waitFor();
await expand("Erase a member from this board", { "Member to erase": "m11" });
await press("Erase");
await page.getByText(/^30 members.* Revision 2\.$/).waitFor();
await fetch(`${address}v1/leaderboards/game%2F<i>cup/${encodeURIComponent(ann)}`, { method: "POST", body: '{"delta":1}' });
const erasure = await expand("Erase a member from many boards", { "Member to find": ann });
assert.deepEqual(await erasure.getByRole("button").allInnerTexts(), ["List boards"]);
await press("List boards");
await erasure.getByRole("row", { name: "game/<i>cup all" }).waitFor();
assert.equal(await selected.locator("b, i").count(), 0);
await fits();
await press("Erase from all");
await erasure.getByText(`Erased ${ann} from 2 boards.`).waitFor();
await page.getByText(/^29 members.* Revision 3\.$/).waitFor();

// Edit a Redis list and a set.
for (const [kind, method, url, label, add] of [
  ["list", "POST", "lists/list%2F1", "New element", "Append"], ["set", "PUT", "sets/set%2F1/ann", "New member", "Add"],
]) {
  await fetch(`${address}v1/${url}`, { method, body: kind === "list" ? "ann" : undefined });
  await find(`${kind}/1`);
  await page.getByRole("heading", { name: `${kind}/1: a ${kind}` }).waitFor();
  await page.getByLabel(label).fill("bob");
  await page.getByRole("button", { name: add, exact: true }).click();
  await selected.getByRole("cell", { name: "bob", exact: true }).waitFor();
  await page.getByRole("button", { name: "Remove ann" }).click();
  await selected.getByRole("cell", { name: "ann", exact: true }).waitFor({ state: "detached" });
}

// Edit a Redis sorted set.
await fetch(`${address}v1/zsets/sprints%2F1/ann`, { method: "PUT", body: JSON.stringify({ score: 61.5 }) });
await find("sprints/1");
await page.getByRole("heading", { name: "sprints/1: a Redis sorted set" }).waitFor();
await page.getByLabel("Member").fill("bob");
await page.getByLabel("Score").fill("59.25");
await page.getByRole("button", { name: "Set" }).click();
await selected.getByRole("cell", { name: "59.25" }).waitFor();
await page.getByRole("button", { name: "Remove ann" }).click();
await selected.getByRole("cell", { name: "61.5" }).waitFor({ state: "detached" });
await fits();

// Edit a stream, and look at its group.
await fetch(`${address}v1/streams/orders%2F1/groups/packers`, { method: "PUT" });
await find("orders/1");
await page.getByRole("heading", { name: "orders/1: a stream" }).waitFor();
await page.locator("input[name=field]").fill("item");
await page.locator("form:has(input[name=field]) input[name=value]").fill("<b>scarf</b>");
await page.getByRole("button", { name: "Add", exact: true }).click();
await selected.getByRole("cell", { name: "item: <b>scarf</b>" }).waitFor();
await page.getByRole("button", { name: "Consumers of packers" }).click();
await page.getByText("packers has no consumers.").waitFor();
await fits();

// Follow a feed in a timeline, and mark its entries as read.
await fetch(`${address}v1/feeds/derby%2F1`, { method: "POST", body: "<b>Goal</b>" });
await fetch(`${address}v1/timelines/home%2F1/following/other`, { method: "PUT" });
await find("home/1");
await page.getByRole("heading", { name: "home/1: a timeline" }).waitFor();
await page.getByLabel("Feed to follow").fill("derby/1");
await page.getByRole("button", { name: "Follow", exact: true }).click();
await selected.getByRole("cell", { name: "<b>Goal</b>" }).waitFor();
await page.getByText("1 unread.").waitFor();
await fits();
await page.getByRole("button", { name: "Mark all as read" }).click();
await page.getByText("0 unread.").waitFor();
await page.getByRole("button", { name: "Unfollow derby/1" }).click();
await selected.getByRole("cell", { name: "<b>Goal</b>" }).waitFor({ state: "detached" });

// Create a record.
const key = "greeting 1";
await draft(key, "record", { Value: "hello" });
await press("Create");
await page.getByRole("heading", { name: `${key}: a record` }).waitFor();
await page.reload();
await page.getByRole("heading", { name: `${key}: a record` }).waitFor();
assert.equal(await page.getByLabel("Value of the record").inputValue(), "hello");

// Create a key of each other type. An existing key is never overwritten.
const first = '<i>"first"';
for (const [type, values] of Object.entries({
  string: { Value: first }, feed: { "New entry": first }, hash: { Field: first }, leaderboard: { Member: first, Score: "1" },
  list: { "New element": first }, rows: { Row: first }, set: { "New member": first }, sorted: { "New element": first }, stream: { Field: first },
  timeline: { "Feed to follow": first }, zset: { Member: first, Score: "1" }, directory: {}, table: { Indexes: "team" },
})) {
  await draft(`new/${type}`, type, values);
  if (type === "directory") await page.getByLabel("File to upload").setInputFiles({ name: "first", mimeType: "text/plain", buffer: Buffer.from("x") });
  await press("Create");
  await page.getByRole("row", { name: `new/${type} ${type} ` }).waitFor();
  await page.getByRole("heading", { name: `new/${type}: a` }).waitFor();
  if (!["string", "table"].includes(type)) await selected.getByText(/first/).first().waitFor();
  await fits();
}
await draft("new/string", "string", { Value: "second" });
await press("Create");
await page.getByText("new/string already exists").waitFor();
assert.equal(await (await fetch(`${address}v1/registers/new%2Fstring`)).text(), first);

// A table is a grid, whose editor keeps 64-bit integers exact.
await page.getByRole("link", { name: "new/table" }).click();
const record = page.getByLabel("Record as JSON");
for (const [text, shown] of [
  ['{"team":"Ants"}', "The record needs its key"], ['{"id":9007199254740993,"team":"<b>Ants"}', "1 record"], ['{"id":"7","team":"Bees","#":1}', "2 records"],
]) {
  await press("New record");
  await record.fill(text);
  await press("Save");
  await selected.getByText(shown).waitFor();
}
assert.deepEqual(await selected.locator("th").allInnerTexts(), ["id", "team", "#", ""]);
await press("Edit record 9007199254740993");
await record.fill((await record.inputValue()).replace("Ants", "Cats"));
await press("Save");
await selected.getByRole("row", { name: "9007199254740993 <b>Cats" }).waitFor();
await page.getByLabel("Order by").selectOption("team");
await fill(selected, { "First field equals": "Bees" });
await press("Show");
await selected.getByRole("cell", { name: "Cats" }).waitFor({ state: "detached" });
await fits();
await press('Remove record "7"');
await selected.getByText("1 record").waitFor();

// Search by pattern. A group whose name has wildcards still opens.
await find("n?w/s[et]*");
await page.getByRole("link", { name: "new/stream" }).waitFor();
assert.deepEqual(await page.locator("a.key").allInnerTexts(), ["new/set", "new/stream", "new/string"]);
for (const name of ["a[1]:x", "a[1]:y"]) await fetch(`${address}v1/registers/${encodeURIComponent(name)}`, { method: "PUT" });
await go("All keys");
await go("a[1]:");
await page.getByRole("link", { name: "a[1]:y" }).waitFor();

// Binary values are read-only, and editing preserves line endings.
const register = (name, options) => fetch(`${address}v1/registers/${name}`, options);
await register("bytes", { method: "PUT", body: Uint8Array.from({ length: 256 }, (_, at) => at) });
await find("bytes");
await page.getByText(/256 bytes.* binary/).waitFor();
assert.equal(await page.getByRole("button", { name: "Save" }).count(), 0);
await register("lines", { method: "PUT", body: "one\r\ntwo\r\n" });
await find("lines");
const value = page.getByLabel("Value of the string");
await value.press("Control+End");
const save = page.getByRole("button", { name: "Save" });
assert(await save.isDisabled(), "there is nothing to save yet");
await page.keyboard.type("three");
const saved = page.waitForResponse((response) => response.request().method() === "PUT");
await save.click();
await saved;
assert.equal(await (await register("lines")).text(), "one\r\ntwo\r\nthree");
await page.goBack();
await page.getByRole("heading", { name: "bytes: a string" }).waitFor();

// Views opened while the node is unreachable recover when it returns, and keep the user's input.
await page.context().setOffline(true);
await page.getByText("This node is not responding").waitFor();
await go("Jobs");
await go("Data");
await page.getByLabel("Key, prefix or pattern").fill("typed");
await page.getByText("The list of keys could not be loaded").waitFor();
await page.context().setOffline(false);
await page.getByRole("link", { name: "match/7", exact: true }).waitFor();
assert.equal(await page.getByLabel("Key, prefix or pattern").inputValue(), "typed");
await page.getByText("This node is not responding").waitFor({ state: "detached" });

// An error replaces the previous search results.
const index = `${address}v1/indexes/games`;
const made = await fetch(index, { method: "PUT", body: JSON.stringify({ text: ["title"] }) });
await go("Search");
if (made.ok) {
  await fetch(`${index}/documents/1`, { method: "PUT", body: '{"title":"Salzburg","id":76561198000000001}' });
  await page.getByLabel("Query").fill("salzbrug:");
  await page.getByText("1 found").waitFor();
  await page.getByText('"id": 76561198000000001').waitFor();
  await page.getByLabel("Use search syntax").check();
  await page.getByLabel("Query").fill("title:[");
  await page.keyboard.press("Enter");
  await page.getByRole("alert").waitFor();
  assert.equal(await page.getByText("1 found").count(), 0);
  await fits();
} else {
  await page.getByText("built without search").waitFor();
}

await go("Jobs");
await page.getByLabel("Archive").fill("first.zip");
await page.getByRole("button", { name: "Save" }).click();
const job = page.getByRole("row", { name: "save first.zip" });
await job.getByText("done").waitFor();
await page.getByRole("link", { name: "first.zip" }).waitFor();
await fits();

// The archives of the schedule are listed, and can be loaded.
await page.getByLabel("If the cluster has data").selectOption("merge");
const asked = page.waitForEvent("dialog");
await page.getByRole("button", { name: /^Load kvs-/ }).first().click();
assert.match((await asked).message(), /into cluster kvs \(ID [0-9a-f]{12}\)\?/);
await page.getByRole("row", { name: /load kvs-.* done.* GMT\+9/ }).waitFor();

// The header of every view shows the problems of backups and of a standby. The test adds them to the node's responses.
const badges = page.locator("#notices a");
assert.equal(await badges.count(), 0);
const expectBadges = async (ring, backups, labels) => {
  await page.unrouteAll({ behavior: "wait" });
  for (const [name, more] of Object.entries({ ring, backups })) {
    const json = { ...await (await fetch(`${address}v1/${name}`)).json(), ...more };
    await page.route(`**/v1/${name}`, (route) => route.fulfill({ json }));
  }
  await page.reload();
  await badges.getByText(labels.at(-1)).waitFor();
  await badges.getByText(labels[0], { exact: true }).waitFor();
  assert.deepEqual(await badges.allInnerTexts(), labels);
  await fits();
};
const [at_ms, fork] = [Date.now(), "the history has <b>forked</b>"];
const failing = { failures: 1, last_failure: { at_ms, node: "n0", error: "no space" } };
const notices = Object.fromEntries(["skipped", "pinned", "evicted"].map((it) => [it, { at_ms, message: `a.zip was ${it}` }]));
const continuous = { chain: 2, lag_ms: 61_000, fork, gap: { at_ms, reason: "a base is missing" } };
await go("Data");
await expectBadges({}, { ...failing, ...notices, continuous }, ["backup forked", "backup failing", "backups skipped", "backup deleted", "backup lagging", "backup gap"]);
await go("backup failing");
for (const text of [fork, "no space", "a base is missing", "was skipped", "was pinned", "was evicted"]) await page.getByRole("main").getByText(text).waitFor();
await fits();
const standby = { phase: "following", lag_ms: 121_000, delay_ms: 0, fork, position_error: "access denied" };
await expectBadges({ standby: true }, { ...failing, standby }, ["standby", "backup forked", "standby lagging"]);
await page.getByText("access denied").waitFor();
const writes_stopped = { successor: "1a2b3c4d5e6f", at_ms, is_promoted: true };
await expectBadges({ standby: true, writes_stopped }, { ...failing, writes_stopped }, ["writes stopped"]);
await page.getByRole("main").getByText(/GMT\+9, because cluster 1a2b3c4d5e6f has replaced it/).waitFor();
await page.unrouteAll({ behavior: "wait" });

// A fresh page shows the requests from before it was opened.
await go("Activity");
await page.reload();
for (const title of ["Requests", "Latency", "Errors"]) await page.getByRole("img", { name: new RegExp(`^${title} in the last hour, at most [0.]*[1-9]`) }).waitFor();
await fits();
await browser.close();
