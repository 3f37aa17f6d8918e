// node-redis writes throughout a failover, loses no acknowledged write, and keeps its subscription.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { createSentinel } from "redis";

const sentinels = process.env.SENTINELS.split(",")
  .map((address) => address.split(":"))
  .map(([host, port]) => ({ host, port: Number(port) }));
const ignore = () => {};
const redis = createSentinel({
  name: "jobs",
  sentinelRootNodes: sentinels,
  // The timeout leaves a frozen sentinel, and the pings keep an idle connection from timing out.
  sentinelClientOptions: { username: "discovery", password: "pw", pingInterval: 1000, socket: { socketTimeout: 3000 } },
  nodeClientOptions: { username: "app", password: "pw", database: 1 },
});
await redis.on("error", ignore).connect();
let isDone = false;
await redis.subscribe("node-redis", () => (isDone = true));
let written = await redis.sAdd("node-redis", "0");
console.log("ready");

async function write() {
  await redis.sAdd("node-redis", String(written));
  written += 1;
  if (await redis.exists("killed")) await redis.publish("node-redis", "done");
}
while (!isDone) await Promise.all([write().catch(ignore), sleep(100)]);

assert.equal(await redis.sCard("node-redis"), written);
process.exit();
