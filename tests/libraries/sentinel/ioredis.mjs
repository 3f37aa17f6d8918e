// ioredis writes throughout a failover, loses no acknowledged write, and keeps its subscription.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

const sentinels = process.env.SENTINELS.split(",")
  .map((address) => address.split(":"))
  .map(([host, port]) => ({ host, port: Number(port) }));
const logins = { username: "app", password: "pw", sentinelUsername: "discovery", sentinelPassword: "pw" };
const ignore = () => {};
const redis = new Redis({ sentinels, name: "jobs", db: 1, failoverDetector: true, ...logins }).on("error", ignore);
const subscriber = redis.duplicate({ failoverDetector: false }).on("error", ignore);
let isDone = false;
await subscriber.on("message", () => (isDone = true)).subscribe("ioredis");
let written = await redis.sadd("ioredis", 0);
console.log("ready");

async function write() {
  await redis.sadd("ioredis", written);
  written += 1;
  if (await redis.exists("killed")) await redis.publish("ioredis", "done");
}
while (!isDone) await Promise.all([write().catch(ignore), sleep(100)]);

assert.equal(await redis.scard("ioredis"), written);
process.exit();
