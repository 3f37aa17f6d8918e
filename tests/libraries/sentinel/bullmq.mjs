// BullMQ adds and runs jobs throughout a failover, and completes every one.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";

const sentinels = process.env.SENTINELS.split(",")
  .map((address) => address.split(":"))
  .map(([host, port]) => ({ host, port: Number(port) }));
const logins = { username: "app", password: "pw", sentinelUsername: "discovery", sentinelPassword: "pw" };
const ignore = () => {};
const connection = new Redis({ sentinels, name: "jobs", db: 1, maxRetriesPerRequest: null, ...logins });
connection.on("error", ignore);
const queue = new Queue("scores", { connection }).on("error", ignore);
// A job whose delivery was lost runs once its lock has expired.
const recovery = { lockDuration: 5000, stalledInterval: 1000, maxStalledCount: 100, runRetryDelay: 100 };
const done = new Set();
new Worker("scores", async (job) => void done.add(job.id), { connection, ...recovery })
  .on("error", ignore)
  .once("completed", () => console.log("ready"));

let added = 0;
async function add() {
  const isLast = await connection.exists("killed");
  await queue.add("score", null, { jobId: `job-${added}` });
  added += 1;
  return isLast;
}
while (!(await add().catch(ignore))) await sleep(200);

while ((await queue.getCompletedCount()) < added) await sleep(100);
assert.equal(done.size, added);
process.exit();
